//! The calls for alerts, named receivers and the mail server.

use model::job::alerts::AlertTarget;
use model::{Role, SecretRef};
use node_services::Refused;
use node_services::alerts::{Subscriptions, mail};
use proto::api::*;

use super::receivers::Receivers;
use super::rights::authorize_secrets;
use crate::auth::caller::Caller;
use crate::calls::{Service, page_limit};
use crate::reply::refusal::invalid;

impl Service {
    pub(crate) async fn list_alerts(
        &self,
        caller: &Caller,
        request: ListAlertsRequest,
    ) -> Result<ListAlertsResponse, Refused> {
        caller.require_role(Role::Viewer, "list alerts")?;
        let alerts = self
            .handle
            .alerts()
            .list(&caller.observer(), &request.job, page_limit(request.limit))
            .await?;
        Ok(ListAlertsResponse { alerts })
    }

    pub(crate) async fn test_alert(
        &self,
        caller: &Caller,
        request: TestAlertRequest,
    ) -> Result<AlertStatus, Refused> {
        caller.require_role(Role::Submitter, "test an alert")?;
        let because = caller.cause(&request.actor, String::new())?;
        let receiver = request.receiver.ok_or_else(|| invalid("receiver: is missing"))?;
        let target = self.accept_receiver(caller, receiver).await?;
        let owner = caller.owner_acting_as(&because.actor.to_string());
        let is_operator = caller.may_change_all();
        self.handle_for(caller).alerts().test(&target, owner, is_operator, because).await
    }

    pub(crate) async fn get_alert_settings(
        &self,
        caller: &Caller,
    ) -> Result<AlertSettings, Refused> {
        caller.require_role(Role::Viewer, "list receivers")?;
        let view = self.handle.state().view().await?;
        let alerts = view.state.alerts();
        let named = |(name, target): (&String, &AlertTarget)| {
            let shown = if caller.may_change_all() { target.clone() } else { target.public() };
            NamedReceiver {
                name: name.clone(),
                receiver: Some((&shown).into()),
                for_cluster: alerts.for_cluster().contains(name),
                for_jobs: alerts.for_jobs().contains(name),
            }
        };
        let receivers = alerts.receivers().map(named).collect();
        Ok(AlertSettings { receivers, mail_server: alerts.mail_server().cloned() })
    }

    pub(crate) async fn set_receiver(
        &self,
        caller: &Caller,
        request: SetReceiverRequest,
    ) -> Result<AlertSettings, Refused> {
        let SetReceiverRequest { name, receiver, for_cluster, for_jobs, reason, actor } = request;
        caller.require_role(Role::Operator, "set a receiver")?;
        let target = match receiver {
            Some(proto::job::Receiver {
                target: Some(proto::job::receiver::Target::Name(_)),
                ..
            }) => {
                return Err(invalid(
                    "receiver: must be a mail address, a URL or a form such as `slack:URL`, not the name of another receiver",
                ));
            }
            Some(proto::job::Receiver {
                target: Some(proto::job::receiver::Target::Job(_)),
                ..
            }) => {
                return Err(invalid(
                    "receiver: a named receiver cannot start a job; use `on` in a job file, or `run --on-failure job:NAME`",
                ));
            }
            Some(receiver) => Some(self.accept_receiver(caller, receiver).await?),
            None => None,
        };
        let because = caller.cause(&actor, reason)?;
        let subscriptions = Subscriptions { for_cluster, for_jobs };
        self.handle_for(caller)
            .alerts()
            .set_receiver(name, target.as_ref(), subscriptions, because)
            .await?;
        self.get_alert_settings(caller).await
    }

    pub(crate) async fn set_mail_server(
        &self,
        caller: &Caller,
        request: SetMailServerRequest,
    ) -> Result<AlertSettings, Refused> {
        let SetMailServerRequest { mut server, reason, actor, on_each_control_node } = request;
        caller.require_role(Role::Operator, "set the mail server")?;
        for (field, named) in server.as_mut().map(mail::secrets).unwrap_or_default() {
            let view = self.handle.state().view().await?;
            let mut secret = SecretRef::new(&named.name);
            authorize_secrets(caller, &view, vec![(field.to_owned(), &mut secret)])
                .map_err(of_request)?;
            *named = (&secret).into();
        }
        let because = caller.cause(&actor, reason)?;
        self.handle_for(caller)
            .alerts()
            .set_mail_server(server, on_each_control_node, because)
            .await?;
        self.get_alert_settings(caller).await
    }

    /// A receiver of messages that is valid, and that the caller may use.
    async fn accept_receiver(
        &self,
        caller: &Caller,
        receiver: proto::job::Receiver,
    ) -> Result<AlertTarget, Refused> {
        let mut target = AlertTarget::try_from(receiver).map_err(invalid)?;
        if let AlertTarget::Job(id) = &target {
            return Err(invalid(format!(
                "receiver: a job cannot receive a test message; `windlass run {id}` starts it"
            )));
        }
        if let Some(fault) = target.faults("receiver").first() {
            return Err(invalid(fault));
        }
        let view = self.handle.state().view().await?;
        if let Some(problem) =
            (Receivers { caller, view: &view, request: &[] }).problem("", &target)?
        {
            return Err(invalid(problem));
        }
        let secrets = target.secrets().into_iter().map(|secret| ("receiver".to_owned(), secret));
        authorize_secrets(caller, &view, secrets.collect()).map_err(of_request)?;
        Ok(target)
    }
}

/// The same refusal for a request that has no job.
fn of_request(refused: Refused) -> Refused {
    match refused {
        Refused::InvalidJob(faults) if !faults.is_empty() => invalid(&faults[0]),
        other => other,
    }
}
