//! The calls for webhooks and watches. Those who may pause a job's schedules may pause these.

use model::job::narrowing::Sight;
use model::{JobId, Refused, Role};
use proto::api::{ChangeTriggersRequest, ListTriggersRequest, ListTriggersResponse, TriggerStatus};
use proto::record::control_triggers::Verb;

use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::reply::refusal::invalid;

impl Service {
    pub(crate) async fn list_triggers(
        &self,
        caller: &Caller,
        request: ListTriggersRequest,
    ) -> Result<ListTriggersResponse, Refused> {
        caller.require_role(Role::Viewer, "list triggers")?;
        let mut triggers = match request.job.as_str() {
            "" => self.handle.triggers().list().await?,
            job => vec![self.handle.triggers().get(&job.parse::<JobId>().map_err(invalid)?).await?],
        };
        // Keys are parameters, and an error has output.
        for hidden in
            triggers.iter_mut().filter(|one| self.sight_of_job(caller, &one.job) != Sight::Details)
        {
            hidden.events.clear();
            if let Some(watch) = &mut hidden.watch {
                watch.error.clear();
            }
            if let Some(because) = &mut hidden.paused {
                because.reason.clear();
            }
        }
        Ok(ListTriggersResponse { triggers })
    }

    pub(crate) async fn pause_triggers(
        &self,
        caller: &Caller,
        request: ChangeTriggersRequest,
    ) -> Result<TriggerStatus, Refused> {
        self.change_triggers(caller, request, Verb::Pause).await
    }

    pub(crate) async fn resume_triggers(
        &self,
        caller: &Caller,
        request: ChangeTriggersRequest,
    ) -> Result<TriggerStatus, Refused> {
        self.change_triggers(caller, request, Verb::Resume).await
    }

    pub(crate) async fn forget_keys(
        &self,
        caller: &Caller,
        request: ChangeTriggersRequest,
    ) -> Result<TriggerStatus, Refused> {
        self.change_triggers(caller, request, Verb::Forget).await
    }

    pub(crate) async fn change_triggers(
        &self,
        caller: &Caller,
        request: ChangeTriggersRequest,
        verb: Verb,
    ) -> Result<TriggerStatus, Refused> {
        let ChangeTriggersRequest { job, reason, actor } = request;
        let id: JobId = job.parse().map_err(invalid)?;
        let found = self.own_job(caller, &id, "change the triggers of").await?;
        if verb != Verb::Pause && !caller.may_change_all() {
            caller.require_rights_of(&found.definition.job, &format!("the job `{id}`"))?;
        }
        self.handle_for(caller)
            .triggers()
            .control(&found, verb, caller.cause(&actor, reason)?)
            .await
    }
}
