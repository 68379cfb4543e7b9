//! The calls that hold runs, release them and change their settings.

use std::collections::BTreeSet;

use model::{JobGraph, Purpose, ReasonCode, Role, RunId};
use node_services::run_control::RunUpdate;
use node_services::{Refused, View};
use proto::api::*;

use super::many::{Changed, Ids, Located, Right};
use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::reply::refusal::invalid;

impl Service {
    pub(crate) async fn hold_runs(
        &self,
        caller: &Caller,
        request: HoldRunsRequest,
    ) -> Result<HoldRunsResponse, Refused> {
        let HoldRunsRequest { ids, reason, actor, keep_going } = request;
        let caller = &caller.acting_as(&actor);
        caller.require_submitter_or_slurm_job("hold a run")?;
        let cause = &caller.cause(&actor, reason)?;
        let right = Right::Own("hold another user's run");
        let selection = self.select(caller, Ids::list(ids, keep_going), right).await?;

        let control = selection.run_control();
        let hold = |Located { id, .. }| async move { control.hold(&id, cause.clone()).await };
        let Changed { done, refused, other_owners } = selection.change_each(hold).await?;
        Ok(HoldRunsResponse { held: done, other_owners, refused })
    }

    pub(crate) async fn release_runs(
        &self,
        caller: &Caller,
        request: ReleaseRunsRequest,
    ) -> Result<ReleaseRunsResponse, Refused> {
        let ReleaseRunsRequest { ids, reason, actor, keep_going } = request;
        let caller = &caller.acting_as(&actor);
        caller.require_submitter_or_slurm_job("release a run")?;
        let cause = &caller.cause(&actor, reason)?;
        let right = Right::Own("release another user's run");
        let selection = self.select(caller, Ids::list(ids, keep_going), right).await?;

        let control = selection.run_control();
        let release = |Located { id, .. }| async move { control.release(&id, cause.clone()).await };
        let Changed { done, refused, other_owners } = selection.change_each(release).await?;
        Ok(ReleaseRunsResponse { released: done, other_owners, refused })
    }

    pub(crate) async fn set_priority(
        &self,
        caller: &Caller,
        request: SetPriorityRequest,
    ) -> Result<SetPriorityResponse, Refused> {
        let SetPriorityRequest { ids, priority, reason, actor, keep_going } = request;
        let caller = &caller.acting_as(&actor);
        caller.require_role(Role::Submitter, "change the priority of a run")?;
        let cause = &caller.cause(&actor, reason)?;
        let right = Right::Own("change the priority of another user's run");
        let selection = self.select(caller, Ids::list(ids, keep_going), right).await?;

        let control = selection.run_control();
        let set = |Located { id, .. }| async move {
            Ok(control.set_priority(&id, priority, cause.clone()).await?.0)
        };
        let Changed { done, refused, other_owners } = selection.change_each(set).await?;
        Ok(SetPriorityResponse { runs: done, other_owners, refused })
    }

    pub(crate) async fn set_timeout(
        &self,
        caller: &Caller,
        request: SetTimeoutRequest,
    ) -> Result<SetTimeoutResponse, Refused> {
        let SetTimeoutRequest { ids, timeout_ms, reason, actor, keep_going } = request;
        let caller = &caller.acting_as(&actor);
        caller.require_submitter_or_slurm_job("change the timeout of a run")?;
        let cause = &caller.cause(&actor, reason)?;
        let right = Right::Own("change the timeout of another user's run");
        let selection = self.select(caller, Ids::list(ids, keep_going), right).await?;

        let control = selection.run_control();
        let may_raise = caller.may_change_all();
        let set = |Located { id, .. }| async move {
            Ok(control.set_timeout(&id, timeout_ms, may_raise, cause.clone()).await?.0)
        };
        let Changed { done, refused, other_owners } = selection.change_each(set).await?;
        let warnings = self.timeout_warnings(&done).await;
        Ok(SetTimeoutResponse { runs: done, warnings, other_owners, refused })
    }

    pub(crate) async fn update_run(
        &self,
        caller: &Caller,
        request: UpdateRunRequest,
    ) -> Result<UpdatedRun, Refused> {
        let UpdateRunRequest { id, timeout_ms, parallel_max, after, reason, actor } = request;
        let caller = &caller.acting_as(&actor);
        caller.require_submitter_or_slurm_job("update a run")?;
        let cause = caller.cause(&actor, reason)?;
        let id =
            self.locate_own(caller, &id, Purpose::Control, "update another user's run").await?;
        let other_owners = self.other_owners(caller, &id).await?;

        let links =
            after.map(|after| proto::job::JobGraph { after: after.runs, ..Default::default() });
        let after = links.map(JobGraph::try_from).transpose().map_err(invalid)?;
        let update = RunUpdate { timeout_ms, parallel_max, after: after.map(|graph| graph.after) };
        if update == RunUpdate::default() {
            return Err(Refused::invalid("give `timeout_ms`, `parallel_max` or `after`"));
        }

        let handle = self.handle_for(caller);
        let run = handle.run_control().update(&id, update, caller.may_change_all(), cause).await?.0;
        let mut warnings = Vec::new();
        if timeout_ms.is_some() {
            warnings = self.timeout_warnings(&[run]).await;
        }
        Ok(UpdatedRun { run, other_owners, warnings })
    }

    /// Says what may end the attempts of runs before the timeout that they have just got.
    async fn timeout_warnings(&self, runs: &[u64]) -> Vec<String> {
        let Ok(view) = self.handle.state().view().await else { return Vec::new() };
        let service = self.stale();
        let mut warnings = Vec::new();
        for &run in runs {
            // `why` takes too long to ask it about each of many runs.
            if has_attempt_on_silent_node(&view, RunId(run)) {
                warnings.extend(service.old_timeout_warning(run).await);
            }
            warnings.extend(drain_warning(&view, RunId(run)));
        }
        warnings
    }

    /// Returns a warning if `run`, whose timeout was just changed, has attempts on nodes that do not respond.
    /// The change is already committed, so a failure to find that out is ignored.
    async fn old_timeout_warning(&self, run: u64) -> Option<String> {
        let groups = self.handle.runs().why(&run.to_string()).await.ok()?;
        let reasons = groups.into_iter().flat_map(|group| group.reasons);
        let silent: BTreeSet<String> = reasons
            .filter(|reason| reason.code == ReasonCode::NodeSilent)
            .map(|reason| reason.node)
            .collect();

        let first = silent.first()?;
        let nodes = match silent.len() - 1 {
            0 => format!("node {first} does not respond; until it is back"),
            more => format!("node {first} and {more} more do not respond; until they are back"),
        };
        Some(format!(
            "{nodes}, the old timeout applies there, and may still end the tasks of run {run}"
        ))
    }
}

fn has_attempt_on_silent_node(view: &View, id: RunId) -> bool {
    let Some(run) = view.state.run(id) else { return false };
    let mut attempts = run.tasks.iter().flat_map(|task| task.live.values());
    attempts.any(|live| !view.answers(live.node))
}

/// Returns a warning if an attempt of a run could still be running when the planned drain of its node begins.
fn drain_warning(view: &View, id: RunId) -> Option<String> {
    let state = &view.state;
    let run = state.run(id)?;
    for (task, position) in run.tasks.iter().zip(0..) {
        for live in task.live.values() {
            let runs_into = |node| state.runs_into_drain(node, (id, position), live.placed_ms);
            if state.node(live.node).is_some_and(runs_into) {
                let name = view.node_name(live.node);
                return Some(format!(
                    "the drain of node {name} begins before the new timeout, and may end the tasks of run {id}"
                ));
            }
        }
    }
    None
}
