//! Which runs a name stands for.
//!
//! Anybody can give a run any name. So that a colleague's run does not pass for another, a name
//! stands for the caller's own runs and those of the registered job. Only if there is no such run
//! and no such job does it stand for everybody's. It never reaches into another namespace.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use history::{History, Lookup, RunFilter, RunHead};
use model::{JobId, Observer, RunId, Sight};
use prost::Message;
use proto::api::RunSummary;
use state_machine::Run;

use crate::runs::{ended_summary, live_summary};
use crate::view::View;

/// The most ended runs that are fetched in one step.
const PAGE_MAX: usize = 2_000;

/// The runs with one name that are the observer's own, or those of the registered job.
#[derive(Clone)]
pub struct NamedRuns<'a> {
    view: &'a View,
    history: &'a History,
    observer: &'a Observer,
    name: &'a str,
    namespace: &'a str,
    /// Whether the runs of a registered job count.
    has_job: bool,
    /// Whether all other runs with the name count too.
    is_everybodys: bool,
}

impl<'a> NamedRuns<'a> {
    /// For a job, which need not be registered.
    pub fn of_job(
        view: &'a View,
        history: &'a History,
        observer: &'a Observer,
        job: &'a JobId,
    ) -> NamedRuns<'a> {
        NamedRuns {
            view,
            history,
            observer,
            name: job.name(),
            namespace: job.namespace(),
            has_job: view.state.jobs().get(job).is_some(),
            is_everybodys: false,
        }
    }

    /// The latest of them.
    pub fn latest(&self) -> Option<RunId> {
        let active = self.latest_active();
        let ended = self.ended(1, active.unwrap_or(RunId(0)));
        active.max(ended.first().map(|head| head.run))
    }

    /// The latest of them that has not ended.
    pub(crate) fn latest_active(&self) -> Option<RunId> {
        self.active().next().map(|(run, _)| run)
    }

    /// The latest that has not ended and that the observer has submitted, also if colleagues share the owner.
    pub(crate) fn latest_active_of_observer(&self) -> Option<RunId> {
        let own = self.clone().only_own();
        let found = own.active().find(|(_, run)| !self.observer.is_colleague(&run.spec.actor));
        found.map(|(run, _)| run)
    }

    /// Whether a job is registered under the name.
    pub(crate) fn has_job(&self) -> bool {
        self.has_job
    }

    /// Only the observer's own among them.
    pub(crate) fn only_own(self) -> NamedRuns<'a> {
        NamedRuns { has_job: false, ..self }
    }

    /// All runs with the name that the observer may know of.
    pub(crate) fn everybodys(&self) -> NamedRuns<'a> {
        NamedRuns { is_everybodys: true, ..self.clone() }
    }

    /// Removes all others from a list of runs with the name, unless the name stands for everybody's.
    pub fn narrow(&self, runs: &mut Vec<RunSummary>) {
        if self.has_job() || self.latest().is_some() {
            runs.retain(|run| self.contains(RunId(run.run), &run.owner, &run.namespace));
        }
    }

    /// Up to `limit` of them, latest first. With neither a run nor a job, it returns everybody's.
    pub(crate) fn summaries(self, limit: usize) -> Vec<RunSummary> {
        let active = self.active().take(limit);
        let mut runs: BTreeMap<_, _> =
            active.map(|(id, run)| (id, live_summary(self.view, id, &run))).collect();
        // History is newer than the state: if it contains a run, that has ended.
        runs.extend(self.ended(limit, RunId(0)).iter().map(|head| (head.run, ended_summary(head))));

        let is_unclaimed = runs.is_empty() && !self.has_job();
        if is_unclaimed && !self.is_everybodys && !self.observer.narrowing.is_only_jobs {
            return self.everybodys().summaries(limit);
        }
        runs.into_values().rev().take(limit).collect()
    }

    /// The same as [`NamedRuns::summaries`] for each of many jobs, but faster.
    ///
    /// Usually all of the latest runs with a name count. Checking that in the order of the runs
    /// reads each block of history once, and not once for each job.
    pub(crate) fn summaries_of_each(all: &[NamedRuns<'_>], limit: usize) -> Vec<Vec<RunSummary>> {
        let mut lists = Vec::new();
        for named in all {
            lists.push(named.everybodys().summaries(limit));
        }

        let mut in_order = BTreeMap::new();
        for (at, runs) in lists.iter().enumerate() {
            in_order.extend(runs.iter().map(|run| ((run.run, at), run)));
        }
        let mut with_others = BTreeSet::new();
        for ((number, at), run) in in_order {
            if !all[at].contains(RunId(number), &run.owner, &run.namespace) {
                with_others.insert(at);
            }
        }

        for at in with_others {
            lists[at] = all[at].clone().summaries(limit);
        }
        lists
    }

    /// Whether a run with the name is one of them.
    fn contains(&self, run: RunId, owner: &str, namespace: &str) -> bool {
        if self.namespace != JobId::new(namespace, self.name).namespace()
            || self.observer.of_run(owner, namespace, self.name) == Sight::Nothing
        {
            return false;
        }
        self.is_everybodys
            || self.observer.owner == owner
            || (self.has_job && is_of_registered_job(self.view, self.history, run))
    }

    /// Whether no run of another owner can be among them.
    fn has_only_own(&self) -> bool {
        self.observer.narrowing.is_only_jobs || (!self.has_job && !self.is_everybodys)
    }

    /// Those in the state, latest first.
    fn active(&self) -> impl Iterator<Item = (RunId, Arc<Run>)> {
        let state = &self.view.state;
        // A colleague may have queued very many, and each would have to be decoded.
        let has_none = self.has_only_own() && state.owner_run_count(&self.observer.owner) == 0;
        let examined = state.runs_named(self.name).take(if has_none { 0 } else { usize::MAX });
        examined
            .filter_map(move |id| Some((id, state.run(id)?)))
            .filter(move |(id, run)| self.contains(*id, &run.spec.owner, &run.spec.namespace))
    }

    /// Up to `limit` of those in history, latest first. Runs up to `after` may be missing.
    /// It follows the index of names as far back as needed: with a bound, enough runs of a colleague
    /// would hide the right one.
    fn ended(&self, limit: usize, after: RunId) -> Vec<RunHead> {
        // With an owner, history skips the blocks that have no run of that owner.
        let owner = if self.has_only_own() { Some(self.observer.owner.as_str()) } else { None };
        let filter = RunFilter {
            name: Some(self.name.to_owned()),
            namespace: Some(self.namespace.to_owned()),
            owner: owner.map(str::to_owned),
            ..RunFilter::default()
        };
        let is_wanted =
            |head: &RunHead| self.contains(head.run, &head.profile.owner, &head.profile.namespace);

        // The first page is usually enough, so the pages begin small and double.
        let mut found = Vec::new();
        let mut page_size = limit;
        let mut before = RunId::MAX;
        while found.len() < limit && before > after {
            let page = self.history.list(&filter, before, page_size);
            let missing = limit - found.len();
            found.extend(page.heads.into_iter().filter(is_wanted).take(missing));

            let Some(next) = page.next else { break };
            before = next;
            // With an owner all runs of a page are wanted, so a larger one would read too far.
            if owner.is_none() {
                page_size = (2 * page_size).min(PAGE_MAX);
            }
        }
        found
    }
}

/// The field `source` of an encoded job. Decoding this skips the tasks, of which there may be 100,000.
#[derive(Message)]
struct SourceOfJob {
    #[prost(message, optional, tag = "10")]
    source: Option<proto::job::Source>,
}

/// Whether a run was started from a registered job. Only nodes set that mark, so nobody can forge it.
pub(crate) fn is_of_registered_job(view: &View, history: &History, run: RunId) -> bool {
    if let Some(active) = view.state.run(run) {
        return active.spec.source.is_some();
    }
    match history.job(run) {
        Lookup::Found(job) => SourceOfJob::decode(&*job).is_ok_and(|job| job.source.is_some()),
        // The caller then reports the damage, instead of taking an earlier run for the latest.
        Lookup::Damaged => true,
        Lookup::NotFound => false,
    }
}
