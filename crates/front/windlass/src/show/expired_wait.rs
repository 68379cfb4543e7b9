//! Tells about a recent tick that has stopped waiting for other jobs.

use model::ScheduleId;
use proto::api::TickStatus;

use super::table::printable;
use super::title;

/// The note for an entry of a ledger, if its wait has expired and its tick has not run since.
pub(crate) fn line(entry: &TickStatus) -> Option<String> {
    let record = entry.record.as_ref()?;
    let schedule = match record.schedule.as_str() {
        ScheduleId::FIRST_NAME => record.job.clone(),
        name => format!("{}:{name}", record.job),
    };

    let tick = entry.expired_wait(&schedule)?;
    let time = title::tick(tick.tick_ms, tick.offset_s);
    let why = printable(&tick.why);
    let repair = tick.repairs.first()?;
    Some(format!("{} of {time} was missed: {why}; `{repair}` queues it again", tick.schedule))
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
        assert!(
            shown("missing", "it has waited").unwrap().contains("report --unfinished --from 1970")
        );
        assert_eq!(shown("succeeded", "it has waited"), None);
        assert_eq!(shown("missing", ""), None);
    }
}
