//! The deadlines of ticks that do not run, which pass without a success all the same.

use crate::due::{DueTick, nth_last};
use crate::timetable::Timetable;

/// The most ticks of one range whose deadlines are still to come and are watched.
const COMING_MAX: usize = 100;

impl Timetable {
    /// The deadlines of ticks that are missed, each with its tick, earliest first. Of those that
    /// have passed it is only the last, so that an outage of any length raises one alert.
    pub fn missed_deadlines(&self, missed: &DueTick, now_ms: u64) -> Vec<(u64, u64)> {
        if !missed.outcome.is_some_and(|outcome| outcome.is_missed())
            || self.deadline_ms(missed.last_ms).is_none()
        {
            return Vec::new();
        }
        // Later ticks have no earlier deadlines. Those up to `low` have passed, none from `high` on.
        let after_ms = missed.tick.at_ms - 1;
        let mut low = after_ms;
        let mut high = missed.last_ms + 1;
        while high - low > 1 {
            let middle = low + (high - low) / 2;
            let has_passed = self.deadline_ms(middle).is_some_and(|ms| ms <= now_ms);
            if has_passed { low = middle } else { high = middle }
        }
        let passed = nth_last(&self.calendar, after_ms, low, 1);
        let coming = self.ticks(low).take_while(|tick| tick.at_ms <= missed.last_ms);
        let ticks = passed.into_iter().chain(coming.take(COMING_MAX));
        let mut deadlines: Vec<_> =
            ticks.filter_map(|tick| Some((self.deadline_ms(tick.at_ms)?, tick.at_ms))).collect();
        deadlines.dedup_by_key(|(deadline_ms, _)| *deadline_ms);
        deadlines
    }
}
