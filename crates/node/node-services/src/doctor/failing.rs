//! Finds the schedules whose ticks come on time, but whose runs cannot start or keep failing.

use model::words::shell_line;
use model::{FindingKind, RunId, ScheduleId, TickOutcome};
use proto::api::Finding;
use state_machine::{RegisteredJob, Schedule, State, each_node};

use super::evidence::Evidence;
use super::findings::Findings;

/// A single failure of a command may be bad luck.
const FAILURES_MIN: u32 = 2;

enum Failing {
    /// Its latest runs have failed. `why` is empty if it is not known.
    Failed { failures: u32, run: Option<RunId>, could_not_start: bool, why: String },
    /// A run waits for a node that the cluster does not have.
    FitsNowhere { run: RunId },
    /// Its latest tick got no run, because a task for each node selects none.
    NoNodes { why: String },
}

pub(super) fn check(evidence: &Evidence, found: &mut Findings) {
    let state = &evidence.view.state;
    for (id, job) in state.jobs().iter() {
        for (position, schedule) in job.schedules.iter().enumerate() {
            if schedule.paused.is_some() {
                continue;
            }
            let failing = lacks_nodes(state, job, schedule).or_else(|| failures(job, position));
            let Some(failing) = failing else { continue };

            let schedule = ScheduleId { job: id.clone(), name: schedule.name.clone() };
            found.add(describe(&schedule, &job.schedule_label(&schedule), failing));
        }
    }
}

fn lacks_nodes(state: &State, job: &RegisteredJob, schedule: &Schedule) -> Option<Failing> {
    if let Some(&(run, _)) = schedule.active.front()
        && state.run(run).is_some_and(|oldest| query::stranded::fits_nowhere(state, &oldest))
    {
        return Some(Failing::FitsNowhere { run });
    }

    if schedule.last.as_ref()?.outcome != TickOutcome::Refused {
        return None;
    }
    let why = each_node::fill(state, &mut job.current().definition().job).err()?;
    Some(Failing::NoNodes { why })
}

fn failures(job: &RegisteredJob, position: usize) -> Option<Failing> {
    let schedule = &job.schedules[position];
    let failures = schedule.failures;
    let has_ticks_left = schedule.next_ms.is_some();
    if failures == 0 || !has_ticks_left {
        return None;
    }

    // The job remembers only its latest failure, which may be that of a run outside of the schedule.
    let latest = job.health.as_ref().and_then(|health| health.last_failure.as_ref());
    let could_not_start = latest.is_some_and(|latest| latest.could_not_start);
    let least = if could_not_start { 1 } else { FAILURES_MIN };
    if failures < least.max(job.current().definition().schedules[position].alert_after_failures) {
        return None;
    }

    let run = schedule.failed.iter().rev().find_map(|tick| tick.run);
    let why = latest.filter(|latest| Some(latest.run) == run).map(|latest| latest.summary.clone());
    Some(Failing::Failed { failures, run, could_not_start, why: why.unwrap_or_default() })
}

fn describe(id: &ScheduleId, label: &str, failing: Failing) -> Finding {
    let finding = |what: &str| Finding {
        schedule: Some(label.to_owned()),
        ..Finding::new(FindingKind::ScheduleFailing, format!("schedule {label} {what}"))
    };

    match failing {
        Failing::Failed { failures, run, could_not_start, why } => {
            let what = match (could_not_start, failures) {
                (true, 1) => "could not start its latest run".to_owned(),
                (true, _) => {
                    format!("cannot start its runs, and has failed {failures} times in a row")
                }
                (false, _) => format!("has failed {failures} times in a row"),
            };
            let repair =
                format!("repair the cause, and try it with `windlass schedule run {label}`");
            let command = match run {
                Some(run) => format!("windlass why {run}"),
                None => shell_line(["windlass", "schedule", "history", label]),
            };
            finding(&what).quoting(&why).with_repair(&repair, &command)
        }
        Failing::FitsNowhere { run } => {
            finding(&format!("cannot start run {run}, which fits on no node")).with_repair(
                "add such a node, or change the job and cancel that run",
                &format!("windlass why {run}"),
            )
        }
        Failing::NoNodes { why } => finding("cannot start its runs, because its tasks lack nodes")
            .quoting(&why)
            .with_repair(
                "add such a node, or change the job",
                &shell_line(["windlass", "job", "show", id.job.as_str()]),
            ),
    }
}
