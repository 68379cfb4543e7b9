//! Keeps chains of alerts away from `wait_for`.
//!
//! A run that an alert starts is no tick. It waits for nothing, and makes nothing stale when it rewrites a day.

use std::collections::{BTreeMap, BTreeSet};

use model::{Hinted, JobDefinition, JobId, Refused};
use query::View;
use query::chains::started_by;
use query::jobs::FoundJob;

use super::JobToApply;

/// Refuses a request after which an alert would start a job that waits, or whose days are awaited. One of the jobs
/// in question has to be in the request. Those that are `gone` are removed with it.
pub fn check(view: &View, jobs: &[JobToApply], gone: &[FoundJob]) -> Result<(), Refused> {
    let registered = view.state.jobs();
    let sent = || jobs.iter().map(|job| &job.definition);
    let is_linked = |definition: &JobDefinition| {
        started_by(definition).next().is_some()
            || !definition.upstream().is_empty()
            || registered.waiting_for(&definition.id()).next().is_some()
    };
    if !sent().any(is_linked) {
        return Ok(());
    }

    let sent_ids = BTreeSet::from_iter(sent().map(JobDefinition::id));
    let mut removed = BTreeSet::from_iter(gone.iter().map(|found| found.id.clone()));
    removed.extend(sent().filter_map(|definition| registered.renamed_by(definition)));
    let kept =
        registered.iter().filter(|(id, _)| !sent_ids.contains(*id) && !removed.contains(*id));
    let kept = Vec::from_iter(kept.map(|(_, job)| job.current().definition()));
    let all: BTreeMap<JobId, &JobDefinition> =
        sent().chain(&kept).map(|definition| (definition.id(), definition)).collect();

    let mut waiters: BTreeMap<JobId, Vec<&JobId>> = BTreeMap::new();
    for (id, definition) in &all {
        for upstream in definition.upstream() {
            waiters.entry(upstream).or_default().push(id);
        }
    }

    for (cause, definition) in &all {
        // A schedule may repeat its own job after a failure: that tick has waited, and stays failed.
        for id in started_by(definition).filter(|id| *id != cause) {
            let Some(started) = all.get(id) else { continue };
            if started.job.owner != definition.job.owner {
                continue;
            }

            let is_sent = sent_ids.contains(cause) || sent_ids.contains(id);
            if is_sent && let Some(upstream) = started.upstream().first() {
                return Err(would_not_wait(cause, id, upstream));
            }
            let mut of_started = waiters.get(id).into_iter().flatten().copied();
            if started.has_days()
                && let Some(waiter) =
                    of_started.find(|waiter| is_sent || sent_ids.contains(*waiter))
            {
                return Err(would_rewrite_a_day(cause, id, waiter));
            }
        }
    }
    Ok(())
}

fn would_not_wait(cause: &JobId, started: &JobId, upstream: &JobId) -> Refused {
    Refused::Conflict(Hinted::new(
        format!(
            "an alert of `{cause}` starts `{started}`, and such a run would not wait for `{upstream}`"
        ),
        format!(
            "replace that alert with `{cause}` in the `wait_for` of `{started}`, or remove that `wait_for`"
        ),
    ))
}

fn would_rewrite_a_day(cause: &JobId, started: &JobId, waiter: &JobId) -> Refused {
    Refused::Conflict(Hinted::new(
        format!(
            "an alert of `{cause}` starts `{started}`, but `{waiter}` waits for the days of `{started}`, and would not learn that such a run changes one"
        ),
        format!(
            "replace that alert with `{cause}` in the `wait_for` of `{started}`, or remove `{started}` from the `wait_for` of `{waiter}`"
        ),
    ))
}
