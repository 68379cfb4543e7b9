//! Tells about a recent tick that has stopped waiting for other jobs.
//!
//! Such a tick neither waits nor has a run, so the job's latest run would give a wrong impression.

use client::Client;
use model::{ScheduleId, TickOutcome, TickState};
use proto::api::{ListTicksRequest, TickStatus};

use super::table::printable;
use super::{out, title};

/// The latest entries of a ledger that are searched.
const ENTRIES_MAX: u32 = 50;

/// Prints a note if this job has such a tick. It is silent if the node cannot tell.
pub(crate) async fn note(client: &Client, job: &str) {
    let request =
        ListTicksRequest { schedule: job.to_owned(), limit: ENTRIES_MAX, cursor: String::new() };
    let Ok(page) = client.jobs().list_ticks(request).await else { return };
    if let Some(text) = page.get_ref().ticks.iter().find_map(line) {
        out::note(text);
    }
}

/// The note for an entry of a ledger, if its wait has expired and its tick has not run since.
pub(crate) fn line(entry: &TickStatus) -> Option<String> {
    let record = entry.record.as_ref().filter(|_| entry.state == TickState::Missing.name())?;
    // A tick that was missed in an outage has the same outcome, but no detail.
    if record.outcome != TickOutcome::Window.name() || record.detail.is_empty() {
        return None;
    }

    let id = match record.schedule.as_str() {
        ScheduleId::FIRST_NAME => record.job.clone(),
        name => format!("{}:{name}", record.job),
    };
    let time = title::tick(record.tick_ms, record.offset_s);
    let why = printable(&record.detail);
    Some(format!(
        "{id} of {time} was missed: {why}; `windlass schedule backfill {id} --missed` queues it again"
    ))
}

#[cfg(test)]
mod tests {
    use proto::job::TickRecord;

    use super::*;

    #[test]
    fn an_expired_wait_is_named_until_its_tick_runs() {
        let shown = |state: &str, detail: &str| {
            let record = TickRecord {
                job: "report".into(),
                schedule: "1".into(),
                outcome: "missed(window)".into(),
                detail: detail.into(),
                ..TickRecord::default()
            };
            line(&TickStatus { record: Some(record), state: state.into(), ..TickStatus::default() })
        };
        assert!(shown("missing", "it has waited").unwrap().contains("backfill report --missed"));
        assert_eq!(shown("succeeded", "it has waited"), None);
        assert_eq!(shown("missing", ""), None);
    }
}
