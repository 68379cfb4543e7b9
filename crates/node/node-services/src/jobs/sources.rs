//! Where registered jobs came from, and which of them are gone from there.

use std::collections::BTreeSet;

use model::definition::AlertTarget;
use model::job::is_simple_name;
use model::{Hinted, JobDefinition, JobId, Refused};
use query::View;
use query::jobs::FoundJob;

use super::{JobToApply, open_work};

/// Gives the jobs this source, or without one the source that each has. Returns a warning for each job.
pub fn assign(
    view: &View,
    jobs: &mut [JobToApply],
    source: &str,
) -> Result<Vec<Option<String>>, Refused> {
    if !source.is_empty() && !is_simple_name(source) {
        let why =
            "source: a name has at most 200 letters, digits, `.`, `_` and `-`, and a letter first";
        return Err(Refused::invalid(why));
    }
    let assign = |JobToApply { definition, .. }: &mut JobToApply| {
        let id = definition.id();
        let before = FoundJob::before(view, definition)
            .map(|found| found.definition.source)
            .unwrap_or_default();
        definition.source = if source.is_empty() { before.clone() } else { source.to_owned() };
        (!before.is_empty() && before != definition.source)
            .then(|| format!("`{id}` moves from the source `{before}` to `{source}`"))
    };
    Ok(jobs.iter_mut().map(assign).collect())
}

/// The registered jobs of this source and owner that are not among `jobs`. Refuses if a job
/// that stays starts one of them or waits for one, and if one of them has open work or only
/// returns to its former name.
pub fn gone(
    view: &View,
    jobs: &[JobToApply],
    source: &str,
    owner: &str,
) -> Result<Vec<FoundJob>, Refused> {
    if source.is_empty() {
        return Err(Refused::invalid("prune: needs a `source`"));
    }

    let applied = || jobs.iter().map(|job| &job.definition);
    let renamed = applied().filter_map(|definition| view.state.jobs().renamed_by(definition));
    let ids: BTreeSet<JobId> = applied().map(JobDefinition::id).chain(renamed).collect();
    let others =
        view.state.jobs().iter().filter(|(id, job)| *job.owner == *owner && !ids.contains(id));
    let (gone, kept): (Vec<_>, Vec<_>) = others
        .map(|(id, job)| FoundJob::current(id, job))
        .partition(|found| found.definition.source == source);

    for found in &gone {
        let mut former_ids = found.definition.former_id().into_iter().chain(found.job.former_id());
        let is_new = |id: &JobId| ids.contains(id) && view.state.jobs().get(id).is_none();
        if let Some(former) = former_ids.find(is_new) {
            return Err(reverted_rename(&found.id, &former));
        }
    }

    let gone_ids: BTreeSet<&JobId> = gone.iter().map(|found| &found.id).collect();
    for staying in applied().chain(kept.iter().map(|found| &found.definition)) {
        let mut awaited = staying.schedules.iter().flat_map(|schedule| &schedule.wait_for);
        if let Some(upstream) = awaited.find(|upstream| gone_ids.contains(&upstream.job)) {
            return Err(Refused::Conflict(Hinted::new(
                format!(
                    "`{}` would be removed, but the job `{}` waits for it",
                    upstream.job,
                    staying.id()
                ),
                "change that job, or bring the file back",
            )));
        }

        for (_, alert) in staying.alerts() {
            if let AlertTarget::Job(id) = &alert.target
                && gone_ids.contains(id)
            {
                return Err(Refused::Conflict(Hinted::new(
                    format!(
                        "`{id}` would be removed, but an alert of the job `{}` starts it",
                        staying.id()
                    ),
                    "change that job, or bring the file back",
                )));
            }
        }
    }
    for found in &gone {
        let mut waiters = view.state.jobs().waiting_for(&found.id);
        let waiter = waiters.find(|waiter| !gone_ids.contains(waiter));
        open_work::check_prune(view, found, waiter)?;
    }
    Ok(gone)
}

/// A file from before a rename does not know the later name, so the job would be registered afresh.
fn reverted_rename(id: &JobId, former: &JobId) -> Refused {
    Refused::Conflict(Hinted::new(
        format!(
            "`{id}` would be removed, and its former name `{former}` would become a new job, without its pause and its past ticks"
        ),
        format!(
            "to rename it back, add `renamed_from: {}` to the file of `{former}`; to start afresh, apply without `--prune`, and then use `windlass job rm {id}`",
            id.name()
        ),
    ))
}
