//! The client events of registered jobs and their schedules.

use std::sync::Arc;

use model::definition::AlertKind;
use state_machine::{JobChange, JobEvent, RaisedAlert};

use super::event::{Event, EventKind};

pub(super) fn job(JobEvent { job, change, because }: &JobEvent, time_ms: u64) -> Event {
    let (kind, summary) = match change {
        JobChange::Applied { version } => {
            (EventKind::JobApplied, format!("{job} has version {version}"))
        }
        JobChange::Removed => (EventKind::JobRemoved, format!("{job} is removed")),
        JobChange::Paused { schedule } => {
            (EventKind::SchedulePaused, format!("{job}:{schedule} is paused"))
        }
        JobChange::Resumed { schedule } => {
            (EventKind::ScheduleResumed, format!("{job}:{schedule} is resumed"))
        }
        JobChange::AlertUndelivered => {
            (EventKind::AlertUndelivered, format!("an alert of {job} is lost"))
        }
        JobChange::WebhookFailed => {
            (EventKind::WebhookFailed, format!("a webhook of {job} has failed"))
        }
    };
    let because = Some(Arc::new(because.clone()));
    Event { name: job.name().into(), summary, because, ..Event::new(kind, time_ms) }
}

pub(super) fn alert(alert: &RaisedAlert, time_ms: u64) -> Event {
    let kind = match alert.kind {
        AlertKind::Missed => EventKind::ScheduleMissed,
        AlertKind::Late => EventKind::ScheduleLate,
        AlertKind::Failed => EventKind::ScheduleFailed,
        // Schedules raise none of the last three. The events of the run tell about those.
        AlertKind::Recovered | AlertKind::Succeeded | AlertKind::Printed | AlertKind::Approval => {
            EventKind::ScheduleRecovered
        }
    };
    Event {
        name: alert.schedule.job.name().into(),
        run: alert.run,
        summary: format!("{}: {}", alert.schedule, alert.summary),
        ..Event::new(kind, time_ms)
    }
}
