//! The unary calls: each takes its caller and a request message, and returns a response message.
//!
//! Both gRPC and REST use them, so the two cannot differ in behaviour or in the required role. Where
//! REST needs the model, such as a job, it calls the step before the message is made.

pub(crate) mod access;
pub(crate) mod cluster;
pub(crate) mod convert;
pub(crate) mod jobs;
pub(crate) mod runs;
pub(crate) mod transfer;
pub(crate) mod watch;

use std::sync::Arc;

use model::{JobSpec, Purpose, Role, Selector};
use node_services::SnapshotStream;
use node_services::query::{NamedRuns, Outline, RunDetail};
use node_services::{Handle, Refused, Submitted};
use proto::api::*;

use crate::auth::caller::Caller;
use crate::auth::logins::Logins;
use crate::calls::runs::filter;
use crate::calls::runs::many::CommitSlots;
use crate::reply::refusal::invalid;

/// The limit for requests that give none.
const LIMIT_DEFAULT: u32 = 100;
/// The maximum number of runs or elements in one response, so that it fits into a gRPC message.
const LIMIT_MAX: u32 = 10_000;

/// Implements the calls for one node.
pub(crate) struct Service {
    pub(crate) handle: Handle,
    pub(crate) logins: Arc<Logins>,
    commit_slots: CommitSlots,
}

impl Service {
    pub(crate) fn new(handle: Handle, logins: Arc<Logins>) -> Service {
        Service { handle, logins, commit_slots: CommitSlots::new() }
    }

    /// The same calls, which read this node's state without asking the leader.
    pub(crate) fn stale(&self) -> Service {
        Service {
            handle: self.handle.stale(),
            logins: self.logins.clone(),
            commit_slots: self.commit_slots.clone(),
        }
    }

    pub(crate) async fn submit(
        &self,
        caller: &Caller,
        request: SubmitRequest,
    ) -> Result<SubmitResponse, Refused> {
        if request.registered.is_some() && request.aimed.is_some() {
            return Err(invalid("aimed: cannot be given together with `registered`"));
        }
        let unaimed =
            request.registered.map(|run| AimedRun { run: Some(run), ..Default::default() });
        if let Some(aimed) = request.aimed.or(unaimed) {
            if request.job.is_some() {
                return Err(invalid("job: cannot be given together with `registered`"));
            }
            let started = self.start_job(caller, aimed, &request.idempotency_key).await?;
            return Ok(submit_response(started));
        }
        caller.require_submitter_or_task("submit a job")?;
        let job = request.job.ok_or_else(|| invalid("job: is missing"))?;
        self.submit_spec(caller, convert::job(&job).map_err(invalid)?, &request.idempotency_key)
            .await
    }

    pub(crate) async fn submit_spec(
        &self,
        caller: &Caller,
        mut job: JobSpec,
        key: &str,
    ) -> Result<SubmitResponse, Refused> {
        self.admit(caller, &mut job).await?;
        self.require_no_day_of_namesake(caller, &job, None, key).await?;
        let submitted = self
            .handle_for(caller)
            .submissions()
            .awaited(caller.awaits_run)
            .submit(job, key)
            .await?;
        Ok(submit_response(submitted))
    }

    /// Makes a job the caller's, and refuses it as [`Self::submit_spec`] would. It submits nothing.
    pub(crate) async fn check_spec(
        &self,
        caller: &Caller,
        job: &mut JobSpec,
    ) -> Result<(), Refused> {
        self.admit(caller, job).await?;
        self.require_no_day_of_namesake(caller, job, None, "").await?;
        self.handle.submissions().check(job).await
    }

    /// Makes a job the caller's, if the caller may submit it.
    async fn admit(&self, caller: &Caller, job: &mut JobSpec) -> Result<(), Refused> {
        caller.require_submitter_or_task("submit a job")?;
        if caller.narrowing.is_only_jobs {
            return Err(caller.only_its_jobs());
        }
        job.owner = caller.resolve_owner(&job.owner);
        job.actor = match job.actor.as_str() {
            "" => caller.resolve_actor(&format!("user:{}", job.owner))?,
            claimed => caller.resolve_actor(claimed)?,
        };
        convert::accept_job(caller, job)?;
        self.authorize_run(caller, job).await
    }

    pub(crate) async fn list_runs(
        &self,
        caller: &Caller,
        request: ListRunsRequest,
    ) -> Result<ListRunsResponse, Refused> {
        let ListRunsRequest { all, limit, before, filter, name_as_id } = request;
        caller.require_role(Role::Viewer, "list runs")?;
        let parse = if name_as_id { filter::runs_of_one_namespace } else { filter::runs };
        let mut filter = parse(filter.unwrap_or_default())?;
        // Even the end of a page would tell which labels the runs of others have.
        if !filter.labels.is_empty() && caller.narrowing.hides_any() {
            if filter.owner.as_ref().is_some_and(|owner| *owner != caller.owner) {
                return Ok(ListRunsResponse::default());
            }
            filter.owner = Some(caller.owner.clone());
        }

        let page = self.handle.runs().list(&filter, all, before, page_limit(limit)).await?;
        let mut runs = caller.listed(page.runs);
        if name_as_id
            && let Some((namespace, name)) = filter.namespace.as_ref().zip(filter.name.as_ref())
        {
            let job = model::JobId::new(namespace, name);
            let observer = caller.observer();
            self.handle
                .runs()
                .read(|view, history| {
                    NamedRuns::of_job(view, history, &observer, &job).narrow(&mut runs);
                    Ok(())
                })
                .await?;
        }

        Ok(ListRunsResponse {
            runs,
            next_before: page.next.map_or(0, |run| run.0),
            damaged: page.damaged,
        })
    }

    pub(crate) async fn get_run(
        &self,
        caller: &Caller,
        request: GetRunRequest,
    ) -> Result<GetRunResponse, Refused> {
        let GetRunRequest { id, limit, states, purpose } = request;
        let purpose = filter::purpose(&purpose)?;
        Ok(convert::detail(self.run_detail(caller, &id, purpose, &states, limit).await?))
    }

    /// A run with its first element. Its job still has the sealed values of its secrets.
    pub(crate) async fn find_run(&self, caller: &Caller, id: &str) -> Result<RunDetail, Refused> {
        self.run_detail(caller, id, Purpose::Look, &[], 1).await
    }

    pub(crate) async fn run_detail(
        &self,
        caller: &Caller,
        id: &str,
        purpose: Purpose,
        states: &[String],
        limit: u32,
    ) -> Result<RunDetail, Refused> {
        caller.require_role(Role::Viewer, "look at a run")?;
        let (sight, id) = self.locate_for(caller, id, purpose).await?;
        Ok(self
            .handle
            .runs()
            .get(&id, &filter::states(states)?, page_limit(limit))
            .await?
            .seen(sight))
    }

    pub(crate) async fn get_server(&self, caller: &Caller) -> Result<GetServerResponse, Refused> {
        caller.require_role(Role::Viewer, "look at the node")?;
        // The response is about this node, so it is given even without a leader.
        Ok(convert::server(&self.handle, &self.handle.state().applied_view()))
    }

    /// Starts a snapshot of the cluster and returns its stream.
    pub(crate) async fn take_snapshot(
        &self,
        caller: &Caller,
        request: TakeSnapshotRequest,
    ) -> Result<SnapshotStream, Refused> {
        caller.require_role(Role::Admin, "take a snapshot of the cluster")?;
        self.handle_for(caller).snapshots().take(request.files).await
    }

    /// Tells the node to shut down; returns how many tasks are still running.
    pub(crate) async fn shut_down(
        &self,
        caller: &Caller,
        request: DownRequest,
    ) -> Result<u64, Refused> {
        let DownRequest { reason, actor } = request;
        caller.require_role(Role::Operator, "take a node down")?;
        let cause = caller.cause(&actor, reason)?;
        // Count before shutting down, because short tasks may end right away.
        let running = self.handle.running();
        self.handle_for(caller).down(cause).await;
        Ok(running)
    }

    /// A handle that attributes changes to the caller, for the audit and traces.
    pub(crate) fn handle_for(&self, caller: &Caller) -> Handle {
        let token = caller.token.as_deref().unwrap_or_default();
        self.handle.on_behalf_of(token, &caller.address).within(caller.span)
    }
}

/// Checks that the ids are valid and not too many.
pub(crate) fn checked_ids(ids: Vec<String>, most: usize) -> Result<Vec<String>, Refused> {
    if ids.is_empty() || ids.len() > most {
        return Err(invalid(format!("ids: {} given, 1 to {most} are allowed", ids.len())));
    }
    for id in &ids {
        Selector::parse(id)?;
    }
    Ok(ids)
}

pub(crate) fn page_limit(wanted: u32) -> usize {
    let wanted = if wanted == 0 { LIMIT_DEFAULT } else { wanted };
    wanted.min(LIMIT_MAX) as usize
}

pub(crate) fn submit_response(submitted: Submitted) -> SubmitResponse {
    let Submitted { run, already_existed, warnings } = submitted;
    SubmitResponse { run: run.0, repeated: already_existed, warnings }
}
