//! Turns local times into instants, also where a clock skips or repeats them.
//!
//! Between two changes of a clock, local time and UTC differ by a constant. So each of these spans is searched on its own,
//! together with the local times that were skipped just before it.

use std::ops::Range;

use crate::civil::{DAY, LocalTime};
use crate::local_times::LocalTimes;
use crate::tick::{ClockChange, Tick};
use crate::zone::{CHANGE_MAX, Span, Zone};

/// How far ahead a tick is searched. The rarest date, a 29 February on a certain day of the week, may be 40 years away,
/// and exclusions may hit it more than once.
const AHEAD_MAX: i64 = 100 * 366 * DAY;

/// What happens to a time that does not exist, because the clock is put forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DstGap {
    /// The schedule runs once, at the first instant after the missing time.
    RunAfter,
    /// The schedule does not run.
    Skip,
}

/// What happens to a time that comes twice, because the clock is put back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DstOverlap {
    /// The schedule runs the first time.
    First,
    /// The schedule runs the second time.
    Last,
    /// The schedule runs both times.
    Both,
}

/// Local times in a time zone. All instants are seconds since 1970 in UTC.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ZonedTimes<'a> {
    pub(crate) times: LocalTimes<'a>,
    pub(crate) zone: &'a Zone,
    pub(crate) gap: DstGap,
    pub(crate) overlap: DstOverlap,
}

impl ZonedTimes<'_> {
    /// The first tick after this second.
    pub(crate) fn next(&self, after: i64) -> Option<Tick> {
        let until = after + AHEAD_MAX;
        let mut spans = self.zone.spans(after + 1).take_while(|span| span.start < until);
        spans.find_map(|span| {
            if span.start > after
                && let Some(from) = self.first_skipped(&span)
            {
                let moved = ClockChange::Moved { from: LocalTime(from) };
                return Some(tick(span.start, &span, Some(moved)));
            }
            let local = self.times.first(&self.counted(&span, after + 1..until))?;
            Some(tick(local - span.offset, &span, self.clock_change(local, &span)))
        })
    }

    /// The number of ticks after the first and up to the second instant.
    pub(crate) fn count(&self, after: i64, until: i64) -> u64 {
        let spans = self.zone.spans(after + 1).take_while(|span| span.start <= until);
        let counts = spans.map(|span| {
            // If a time that exists falls on the same instant as one that was skipped, that is the same tick.
            let is_moved = span.start > after && self.first_skipped(&span).is_some();
            let from = if is_moved { span.start + 1 } else { after + 1 };
            u64::from(is_moved) + self.times.count(&self.counted(&span, from..until + 1))
        });
        counts.sum()
    }

    /// The first scheduled time that the clock has skipped at the start of a span, if it is to be made up for.
    fn first_skipped(&self, span: &Span) -> Option<i64> {
        if self.gap != DstGap::RunAfter {
            return None;
        }
        let skipped = span.latest_before.saturating_add(1)..span.local().start;
        self.times.first(&skipped)
    }

    /// The local times of a span, within a range of instants, at which the schedule runs.
    fn counted(&self, span: &Span, within: Range<i64>) -> Range<i64> {
        let mut local = span.local();
        match self.overlap {
            DstOverlap::First => {
                local.start = local.start.max(span.latest_before.saturating_add(1))
            }
            DstOverlap::Last => local.end = local.end.min(self.zone.earliest_after(span)),
            DstOverlap::Both => {}
        }
        local.start.max(within.start + span.offset)..local.end.min(within.end + span.offset)
    }

    fn clock_change(&self, local: i64, span: &Span) -> Option<ClockChange> {
        if local <= span.latest_before {
            Some(ClockChange::Second)
        } else if local >= span.local().end - CHANGE_MAX && local >= self.zone.earliest_after(span)
        {
            // Most ticks are far from the next change and do not need it.
            Some(ClockChange::First)
        } else {
            None
        }
    }
}

fn tick(second: i64, span: &Span, clock_change: Option<ClockChange>) -> Tick {
    Tick {
        at_ms: second as u64 * 1_000,
        local: LocalTime(second + span.offset),
        offset_s: span.offset as i32,
        clock_change,
    }
}
