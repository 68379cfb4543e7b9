//! Recognizes the entry of a ledger whose tick has stopped waiting for other jobs.
//!
//! Such a tick neither waits nor has a run, so the job's latest run would give a wrong impression.

use model::{ScheduleId, TickOutcome, TickState};

use crate::api::{TickStatus, TickSummary};

impl TickStatus {
    /// Its tick with the reason and the repair, if its wait has expired and it has not run since.
    pub fn expired_wait(&self) -> Option<TickSummary> {
        let record = self.record.as_ref()?;
        // A tick that was missed in an outage has the same outcome, but no detail.
        let has_expired = record.outcome == TickOutcome::Window.name() && !record.detail.is_empty();
        if !has_expired || self.state != TickState::Missing.name() {
            return None;
        }

        let schedule = match record.schedule.as_str() {
            ScheduleId::FIRST_NAME => record.job.clone(),
            name => format!("{}:{name}", record.job),
        };
        Some(TickSummary {
            repairs: vec![format!("windlass schedule backfill {schedule} --missed")],
            schedule,
            tick_ms: record.tick_ms,
            offset_s: record.offset_s,
            state: self.state.clone(),
            result: self.result.clone(),
            why: record.detail.clone(),
            ..TickSummary::default()
        })
    }
}
