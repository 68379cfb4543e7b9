//! What has become of alerts, and the receivers and the mail server that the whole cluster uses.

pub mod mail;

use std::time::Duration;

use model::job::alerts::{AlertState, AlertTarget, is_in_domains};
use model::job::is_simple_name;
use model::{Cause, Hinted, Missing, Observer, Refused};
use node_base::random::random_bytes;
use node_cluster::commit::Committer;
use node_cluster::read::StateReader;
use proto::api::AlertStatus;
use proto::job::MailServer;
use proto::record::{self, EndedAlert, Webhook, command::Kind};
use state_machine::{State, receiver_of};
use system::blocking::in_place;

/// Longer than one try can take.
const TEST_TIMEOUT: Duration = Duration::from_secs(45);
/// How many receivers and jobs a refusal names.
const NAMED_MAX: usize = 10;

/// The alerts that a named receiver gets without being named by a job. `None` changes nothing, so that a new
/// address does not end them.
#[derive(Clone, Copy, Debug)]
pub struct Subscriptions {
    /// Those about the cluster.
    pub for_cluster: Option<bool>,
    /// Those that registered jobs send to nobody else.
    pub for_jobs: Option<bool>,
}

/// Lists and tests alerts, and changes their settings.
#[derive(Clone, Copy)]
pub struct Alerts<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
}

impl Alerts<'_> {
    /// The latest alerts, or those of the job with this name. An observer gets none that it may not read.
    pub async fn list(
        &self,
        observer: &Observer,
        job: &str,
        limit: usize,
    ) -> Result<Vec<AlertStatus>, Refused> {
        let view = self.state.view().await?;
        let is_wanted = |alert: &Webhook| {
            (job.is_empty() || alert.job == job)
                && (!observer.narrowing.hides_any() || alert.owner == observer.owner)
        };
        let waiting = view.state.webhooks().after(0).filter(|alert| is_wanted(alert));
        let waiting = waiting.map(|alert| status(alert, receiver_of(alert).to_string(), 0));
        let ended =
            view.state.alerts().ended().filter(|it| it.alert.as_ref().is_some_and(is_wanted));
        let mut all = in_place(|| Vec::from_iter(ended.filter_map(ended_status).chain(waiting)));
        all.sort_by_key(|alert| alert.raised_ms);
        Ok(all.into_iter().rev().take(limit).collect())
    }

    /// Lets the leader send one message, and waits for the outcome.
    pub async fn test(
        &self,
        target: &AlertTarget,
        owner: String,
        is_operator: bool,
        because: Cause,
    ) -> Result<AlertStatus, Refused> {
        if self.state.applied_view().state.is_rehearsal() {
            return Err(Refused::conflict("the rehearsal of a restore sends no alerts"));
        }
        let test = u64::from_le_bytes(random_bytes()?) | 1;
        let command = record::TestAlert {
            test,
            receiver: Some(target.into()),
            owner,
            is_operator,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        self.committer.commit_done(Kind::TestAlert(Box::new(command))).await?;

        let mut views = self.state.views();
        let mut found = None;
        let is_test =
            |ended: &&EndedAlert| ended.alert.as_ref().is_some_and(|alert| alert.test == test);
        let has_ended = views.wait_for(|view| {
            found = view.state.alerts().ended().rfind(is_test).and_then(ended_status);
            found.is_some()
        });
        drop(tokio::time::timeout(TEST_TIMEOUT, has_ended).await);

        let late = Hinted::new(
            "the leader has not sent it yet",
            "`windlass alert ls` shows its delivery status",
        );
        found.ok_or_else(|| Refused::failed(late))
    }

    /// Sets a named receiver, or removes one that no registered job and no unfinished run names.
    pub async fn set_receiver(
        &self,
        name: String,
        target: Option<&AlertTarget>,
        subscriptions: Subscriptions,
        because: Cause,
    ) -> Result<(), Refused> {
        if !is_simple_name(&name) {
            let why = "the name of a receiver has at most 200 letters, digits, `.`, `_` and `-`, and a letter first";
            return Err(Refused::invalid(why));
        }
        let view = self.state.view().await?;
        if target.is_none() {
            in_place(|| check_removal(&view.state, &name))?;
        }

        let alerts = view.state.alerts();
        let for_cluster = subscriptions.for_cluster.unwrap_or(alerts.for_cluster().contains(&name));
        let for_jobs = subscriptions.for_jobs.unwrap_or(alerts.for_jobs().contains(&name));
        let set = record::SetReceiver {
            name,
            receiver: target.map(Into::into),
            for_cluster,
            for_jobs,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        self.committer.commit_done(Kind::SetReceiver(Box::new(set))).await
    }

    /// Sets or removes the mail server.
    pub async fn set_mail_server(
        &self,
        server: Option<MailServer>,
        is_on_each_control_node: bool,
        because: Cause,
    ) -> Result<(), Refused> {
        let server = server.map(mail::completed).transpose().map_err(|faults| {
            Refused::invalid(Vec::from_iter(faults.iter().map(ToString::to_string)).join("; "))
        })?;
        if let Some(server) = &server {
            let view = self.state.view().await?;
            if !is_on_each_control_node && mail::depends_on_leader(&view.state, server) {
                return Err(Refused::Conflict(Hinted::new(
                    format!(
                        "mail is sent by whichever control node leads, and `{}` is another machine for each",
                        server.host
                    ),
                    "name a server that all of them reach; if each has its own, give `--on-each-control-node`",
                )));
            }
            in_place(|| check_domains(&view.state, server))?;
        }
        let set = record::SetMailServer {
            server,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        self.committer.commit_done(Kind::SetMailServer(Box::new(set))).await
    }
}

fn check_removal(state: &State, name: &str) -> Result<(), Refused> {
    state.alerts().receiver(name).ok_or_else(|| Refused::no_such(Missing::Receiver, name))?;
    let target = AlertTarget::Receiver(name.to_owned());
    let names_it = |job: &state_machine::RegisteredJob| {
        job.current().definition().alerts().any(|(_, alert)| alert.target == target)
    };
    if let Some((id, _)) = state.jobs().iter().find(|(_, job)| names_it(job)) {
        return Err(Refused::Conflict(Hinted::new(
            format!("the job `{id}` names the receiver `{name}`"),
            "change or remove that job first",
        )));
    }

    let mut runs = state.runs().iter();
    match runs.find(|(_, run)| run.spec.alerts.iter().any(|alert| alert.target == target)) {
        Some((run, _)) => Err(Refused::Conflict(Hinted::new(
            format!("run {run} names the receiver `{name}`, and has not ended"),
            format!(
                "wait for that run or cancel it first; `windlass alert set {name} RECEIVER` sends its alerts elsewhere"
            ),
        ))),
        None => Ok(()),
    }
}

/// Refuses a server whose domains would cut off a receiver or a registered job.
fn check_domains(state: &State, server: &MailServer) -> Result<(), Refused> {
    let before = state.alerts().mail_server();
    let cut_off = |target: &AlertTarget| match target {
        AlertTarget::Mail { address, .. }
            if !is_in_domains(address, &server.domains)
                && before.is_none_or(|before| is_in_domains(address, &before.domains)) =>
        {
            Some(address.clone())
        }
        _ => None,
    };

    let mut users = Vec::new();
    for (name, target) in state.alerts().receivers() {
        users.extend(cut_off(target).map(|address| format!("the receiver `{name}` ({address})")));
    }
    for (id, job) in state.jobs().iter() {
        let definition = job.current().definition();
        let address = definition.alerts().find_map(|(_, alert)| cut_off(&alert.target));
        users.extend(address.map(|address| format!("the job `{id}` ({address})")));
    }
    if users.is_empty() {
        return Ok(());
    }

    if users.len() > NAMED_MAX {
        let more = users.len() - NAMED_MAX;
        users.truncate(NAMED_MAX);
        users.push(format!("and {more} more"));
    }
    Err(Refused::Conflict(Hinted::new(
        format!("these domains would end the mail of {}", users.join(", ")),
        "each call replaces all domains, so name the earlier ones too; or first change or remove those addresses",
    )))
}

/// What uses this named secret, among the settings of alerts.
pub(crate) fn user_of_secret(state: &State, name: &str) -> Option<String> {
    let mut server = state.alerts().mail_server().cloned().unwrap_or_default();
    if mail::secrets(&mut server).iter().any(|(_, secret)| secret.name == name) {
        return Some("the mail server".to_owned());
    }
    let uses =
        |target: &AlertTarget| target.clone().secrets().iter().any(|secret| secret.name == name);
    let (receiver, _) = state.alerts().receivers().find(|(_, target)| uses(target))?;
    Some(format!("the receiver `{receiver}`"))
}

fn ended_status(ended: &EndedAlert) -> Option<AlertStatus> {
    Some(status(ended.alert.as_ref()?, ended.receiver.clone(), ended.ended_ms))
}

fn status(alert: &Webhook, receiver: String, ended_ms: u64) -> AlertStatus {
    let Webhook { kind, job, schedule, run, summary, error, raised_ms, .. } = alert.clone();
    let state = match (ended_ms, error.is_empty()) {
        (0, _) => AlertState::Waiting,
        (_, true) => AlertState::Sent,
        (_, false) => AlertState::Refused,
    };
    let state = state.to_string();
    AlertStatus { kind, job, schedule, run, summary, receiver, state, error, raised_ms, ended_ms }
}

#[cfg(test)]
mod tests {
    use model::job::alerts::{Alert, AlertKind};
    use model::{JobSpec, TaskSpec};
    use proto::record::{Batch, Command, Header};

    use super::*;

    fn apply(state: &mut State, kind: Kind) {
        let incarnation = u32::from(state.cluster().is_some());
        let header = Header { level: model::level::HIGHEST, incarnation, ..Default::default() };
        let batch = Batch { header: Some(header), commands: vec![Command { kind: Some(kind) }] };
        _ = state.apply(state.applied() + 1, (0, 0), &batch);
    }

    #[test]
    fn a_receiver_stays_until_the_runs_that_name_it_have_ended() {
        let mut state = State::default();
        let create = record::CreateCluster { cluster_id: vec![7; 16], incarnation: 1 };
        apply(&mut state, Kind::CreateCluster(create));
        for name in ["named", "unused"] {
            let receiver = Some((&AlertTarget::mail("ops@example.org")).into());
            let set = record::SetReceiver { name: name.into(), receiver, ..Default::default() };
            apply(&mut state, Kind::SetReceiver(Box::new(set)));
        }

        let job = proto::encode_job(&JobSpec {
            owner: "ann".into(),
            tasks: vec![TaskSpec::new(vec!["true".into()])],
            alerts: vec![Alert::new(AlertKind::Failed, AlertTarget::Receiver("named".into()))],
            ..JobSpec::default()
        });
        apply(&mut state, Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
        assert!(matches!(check_removal(&state, "named"), Err(Refused::Conflict(_))));
        assert!(check_removal(&state, "unused").is_ok());

        apply(&mut state, Kind::Cancel(record::Cancel { run: 1, ..Default::default() }));
        assert!(check_removal(&state, "named").is_ok());
    }
}
