//! A schedule with its time zone and its rules: computes the next tick, and counts ticks.

use crate::civil::LocalTime;
use crate::every::Every;
use crate::exclusions::Exclusions;
use crate::expression::Expression;
use crate::local_times::LocalTimes;
use crate::pattern::Pattern;
use crate::tick::Tick;
use crate::zone::Zone;
use crate::zoned_times::{DstGap, DstOverlap, ZonedTimes};

/// How many excluded ticks of a fixed interval are tried one by one. Ticks that follow each other are excluded at once.
const TRIES_MAX: usize = 10_000;
/// How many ticks are counted if they have to be visited one by one.
const VISITED_MAX: usize = 1_000_000;

/// When a schedule runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Schedule {
    /// At the local times that a cron expression names.
    Expression(Expression),
    /// At a fixed interval.
    Every(Every),
    /// Once, in milliseconds since 1970 in UTC.
    At(u64),
}

/// A schedule in a time zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Calendar {
    /// When it runs.
    pub schedule: Schedule,
    /// The zone of its local times, also of those that are excluded.
    pub zone: Zone,
    /// What happens to times that do not exist. By default, an expression with certain times of day runs afterwards,
    /// and one with a `*` or a step in the minute or the hour does not.
    pub dst_gap: Option<DstGap>,
    /// What happens to times that come twice. By default, an expression with certain times of day runs the first time,
    /// and one with a `*` or a step in the minute or the hour runs both times.
    pub dst_overlap: Option<DstOverlap>,
    /// Local times at which it does not run.
    pub exclusions: Exclusions,
    /// It has no tick before this instant, in milliseconds since 1970 in UTC.
    pub first_ms: u64,
    /// It has none after this one.
    pub last_ms: u64,
}

impl Calendar {
    /// A schedule in UTC without exclusions.
    pub fn new(schedule: Schedule) -> Calendar {
        Calendar {
            schedule,
            zone: Zone::default(),
            dst_gap: None,
            dst_overlap: None,
            exclusions: Exclusions::default(),
            first_ms: 0,
            last_ms: u64::MAX,
        }
    }

    /// The first tick after an instant, in milliseconds since 1970 in UTC; `None` if there is none in the next hundred
    /// years, beyond which it does not search.
    pub fn next(&self, after_ms: u64) -> Option<Tick> {
        let after_ms = after_ms.max(self.first_ms.saturating_sub(1));
        let tick = match &self.schedule {
            Schedule::Expression(expression) => {
                self.times(expression.pattern()).next(second(after_ms))
            }
            Schedule::Every(every) => self.next_of_interval(every, after_ms),
            Schedule::At(at_ms) => {
                let is_due = *at_ms > after_ms && self.not_excluded_from(*at_ms) == Some(*at_ms);
                is_due.then(|| self.tick(*at_ms))
            }
        };
        tick.filter(|tick| tick.at_ms <= self.last_ms)
    }

    /// The number of ticks after the first and up to the second instant. The ticks of an expression are not visited one
    /// by one. Those of an interval with exclusions are, so at most a million of them are counted.
    pub fn count(&self, after_ms: u64, until_ms: u64) -> u64 {
        let after_ms = after_ms.max(self.first_ms.saturating_sub(1));
        let until_ms = until_ms.min(self.last_ms);
        match &self.schedule {
            _ if until_ms <= after_ms => 0,
            Schedule::Expression(expression) => {
                self.times(expression.pattern()).count(second(after_ms), second(until_ms))
            }
            Schedule::Every(every) if self.exclusions.is_empty() => {
                every.count_until(until_ms).saturating_sub(every.count_until(after_ms))
            }
            _ => {
                let ticks =
                    std::iter::successors(self.next(after_ms), |tick| self.next(tick.at_ms));
                ticks.take(VISITED_MAX).take_while(|tick| tick.at_ms <= until_ms).count() as u64
            }
        }
    }

    fn times<'a>(&'a self, pattern: &'a Pattern) -> ZonedTimes<'a> {
        let (gap, overlap) = if pattern.is_fixed {
            (DstGap::RunAfter, DstOverlap::First)
        } else {
            (DstGap::Skip, DstOverlap::Both)
        };
        ZonedTimes {
            times: LocalTimes { pattern, exclusions: &self.exclusions },
            zone: &self.zone,
            gap: self.dst_gap.unwrap_or(gap),
            overlap: self.dst_overlap.unwrap_or(overlap),
        }
    }

    fn next_of_interval(&self, every: &Every, after_ms: u64) -> Option<Tick> {
        let mut at_ms = every.next(after_ms)?;
        for _ in 0..TRIES_MAX {
            let open_ms = self.not_excluded_from(at_ms)?;
            if open_ms == at_ms {
                return Some(self.tick(at_ms));
            }
            at_ms = every.next(open_ms - 1)?;
        }
        None
    }

    /// The first instant from this one on that is not excluded.
    fn not_excluded_from(&self, at_ms: u64) -> Option<u64> {
        if self.exclusions.is_empty() {
            return Some(at_ms);
        }
        let times = LocalTimes { pattern: &Pattern::ALL, exclusions: &self.exclusions };
        let open =
            ZonedTimes { times, zone: &self.zone, gap: DstGap::Skip, overlap: DstOverlap::Both }
                .next(second(at_ms) - 1)?;
        Some(open.at_ms.max(at_ms))
    }

    fn tick(&self, at_ms: u64) -> Tick {
        let offset = self.zone.offset_at(second(at_ms));
        let local = LocalTime(second(at_ms) + offset);
        Tick { at_ms, local, offset_s: offset as i32, clock_change: None }
    }
}

/// Ticks of expressions are at whole seconds, so the rest of an instant does not matter.
fn second(ms: u64) -> i64 {
    (ms / 1_000) as i64
}
