//! Which ticks of a schedule have become due, and which of them should run.
//!
//! ```text
//!  until_ms                                                        now
//!     |  unknown(restore)  |  missed(window)  |  missed(max)  | run |
//!                  restored          now - window    the latest ones
//! ```
//!
//! Ticks that do not run are counted, not visited, so an outage of any length costs the same.

use calendar::{Calendar, ClockChange, DstGap, DstOverlap, Exclusions, Schedule, Tick};
use model::definition::CatchUpPolicy;
use model::{Moment, TickOutcome, Trigger};

use crate::timetable::Timetable;

/// A schedule that is further behind has had an outage, in milliseconds. Elections and a busy
/// leader take much less.
const DELAY_MS_MAX: u64 = 30_000;
/// Even after an outage, a tick of this age is on time, in milliseconds.
const ON_TIME_MS: u64 = 1_000;
/// The bounds of the default window, in milliseconds.
const WINDOW_MS_MIN: u64 = 60_000;
const WINDOW_MS_MAX: u64 = 86_400_000;

/// How far the ticks of a schedule have been recorded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// All ticks up to this instant are recorded or wait, Unix milliseconds.
    pub until_ms: u64,
    /// The latest local time that has had its tick, in seconds since 1970.
    pub local_s: i64,
    /// Ticks up to this instant may have run before the cluster was restored.
    pub unknown_until_ms: u64,
    /// Whether the schedule is paused.
    pub is_paused: bool,
}

/// Since when this node leads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// Unix milliseconds.
    pub since_ms: u64,
    /// There is no other voter, so the cluster was down until then.
    pub is_sole_voter: bool,
}

/// The ticks of a schedule up to now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Due {
    /// In order. Each tick since the earlier progress is in exactly one of them.
    pub ticks: Vec<DueTick>,
    /// The last of them, or the earlier progress if there is none.
    pub until_ms: u64,
    /// The latest local time that has had its tick.
    pub local_s: i64,
    /// The first tick after now.
    pub next_ms: Option<u64>,
}

/// A tick that should run, or consecutive ones that do not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DueTick {
    /// The first tick.
    pub tick: Moment,
    /// The last one, Unix milliseconds.
    pub last_ms: u64,
    /// The number of ticks.
    pub count: u64,
    /// What made it due.
    pub trigger: Trigger,
    /// Why it does not run; `None` if it should.
    pub outcome: Option<TickOutcome>,
    /// When a run must have succeeded.
    pub deadline_ms: Option<u64>,
}

/// Collects the ticks of a schedule from its progress on.
struct Collector<'a> {
    timetable: &'a Timetable,
    /// All ticks, including those that exclusions and changes of the clock keep from running.
    all: Calendar,
    due: Due,
}

impl Timetable {
    /// The ticks after `progress` and up to `now_ms`.
    pub fn due(&self, progress: Progress, leadership: Leadership, now_ms: u64) -> Due {
        let Progress { until_ms, local_s, .. } = progress;
        let all = Calendar {
            dst_gap: Some(DstGap::RunAfter),
            dst_overlap: Some(DstOverlap::Both),
            ..self.without_exclusions()
        };
        let due = Due { ticks: Vec::new(), until_ms, local_s, next_ms: None };
        let mut collector = Collector { timetable: self, all, due };
        collector.skip_until(progress.unknown_until_ms.min(now_ms), TickOutcome::Restore);
        let first = collector.all.next(collector.due.until_ms).filter(|tick| tick.at_ms <= now_ms);
        if let Some(Tick { at_ms: first_ms, .. }) = first {
            let was_down = leadership.is_sole_voter && first_ms < leadership.since_ms;
            if !was_down && now_ms - first_ms <= DELAY_MS_MAX {
                collector.visit_until(now_ms, leadership.since_ms);
            } else if progress.is_paused {
                collector.skip_until(now_ms, TickOutcome::Paused);
            } else {
                collector.catch_up(now_ms);
            }
        }
        let next = collector.all.next(collector.due.until_ms);
        Due { next_ms: next.map(|tick| tick.at_ms), ..collector.due }
    }

    /// The last tick that runs before an instant.
    pub fn previous_ms(&self, before_ms: u64) -> Option<u64> {
        let until_ms = before_ms.saturating_sub(1).min(self.calendar.last_ms);
        nth_last(&self.calendar, 0, until_ms, 1).map(|tick| tick.at_ms)
    }

    fn without_exclusions(&self) -> Calendar {
        let Calendar { schedule, zone, .. } = &self.calendar;
        Calendar {
            schedule: schedule.clone(),
            zone: zone.clone(),
            exclusions: Exclusions::default(),
            ..self.calendar
        }
    }

    /// How old the latest tick may be to be caught up. By default it is the time to the tick after
    /// it. For `all` that would be the same as `latest`, so its default is the longest.
    fn window_ms(&self, latest: Tick) -> u64 {
        let period_ms = || self.calendar.next(latest.at_ms).map(|next| next.at_ms - latest.at_ms);
        match (self.catch_up.window_ms, self.catch_up.policy) {
            (_, CatchUpPolicy::Skip) => ON_TIME_MS,
            (0, CatchUpPolicy::All) => WINDOW_MS_MAX,
            (0, _) => period_ms().unwrap_or(u64::MAX).clamp(WINDOW_MS_MIN, WINDOW_MS_MAX),
            (window_ms, _) => window_ms.max(ON_TIME_MS),
        }
    }

    /// Whether no local time may have more than one tick.
    fn runs_once_per_local_time(&self) -> bool {
        let Schedule::Expression(expression) = &self.calendar.schedule else { return false };
        expression.is_fixed() && self.calendar.dst_overlap != Some(DstOverlap::Both)
    }
}

impl Collector<'_> {
    /// Takes each tick up to `now_ms` on its own.
    fn visit_until(&mut self, now_ms: u64, leader_since_ms: u64) {
        while let Some(tick) = self.all.next(self.due.until_ms).filter(|tick| tick.at_ms <= now_ms)
        {
            let is_tick_of = |calendar: &Calendar| {
                calendar.next(tick.at_ms - 1).filter(|next| next.at_ms == tick.at_ms)
            };
            let trigger =
                if tick.at_ms < leader_since_ms { Trigger::Failover } else { Trigger::Schedule };
            match is_tick_of(&self.timetable.calendar) {
                Some(tick) => self.run(tick, trigger),
                None if is_tick_of(&self.timetable.without_exclusions()).is_some() => {
                    self.push(tick, trigger, Some(TickOutcome::Excluded));
                }
                None => self.push(tick, trigger, Some(TickOutcome::Dst)),
            }
        }
    }

    /// Applies the catch-up policy to the ticks of an outage.
    fn catch_up(&mut self, now_ms: u64) {
        let Timetable { calendar, catch_up, .. } = self.timetable;
        if let Some(latest) = nth_last(calendar, self.due.until_ms, now_ms, 1) {
            let before_window_ms = now_ms.saturating_sub(self.timetable.window_ms(latest) + 1);
            let (most, beyond) = match catch_up.policy {
                CatchUpPolicy::All => (catch_up.max, TickOutcome::Max),
                CatchUpPolicy::Latest | CatchUpPolicy::Skip => (1, TickOutcome::Window),
            };
            if beyond != TickOutcome::Window || latest.at_ms <= before_window_ms {
                self.skip_until(before_window_ms, TickOutcome::Window);
            }
            if let Some(first) = nth_last(calendar, self.due.until_ms, now_ms, most.into()) {
                self.skip_until(first.at_ms - 1, beyond);
            }
            let rest = self.timetable.ticks(self.due.until_ms);
            for tick in rest.take_while(|tick| tick.at_ms <= now_ms) {
                self.skip_until(tick.at_ms - 1, beyond);
                self.run(tick, Trigger::CatchUp);
            }
        }
        self.skip_until(now_ms, TickOutcome::Window);
    }

    fn run(&mut self, tick: Tick, trigger: Trigger) {
        // With other data about its zone, an earlier leader may have run this local time already.
        let has_run = self.timetable.runs_once_per_local_time()
            && tick.scheduled().seconds() <= self.due.local_s
            && tick.clock_change != Some(ClockChange::Second);
        self.push(tick, trigger, has_run.then_some(TickOutcome::Dst));
        self.due.local_s = self.due.local_s.max(tick.scheduled().seconds());
    }

    fn push(&mut self, tick: Tick, trigger: Trigger, outcome: Option<TickOutcome>) {
        let Tick { at_ms, offset_s, .. } = tick;
        let deadline_ms = outcome.is_none().then(|| self.timetable.deadline_ms(at_ms)).flatten();
        self.due.ticks.push(DueTick {
            tick: Moment { at_ms, offset_s },
            last_ms: at_ms,
            count: 1,
            trigger,
            outcome,
            deadline_ms,
        });
        self.due.until_ms = at_ms;
    }

    /// Takes all ticks up to `until_ms` as one range. A range that has no tick that would have run
    /// is told apart; any other includes those that would not have run.
    fn skip_until(&mut self, until_ms: u64, outcome: TickOutcome) {
        let after_ms = self.due.until_ms;
        if until_ms <= after_ms {
            return;
        }
        let first =
            |calendar: &Calendar| calendar.next(after_ms).filter(|tick| tick.at_ms <= until_ms);
        let Some(Tick { at_ms, offset_s, .. }) = first(&self.all) else { return };
        let outcome = match first(&self.timetable.calendar) {
            Some(_) => outcome,
            None if first(&self.timetable.without_exclusions()).is_some() => TickOutcome::Excluded,
            None => TickOutcome::Dst,
        };
        let count = self.all.count(after_ms, until_ms);
        let last_ms = nth_last(&self.all, after_ms, until_ms, 1).map_or(at_ms, |last| last.at_ms);
        self.due.ticks.push(DueTick {
            tick: Moment { at_ms, offset_s },
            last_ms,
            count,
            trigger: Trigger::CatchUp,
            outcome: Some(outcome),
            deadline_ms: None,
        });
        self.due.until_ms = last_ms;
    }
}

/// The `nth` tick from the end of a range, or `None` if it has fewer. The search begins at the end,
/// so its cost does not depend on the length of the range.
pub(crate) fn nth_last(
    calendar: &Calendar,
    after_ms: u64,
    until_ms: u64,
    nth: u64,
) -> Option<Tick> {
    let has_enough = |from_ms: u64| match nth {
        1 => calendar.next(from_ms).is_some_and(|tick| tick.at_ms <= until_ms),
        _ => calendar.count(from_ms, until_ms) >= nth,
    };

    // Step back, further each time, until enough ticks follow `low`. Too few follow `high`.
    let mut low = until_ms;
    let mut high = until_ms;
    let mut step_ms = 1_000;
    loop {
        if low <= after_ms {
            return None;
        }
        low = until_ms.saturating_sub(step_ms).max(after_ms);
        if has_enough(low) {
            break;
        }
        high = low;
        step_ms = step_ms.saturating_mul(8);
    }

    // Bisect. Ticks are at least a second apart, so a range of a second has only one.
    loop {
        let first = calendar.next(low)?;
        if high - low <= 1_000 || !has_enough(first.at_ms) {
            return Some(first);
        }
        low = first.at_ms;
        let middle = low + (high - low) / 2;
        if has_enough(middle) { low = middle } else { high = middle }
    }
}

#[cfg(test)]
mod tests;
