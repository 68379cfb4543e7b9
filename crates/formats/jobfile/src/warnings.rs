//! Finds what is valid in a job, but probably not meant.

use model::definition::{AlertKind, Overlap, Timing};
use model::job::Fault;
use model::{JobDefinition, ScheduleSpec};
use timetable::{Timetable, Zones};

use crate::mistakes;

/// More would only repeat the first ones.
const WARNINGS_MAX: usize = 10;

/// The first warnings about a valid definition.
pub fn warnings(definition: &JobDefinition, now_ms: u64) -> Vec<Fault> {
    let job = &definition.job;
    let mut zones = Zones::default();
    let of_schedules = definition.schedules.iter().enumerate().filter_map(|(at, schedule)| {
        let timetable = Timetable::new(schedule, &job.name, now_ms, &mut zones).ok()?;
        never_runs(at, schedule, &timetable, now_ms)
    });

    let of_tasks = job.tasks.iter().enumerate().filter_map(|(at, task)| {
        // A `script` with such a mistake has been refused. This is a command that is taken as it is.
        let problem = mistakes::of_script(task)?;
        Some(Fault::new(&format!("{}.command", job.task_field(at)), &problem))
    });

    let remedy = "give the task a `pending_timeout`, or the job `on: {missed: …}`";
    of_schedules
        .chain(tied_task_warning(definition, remedy))
        .chain(of_tasks)
        .take(WARNINGS_MAX)
        .collect()
}

/// The warning for the schedule at this position, if it has no tick left.
fn never_runs(
    at: usize,
    schedule: &ScheduleSpec,
    timetable: &Timetable,
    now_ms: u64,
) -> Option<Fault> {
    let has_passed = matches!(schedule.timing, Timing::At(ms) if ms <= now_ms);
    if has_passed || timetable.ticks(now_ms).next().is_some() {
        return None;
    }

    Some(if schedule.exclude.is_empty() {
        Fault::new(&format!("schedule[{at}]"), "never runs: it has no further tick")
    } else {
        Fault::new(
            &format!("schedule[{at}].exclude"),
            "excludes every tick, so the schedule never runs",
        )
    })
}

/// A task that waits for its node without a limit holds up all later ticks. `remedy` ends the warning.
pub fn tied_task_warning(definition: &JobDefinition, remedy: &str) -> Option<Fault> {
    let stops_silently = |schedule: &ScheduleSpec| {
        matches!(schedule.overlap, Overlap::Skip | Overlap::QueueOne | Overlap::QueueAll(_))
            && !matches!(schedule.timing, Timing::At(_))
            && !definition
                .alerts_of(schedule)
                .any(|alert| matches!(alert.on, AlertKind::Missed | AlertKind::Late))
    };
    let job = &definition.job;
    definition
        .schedules
        .iter()
        .find(|schedule| job.graph.timeout_ms == 0 && stops_silently(schedule))?;
    let at = job.tasks.iter().position(|task| {
        let limits = [task.pending_timeout_ms, task.start_timeout_ms, task.total_timeout_ms];
        task.nodes.names.len() == 1 && task.each_node.is_none() && limits == [0; 3]
    })?;
    let problem = format!(
        "while `{}` is down, the run waits and delays later ticks, and only a default receiver is notified; {remedy}",
        job.tasks[at].nodes.names[0]
    );
    Some(Fault::new(&format!("{}.nodes", job.task_field(at)), &problem))
}
