//! The ticks of a schedule by the days of its zone, for a calendar.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use model::instant::rfc3339_local;
use model::{TickOutcome, TickResult, TickState};

use super::{Ticks, moment, state_of};

/// The ticks that are counted, and the entries of the ledger that are searched for pauses.
const TICKS_MAX: usize = 20_000;

/// The ticks of some days.
#[derive(Debug, Default)]
pub struct Days {
    /// For each date that has ticks, their number in each state. `marked`, `skipped` and `paused` stand for the state
    /// of ticks that have it for this reason.
    pub counts: BTreeMap<String, BTreeMap<&'static str, u64>>,
    /// The earliest date that was reached, if the range has too many ticks.
    pub cut_off: Option<String>,
}

impl Ticks<'_> {
    /// Counts the latest ticks of a range, except those from before the job existed that nobody has asked for.
    pub fn days(&self, range: RangeInclusive<u64>) -> Days {
        let wanted = TickResult::ALL.into_iter().filter(|result| *result != TickResult::BeforeJob);
        let mut results = self.results(&range, TICKS_MAX + 1, &Vec::from_iter(wanted));
        for at_ms in self.in_progress.keys().filter(|at_ms| range.contains(*at_ms)) {
            results.entry(*at_ms).or_insert(TickResult::Missed);
        }

        let first_missed = results.iter().find(|(_, result)| **result == TickResult::Missed);
        let pauses = first_missed.map(|(at_ms, _)| self.pauses(*at_ms)).unwrap_or_default();
        let is_paused = |at_ms: u64| {
            pauses.range(..=at_ms).next_back().is_some_and(|(_, last_ms)| at_ms <= *last_ms)
        };

        let mut days = Days::default();
        for (at_ms, result) in results.iter().rev().take(TICKS_MAX) {
            let (state, _) = state_of(&self.in_progress, *at_ms, *result);
            let shown = match (state, result) {
                (TickState::Waiting | TickState::Running, _) => state.name(),
                (_, TickResult::Marked | TickResult::Skipped) => result.name(),
                (_, TickResult::Missed) if is_paused(*at_ms) => "paused",
                _ => state.name(),
            };
            *days.counts.entry(self.date(*at_ms)).or_default().entry(shown).or_default() += 1;
        }
        days.cut_off = results.keys().nth_back(TICKS_MAX).map(|at_ms| self.date(*at_ms));
        days
    }

    /// The last tick of each pause by its first, from an instant on.
    fn pauses(&self, since_ms: u64) -> BTreeMap<u64, u64> {
        let entries = self.ledger().take(TICKS_MAX);
        let own = entries.filter(|entry| *entry.schedule.name == *self.schedule.name);
        let recent = own.take_while(|entry| entry.decided_ms.max(entry.last_ms) >= since_ms);
        let paused = recent.filter(|entry| entry.outcome == TickOutcome::Paused);
        paused.map(|entry| (entry.tick.at_ms, entry.last_ms)).collect()
    }

    fn date(&self, at_ms: u64) -> String {
        let mut time = rfc3339_local(at_ms, moment(&self.timetable, at_ms).offset_s);
        time.truncate("2026-12-24".len());
        time
    }
}
