//! The one check for a request that has found its run, and the one filter for lists.
//!
//! A caller who is not narrowed passes both without a lookup, except that of a name or `last`.

use model::{Hinted, Purpose, Role, Selector, Sight};
use node_services::Refused;
use node_services::query::{self, Outline};
use proto::api::{RunEnd, RunOwner, RunSummary};

use crate::auth::caller::Caller;
use crate::calls::Service;

impl Service {
    /// How much the caller sees of the run that `id` refers to, and the id to look at it with.
    pub(crate) async fn locate(
        &self,
        caller: &Caller,
        id: &str,
    ) -> Result<(Sight, String), Refused> {
        self.locate_for(caller, id, Purpose::Look).await
    }

    /// The same for any purpose. The id has the number of the run, so it goes on referring to it.
    pub(crate) async fn locate_for(
        &self,
        caller: &Caller,
        id: &str,
        purpose: Purpose,
    ) -> Result<(Sight, String), Refused> {
        let observer = caller.observer();
        let id = self.handle.runs().locate(&observer, &caller.namespace, id, purpose).await?;
        if !caller.narrowing.hides_any() {
            return Ok((Sight::Details, id));
        }

        // Whether a part of the run exists must not show before the run may be seen.
        let whole = Selector { task: None, indices: None, attempt: None, ..Selector::parse(&id)? };
        let job = self.handle.runs().job_spec(&whole.to_string()).await?;
        match query::sight_of(&observer, &job) {
            Sight::Nothing => Err(caller.only_its_jobs()),
            sight => Ok((sight, id)),
        }
    }

    /// The id to go on with, if the caller may read the output and the files of its run.
    pub(crate) async fn locate_output(&self, caller: &Caller, id: &str) -> Result<String, Refused> {
        caller.require_role(Role::Viewer, "read output and artifacts")?;
        match self.locate(caller, id).await? {
            (Sight::Use | Sight::Details, id) => Ok(id),
            _ => Err(Refused::Forbidden(Hinted::new(
                format!(
                    "the run is another owner's, and {} sees only the details of its own",
                    caller.who()
                ),
                "ask an admin for `--details all`",
            ))),
        }
    }

    /// The id to go on with, if the caller may change its run.
    pub(crate) async fn locate_own(
        &self,
        caller: &Caller,
        id: &str,
        purpose: Purpose,
        what: &str,
    ) -> Result<String, Refused> {
        let (_, id) = self.locate_for(caller, id, purpose).await?;
        if caller.may_change_all() {
            return Ok(id);
        }
        let job = self.handle.runs().job_spec(&id).await?;
        caller.require_run_of(&job, what).map(|()| id)
    }

    /// The id to go on with, if the caller may cancel its run. A task may cancel only the children of its own.
    pub(super) async fn locate_to_cancel(
        &self,
        caller: &Caller,
        id: &str,
    ) -> Result<String, Refused> {
        let (_, found) = self.locate_for(caller, id, Purpose::Control).await?;
        if caller.may_change_all() {
            return Ok(found);
        }
        let job = self.handle.runs().job_spec(&found).await?;
        if caller.owner != job.owner && self.waits_for(caller, &found).await {
            return Ok(found);
        }
        if !caller.narrowing.has_job(&job.namespace, &job.name) {
            caller.require_submitter_or_task("cancel a run")?;
        }
        caller.require_owner(&job.owner, "cancel another user's run")?;
        let run_of = |task: model::Parent| task.attempt.element.run;
        match caller.parent().map(run_of) {
            Some(own) if job.graph.parent.map(run_of) != Some(own) => Err(Refused::forbidden(
                format!("`{id}` is not a child of run {own}, so its tasks cannot cancel it"),
            )),
            _ => Ok(found),
        }
    }

    /// The run that this located id refers to, unless it is the caller's own.
    pub(crate) async fn other_owners(
        &self,
        caller: &Caller,
        id: &str,
    ) -> Result<Vec<RunOwner>, Refused> {
        Ok(Vec::from_iter(self.handle.runs().other_owner(&caller.observer(), id).await?))
    }
}

impl Caller {
    /// The runs of a list that it sees, as it sees them.
    pub(crate) fn listed(&self, runs: Vec<RunSummary>) -> Vec<RunSummary> {
        let observer = self.observer();
        runs.into_iter().filter_map(|run| query::listed_run(&observer, run)).collect()
    }

    /// How much it sees of the elements of this owner in a list of several runs.
    pub(crate) fn sight_of_owner(&self, owner: &str) -> Sight {
        if self.narrowing.hides_any() && self.owner != owner {
            Sight::Outline
        } else {
            Sight::Details
        }
    }

    /// The end of a run as it sees it.
    pub(crate) fn seen_end(&self, end: RunEnd) -> RunEnd {
        let of = |run: &RunSummary| self.observer().of_run(&run.owner, &run.namespace, &run.name);
        let sight = end.run.as_ref().map_or(Sight::Outline, of);
        end.seen(sight)
    }
}
