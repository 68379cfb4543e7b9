//! Refuses a rerun that would keep a success which a later run of its tick has repeated.
//!
//! If the later run has succeeded, the old result would be written over what was made from the new one. If it has
//! failed, the old success would make the tick look done, since the state of a tick follows its latest run.

use std::collections::{BTreeMap, BTreeSet};

use history::{ElementRecord, History, RunFilter, StateSet};
use model::{Hinted, JobId, JobSpec, RangeSet, Refused, RunId, TaskPosition, TaskState};

use super::{Plan, is_removed};
use crate::{Resolved, View, resolve};

/// The runs of a job that are read at once.
const PAGE: usize = 100;

impl Plan {
    /// Checks what it keeps against the later runs of the tick of `old`, the job of the run that it repeats. It reads
    /// history, which may take long.
    pub fn check_later_runs(
        &self,
        view: &View,
        history: &History,
        old: &JobSpec,
    ) -> Result<(), Refused> {
        let of = RunId(self.rerun.of);
        if self.kept_successes.iter().all(RangeSet::is_empty) {
            return Ok(());
        }
        if is_outdated(view, &self.spec, of) {
            return Err(Refused::Conflict(Hinted::new(
                "no results can be kept: a tick that they were built on has run again since, or is stale",
                format!("`windlass rerun {of}` repeats all tasks"),
            )));
        }

        let later_runs = later_runs(view, history, old, of);
        let Some(latest) = later_runs.last() else { return Ok(()) };
        let tasks = self.spec.tasks.iter().zip(&self.kept_successes);
        let kept = BTreeMap::from_iter(tasks.map(|(task, kept)| (&task.name, kept)));

        for run in later_runs.iter().rev() {
            let later = resolve(view, history, &run.to_string())?;
            for (task, position) in later.spec.tasks.iter().zip(0 as TaskPosition..) {
                if let Some(kept) = kept.get(&task.name).filter(|kept| !kept.is_empty())
                    && !is_removed(task)
                    && repeats_any(view, history, &later, position, kept)
                {
                    return Err(Refused::Conflict(Hinted::new(
                        format!(
                            "the results of `{}` cannot be kept: run {run} has repeated it for the same tick",
                            task.name
                        ),
                        format!(
                            "rerun tasks of run {latest}, the latest of this tick, or all tasks with `windlass rerun {of}`"
                        ),
                    )));
                }
            }
        }
        Ok(())
    }
}

fn is_outdated(view: &View, job: &JobSpec, run: RunId) -> bool {
    let is_outdated = || {
        let source = job.source.as_deref()?;
        let registered = view.state.jobs().get(&JobId::new(&job.namespace, &job.name))?;
        let schedule = &registered.schedules[registered.position(&source.schedule)?];
        Some(schedule.tick_states().is_outdated(source.tick_ms, run))
    };
    is_outdated().unwrap_or(false)
}

/// The runs of the job's tick after `of`, whether they have ended or not.
fn later_runs(view: &View, history: &History, job: &JobSpec, of: RunId) -> BTreeSet<RunId> {
    let mut later = BTreeSet::new();
    let Some(tick) = job.source.as_deref().filter(|source| source.tick_ms > 0) else {
        return later;
    };

    if let Some(registered) = view.state.jobs().get(&JobId::new(&job.namespace, &job.name))
        && let Some(position) = registered.position(&tick.schedule)
    {
        let states = registered.schedules[position].tick_states();
        let live = states.runs.iter().filter(|live| live.tick_ms == tick.tick_ms);
        later.extend(live.map(|live| RunId(live.run)).filter(|run| *run > of));
    }

    let filter = RunFilter {
        name: Some(job.name.clone()),
        namespace: Some(job.namespace.clone()),
        owner: Some(job.owner.clone()),
        ..RunFilter::default()
    };
    let is_of_tick = |run: &RunId| {
        let source = crate::resolve::job(history, *run).ok().and_then(|job| job.source.clone());
        source.is_some_and(|other| other.tick_ms == tick.tick_ms && other.schedule == tick.schedule)
    };
    let mut before = RunId::MAX;
    while before > of {
        let page = history.list(&filter, before, PAGE);
        let runs = page.heads.iter().map(|head| head.run).take_while(|run| *run > of);
        later.extend(runs.filter(is_of_tick));
        let Some(next) = page.next else { break };
        before = next;
    }
    later
}

/// Whether a run has repeated one of these elements, or still will. It has not repeated those that it has inherited,
/// or that were canceled before their first attempt.
fn repeats_any(
    view: &View,
    history: &History,
    later: &Resolved,
    task: TaskPosition,
    ordinals: &RangeSet,
) -> bool {
    if let Some(live) = later.run_in_state(view)
        && live.tasks[task as usize].ended_among(ordinals).len() < ordinals.len()
    {
        return true;
    }

    history.elements(later.run, task, ordinals, StateSet::ANY).any(|record| match record {
        ElementRecord::Ended(_, end) => end.state != TaskState::Canceled,
        ElementRecord::Attempt(_) | ElementRecord::Damaged(_) => true,
    })
}
