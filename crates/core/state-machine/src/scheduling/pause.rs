//! Pauses a schedule, and keeps the ticks that this costs as one range.
//!
//! The ledger is only appended to, so the range stays in the state until it has ended.

use model::{Cause, TickOutcome, TickRecord, level};

use super::Scheduler;
use crate::event::{Event, JobChange};
use crate::jobs::Pause;

impl Scheduler<'_> {
    /// Pauses the schedule. Ticks that wait for a run are missed, blocked ones are kept, and backfills go on.
    pub(crate) fn pause(&mut self, because: Cause) {
        let change = JobChange::Paused { schedule: self.id.name.clone() };
        self.context.events.push(Event::job(&self.id.job, change, &because));
        let pause = match self.schedule.paused.take() {
            Some(earlier) => Pause { because, ..*earlier },
            None => Pause { because, since_ms: self.context.now_ms, ticks: None },
        };
        if !pause.is_automatic() {
            self.schedule.deadlines.clear();
        }
        self.schedule.paused = Some(Box::new(pause));
        for pending in self.schedule.waiting.take() {
            self.record(pending, TickOutcome::Paused, None, "");
        }
    }

    pub(crate) fn resume(&mut self, because: &Cause) {
        self.end_paused_range();
        if self.schedule.paused.take().is_some() {
            self.schedule.failures = 0;
            self.mark_end_of_pause();
            let change = JobChange::Resumed { schedule: self.id.name.clone() };
            self.context.events.push(Event::job(&self.id.job, change, because));
        }
    }

    /// Keeps a clock that goes back from catching up the ticks of the pause.
    fn mark_end_of_pause(&mut self) {
        if self.context.level >= level::CLOCKS {
            let mut spent = self.schedule.spent();
            let end_ms = self.context.now_ms.min(self.schedule.until_ms);
            spent.insert(end_ms, end_ms);
            self.schedule.set_progress(self.schedule.until_ms, spent);
        }
    }

    /// Adds ticks that do not run to the ledger, or to the range of the pause. They must follow
    /// those that were due before. Like the range of an outage, that of a pause includes the ticks
    /// in it that would not have run anyway.
    pub(super) fn record_due(&mut self, record: TickRecord) {
        let joins = record.outcome == TickOutcome::Paused
            || (!record.outcome.is_missed() && self.schedule.paused_ticks().is_some());
        let joins = joins && self.has_level_alerts();
        let pause = match &mut self.schedule.paused {
            Some(pause) if joins => pause,
            _ => {
                self.end_paused_range();
                return self.add_to_ledger(record);
            }
        };

        let range = match pause.ticks.take() {
            Some(range) => TickRecord {
                last_ms: record.last_ms,
                count: range.count.saturating_add(record.count),
                decided_ms: record.decided_ms,
                ..range
            },
            None => record.clone(),
        };
        pause.ticks = Some(range.clone());

        self.context.events.push(Event::PausedTick(Box::new(record.clone())));
        self.alert_if_missed(&record);
        self.note_last(range);
    }

    /// Adds the range of the pause to the ledger, if there is one.
    pub(crate) fn end_paused_range(&mut self) {
        if let Some(range) = self.schedule.paused.as_mut().and_then(|pause| pause.ticks.take()) {
            // The times of the ledger never decrease.
            let entry = TickRecord { decided_ms: self.context.now_ms, ..range };
            self.context.events.push(Event::PausedRange(Box::new(entry)));
        }
    }
}
