//! Recognizes the entry of a ledger whose tick has stopped waiting for other jobs.
//!
//! Such a tick neither waits nor has a run, so the job's latest run would give a wrong impression.

use model::instant::rfc3339_local;
use model::{TickOutcome, TickState};

use crate::api::{TickStatus, TickSummary};

impl TickStatus {
    /// Its tick with the reason and the command that queues it again, if its wait has expired and it has not run
    /// since. `schedule` is the label of its schedule.
    pub fn expired_wait(&self, schedule: &str) -> Option<TickSummary> {
        let record = self.record.as_ref()?;
        // A tick that was missed in an outage has the same outcome, but no detail.
        let has_expired = record.outcome == TickOutcome::Window.name() && !record.detail.is_empty();
        if !has_expired || self.state != TickState::Missing.name() {
            return None;
        }

        let time = rfc3339_local(record.tick_ms, record.offset_s);
        let command =
            format!("windlass schedule backfill {schedule} --unfinished --from {time} --to {time}");
        Some(TickSummary {
            schedule: schedule.to_owned(),
            repairs: vec![command],
            tick_ms: record.tick_ms,
            offset_s: record.offset_s,
            state: self.state.clone(),
            result: self.result.clone(),
            why: record.detail.clone(),
            ..TickSummary::default()
        })
    }
}
