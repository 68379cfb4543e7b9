//! The call that approves a task, and who may make it.

use model::{Approvers, Cause, Hinted, Purpose, Role};
use node_services::Refused;
use node_services::access::is_named_by;
use node_services::run_control::FoundApproval;
use proto::api::{ApproveRequest, ApproveResponse, ApprovedTask};

use super::many::{Changed, Ids, Located, Right};
use crate::auth::caller::Caller;
use crate::calls::Service;

impl Service {
    pub(crate) async fn approve(
        &self,
        caller: &Caller,
        request: ApproveRequest,
    ) -> Result<ApproveResponse, Refused> {
        let ApproveRequest { id, ids, reason, actor } = request;
        let caller = &caller.acting_as(&actor);
        caller.require_role(Role::Submitter, "approve a task")?;
        let cause = &caller.cause(&actor, reason)?;
        let is_list = !ids.is_empty();
        // Approvers are meant to act on the runs of others, so a name may select one for them.
        let selection = self.select(caller, Ids::one_or_list(id, ids)?, Right::See).await?;

        let service = &self.stale();
        let control = selection.run_control();
        let approve = |located| async move {
            let found = service.find_to_approve(caller, cause, located).await?;
            let run = found.run.0;
            Ok(ApprovedTask { run, task: control.approve(found, cause.clone()).await? })
        };
        let Changed { done, refused, other_owners } = selection.change_each(approve).await?;

        let ApprovedTask { run, task } = done.first().cloned().unwrap_or_default();
        let tasks = if is_list { done } else { Vec::new() };
        Ok(ApproveResponse { run, task, tasks, other_owners, refused })
    }

    /// The task that an id refers to, if the caller may approve it.
    async fn find_to_approve(
        &self,
        caller: &Caller,
        cause: &Cause,
        located: Located,
    ) -> Result<FoundApproval, Refused> {
        let Located { given, id } = located;
        let found = self.handle.run_control().find_approval(&id).await;

        // Permission is checked before a failed search is reported.
        if let Ok(found) = &found
            && let Some(who) = approvers(found)
        {
            if !caller.is_approver(
                &cause.actor.to_string(),
                who,
                &found.job.owner,
                &found.job.actor,
            ) {
                let hint = "ask somebody else who has permission to approve; `windlass whoami` shows your owner and your groups";
                return Err(Refused::Forbidden(Hinted::new(
                    format!("the task needs an approval by {who}"),
                    hint,
                )));
            }
        } else {
            let own = self
                .locate_own(caller, &given, Purpose::Change, "approve a task of another user's run")
                .await?;
            if own != id {
                return Err(Refused::Conflict(Hinted::new(
                    format!("`{given}` has just come to mean another run"),
                    "give the number of the run",
                )));
            }
        }

        found
    }

    /// Whether `id` is a task that waits for an approval which names the caller, who may then turn it down too.
    pub(crate) async fn waits_for(&self, caller: &Caller, id: &str) -> bool {
        let Ok(found) = self.handle.run_control().find_approval(id).await else { return false };
        let Ok(me) = caller.resolve_actor("") else { return false };
        found.waits_as_named
            && approvers(&found)
                .is_some_and(|who| caller.is_approver(&me, who, &found.job.owner, &found.job.actor))
    }
}

fn approvers(found: &FoundApproval) -> Option<&Approvers> {
    found.job.tasks[found.task as usize].graph.approvers.as_deref()
}

impl Caller {
    /// Whether the caller, acting as `me`, may give this approval in a run with this owner and
    /// actor. If the approvers are named, even an admin must be among them.
    pub(crate) fn is_approver(
        &self,
        me: &str,
        who: &Approvers,
        run_owner: &str,
        run_actor: &str,
    ) -> bool {
        let my_owner = self.owner_acting_as(me);
        let names_me = |name: &String| {
            if *name == my_owner {
                return true;
            }
            let Some(person) = &self.person else { return false };
            name == me || name.replacen("oidc-user:", "oidc:", 1) == me || is_named_by(person, name)
        };

        let is_named =
            if who.by.is_empty() { self.may_change_all() } else { who.by.iter().any(names_me) };
        let is_excluded = who.excludes_owner && (my_owner == run_owner || me == run_actor);
        self.role >= Role::Submitter && !self.narrowing.is_only_jobs && is_named && !is_excluded
    }
}
