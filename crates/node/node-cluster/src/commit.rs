//! Commits commands through the leader, on this node or another one, and returns the state machine's
//! answer.
//!
//! All callers get the same errors this way. A command that was certainly not executed is retried
//! for as long as an election takes. One that may have been executed is retried only if it is
//! idempotent.

use std::sync::Arc;
use std::time::Duration;

use model::job::limits::{NAME_BYTES_MAX, REASON_BYTES_MAX};
use model::{Cause, Missing, Refused};
use node_base::traces;
use proto::peer::{request, response};
use proto::record::command::Kind;
use proto::record::{self, Command};
use query::View;
use reactor::control::Unavailable;
use state_machine::{Answer, Refusal};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use super::required_level;
use crate::control_input::Input;
use crate::leader::{AskError, LEADER_TIMEOUT, LeaderClient, LeaderLocation};
use crate::wire;

/// When to retry if too many requests are pending: they complete within moments.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// When to retry if old idempotency keys have to expire first.
const RETRY_AFTER_KEYS_FULL: Duration = Duration::from_secs(3600);
/// The pause between two attempts to commit.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// The outcome of one attempt to commit.
enum TryOutcome {
    Done(Result<Answer, Refused>),
    /// The command was not executed. The leader may have said why.
    NotDone(Option<String>),
    /// The command may have been executed.
    Unknown,
}

/// Changes the replicated state.
#[derive(Clone)]
pub struct Committer {
    leader: LeaderClient,
    requests: mpsc::Sender<Input>,
    views: watch::Receiver<Arc<View>>,
    source: Option<record::RequestSource>,
}

impl Committer {
    pub fn new(
        leader: LeaderClient,
        requests: mpsc::Sender<Input>,
        views: watch::Receiver<Arc<View>>,
    ) -> Committer {
        Committer { leader, requests, views, source: None }
    }

    /// A committer for the changes of a client.
    pub fn on_behalf_of(&self, source: record::RequestSource) -> Committer {
        Committer { source: Some(source), ..self.clone() }
    }

    /// The client on whose behalf changes are made, for the audit.
    pub fn source(&self) -> Option<record::RequestSource> {
        self.source.clone()
    }

    /// Commits an audit entry, with the filter of runs to purge, if any.
    pub async fn audit(
        &self,
        action: &str,
        on: String,
        because: Cause,
        purge: Option<record::RunFilter>,
    ) -> Result<(), Refused> {
        let audit = record::AuditEntry {
            action: action.to_owned(),
            on,
            because: Some(because.into()),
            from: self.source(),
            purge,
        };
        match self.commit(Kind::AuditEntry(audit)).await? {
            Answer::Noted => Ok(()),
            other => Err(unexpected(other)),
        }
    }

    pub async fn commit(&self, command: Kind) -> Result<Answer, Refused> {
        self.commit_traced(command, None).await
    }

    /// Commits a command that has nothing to answer.
    pub async fn commit_done(&self, command: Kind) -> Result<(), Refused> {
        match self.commit(command).await? {
            Answer::Done => Ok(()),
            other => Err(unexpected(other)),
        }
    }

    /// Commits a command. A submit carries the data for its trace.
    pub async fn commit_traced(
        &self,
        command: Kind,
        submit: Option<Box<traces::Submitted>>,
    ) -> Result<Answer, Refused> {
        required_level::require(&self.leader, &self.views, state_machine::level_of(&command))
            .await?;
        let mut maybe_done = false;
        match self.try_until_timeout(command, submit, &mut maybe_done).await {
            // The last attempt was refused, but an earlier one may have been executed.
            Err(Refused::Unavailable(_) | Refused::Overloaded { .. }) if maybe_done => {
                Err(Refused::OutcomeUnknown)
            }
            answer => answer,
        }
    }

    /// Sets `maybe_done` if an attempt may have been executed.
    async fn try_until_timeout(
        &self,
        command: Kind,
        mut submit: Option<Box<traces::Submitted>>,
        maybe_done: &mut bool,
    ) -> Result<Answer, Refused> {
        let until = Instant::now() + LEADER_TIMEOUT;
        loop {
            let outcome = match self.leader.wait().await? {
                LeaderLocation::Local => {
                    self.commit_locally(command.clone(), submit.take()).await?
                }
                LeaderLocation::Remote(leader) => {
                    let command = Command { kind: Some(command.clone()) };
                    let response =
                        self.leader.request(leader, request::Kind::Command(command)).await;
                    from_leader(response)
                }
            };
            *maybe_done |= matches!(outcome, TryOutcome::Unknown);

            let timed_out = Instant::now() >= until;
            match outcome {
                TryOutcome::Done(answer) => return answer,
                TryOutcome::NotDone(why) if timed_out => return Err(self.not_done(why)),
                TryOutcome::Unknown if timed_out || !is_idempotent(&command) => {
                    return Err(Refused::OutcomeUnknown);
                }
                TryOutcome::NotDone(_) | TryOutcome::Unknown => {
                    tokio::time::sleep(RETRY_INTERVAL).await
                }
            }
        }
    }

    /// Commits a command for another node that takes this one for the leader.
    pub(crate) async fn commit_for_peer(&self, command: Kind) -> Result<Answer, Refused> {
        match self.commit_locally(command, None).await? {
            TryOutcome::Done(answer) => answer,
            TryOutcome::NotDone(why) => Err(self.not_done(why)),
            TryOutcome::Unknown => Err(Refused::OutcomeUnknown),
        }
    }

    /// The refusal for a command that was not executed. With an external store it has the leader's
    /// reason, because only the leader knows of some outages.
    fn not_done(&self, why: Option<String>) -> Refused {
        match why {
            Some(why) if self.leader.store.is_some() => Refused::unavailable(why),
            _ => self.leader.no_leader(),
        }
    }

    async fn commit_locally(
        &self,
        command: Kind,
        submit: Option<Box<traces::Submitted>>,
    ) -> Result<TryOutcome, Refused> {
        // The command would wait for the store, and end with an unknown outcome.
        if let Some(outage) = self.leader.outage() {
            return Ok(TryOutcome::NotDone(Some(outage)));
        }
        let (reply, answer) = oneshot::channel();
        let request = Input::Request { command, reply, submit };
        let gone = || Refused::unavailable("the node stops");
        self.requests.send(request).await.map_err(|_| gone())?;
        Ok(match answer.await.map_err(|_| Refused::OutcomeUnknown)? {
            Ok(Answer::Refused(refusal)) => TryOutcome::Done(Err(refused(refusal))),
            Ok(answer) => TryOutcome::Done(Ok(answer)),
            Err(Unavailable::NotLeader) => TryOutcome::NotDone(None),
            Err(Unavailable::Overloaded) => {
                TryOutcome::Done(Err(overloaded("too many requests are waiting")))
            }
            Err(Unavailable::OutcomeUnknown) => TryOutcome::Unknown,
        })
    }
}

/// The error for an answer that does not belong to the command.
pub fn unexpected(answer: Answer) -> Refused {
    Refused::failed(format!("the command had an unexpected answer: {answer:?}"))
}

/// Refuses a cause that is too long to be committed.
pub fn check_lengths(because: &Cause) -> Result<(), Refused> {
    let actor = because.actor.to_string();
    let texts = [("reason", &because.reason, REASON_BYTES_MAX), ("actor", &actor, NAME_BYTES_MAX)];
    if let Some((name, _, most)) = texts.iter().find(|(_, text, most)| text.len() > *most) {
        return Err(Refused::invalid(format!("{name}: must be at most {most} bytes")));
    }
    Ok(())
}

fn from_leader(response: Result<response::Kind, AskError>) -> TryOutcome {
    match response {
        Ok(response::Kind::Committed(committed)) => match wire::answer(committed) {
            Some(answer) => TryOutcome::Done(Ok(answer)),
            None => TryOutcome::Done(Err(Refused::failed(
                "the leader's answer cannot be read; it may be of a newer version",
            ))),
        },
        Err(AskError::Refused(Refused::OutcomeUnknown)) | Err(AskError::Unknown) => {
            TryOutcome::Unknown
        }
        // That node does not lead, or not yet.
        Err(AskError::NotDone) => TryOutcome::NotDone(None),
        Err(AskError::Refused(Refused::Unavailable(why))) => TryOutcome::NotDone(Some(why.into())),
        Err(AskError::Refused(refused)) => TryOutcome::Done(Err(refused)),
        Ok(_) => TryOutcome::Unknown,
    }
}

/// Whether executing the command twice has the same effect as once.
fn is_idempotent(command: &Kind) -> bool {
    match command {
        Kind::SubmitJob(submit) => !submit.idempotency_key.is_empty(),
        Kind::SetMember(_) | Kind::AdmitNode(_) | Kind::Cancel(_) => true,
        Kind::PlanDrain(_) | Kind::DrainGpu(_) => true,
        Kind::DrainNode(_) | Kind::ResumeNode(_) | Kind::AddProcessor(_) => true,
        Kind::ChangeTriggers(_) | Kind::SetMemberKey(_) => true,
        Kind::Approve(_) | Kind::StageTasks(_) | Kind::ChangeAccess(_) => true,
        Kind::SetOutlastMax(_) | Kind::ConfirmOff(_) => true,
        Kind::ShiftTime(_) | Kind::ReopenTicks(_) | Kind::RecallTicks(_) => true,
        Kind::SetPool(_) | Kind::SetShares(_) | Kind::SetQuota(_) | Kind::KeepRun(_) => true,
        Kind::HoldRun(_) | Kind::ReleaseRun(_) | Kind::SetPriority(_) | Kind::SetTimeout(_) => true,
        Kind::UpdateRun(update) => update.after.is_none(),
        Kind::ApplyJobs(apply) => apply.jobs.iter().all(|job| job.if_version.is_none()),
        Kind::PauseSchedule(_) | Kind::EndWebhook(_) | Kind::SetSecret(_) | Kind::SetLock(_) => {
            true
        }
        _ => false,
    }
}

fn refused(refusal: Refusal) -> Refused {
    match refusal {
        Refusal::KeyUsed { run } => Refused::KeyUsed { run },
        Refusal::KeysFull => {
            Refused::Overloaded { why: refusal.to_string(), retry_after: RETRY_AFTER_KEYS_FULL }
        }
        Refusal::ElementsHaveEnded { .. } => {
            Refused::Overloaded { why: refusal.to_string(), retry_after: RETRY_AFTER }
        }
        Refusal::UnknownRun { .. } | Refusal::UnknownTask { .. } => {
            Refused::not_found(Missing::Run, refusal.to_string())
        }
        Refusal::UnknownToken { .. } => Refused::not_found(Missing::Token, refusal.to_string()),
        Refusal::UnknownJob { .. } => Refused::not_found(Missing::Job, refusal.to_string()),
        Refusal::UnknownSchedule { .. } => {
            Refused::not_found(Missing::Schedule, refusal.to_string())
        }
        Refusal::UnknownSecret { .. } => Refused::not_found(Missing::Secret, refusal.to_string()),
        Refusal::UnknownPool { .. } => Refused::not_found(Missing::Pool, refusal.to_string()),
        Refusal::OtherOwner { .. }
        | Refusal::OwnerIsPerson { .. }
        | Refusal::Pool { .. }
        | Refusal::Quota(_)
        | Refusal::NotNow(_)
        | Refusal::OtherVersion { .. }
        | Refusal::AuthorRevoked { .. }
        | Refusal::OtherBackfill { .. }
        | Refusal::NotAwaitingApproval { .. }
        | Refusal::NodeNameTaken
        | Refusal::ParentEnded
        | Refusal::WaitsForParent
        | Refusal::Full { .. } => Refused::conflict(refusal.to_string()),
        Refusal::TokenThere { .. } | Refusal::TokensFull => Refused::invalid(refusal.to_string()),
        Refusal::UnknownNode { node } => Refused::no_such(Missing::Node, node),
        Refusal::NotRemovable { .. } => Refused::conflict(refusal.to_string()),
        Refusal::JoinTokensFull
        | Refusal::UnknownJoinToken
        | Refusal::JoinTokenRoles { .. }
        | Refusal::JoinTokenUsedUp { .. }
        | Refusal::MemberThere { .. }
        | Refusal::MemberKeyUnknown { .. }
        | Refusal::MembersFull { .. }
        | Refusal::NodeRevoked { .. } => Refused::invalid(refusal.to_string()),
        other => Refused::failed(other.to_string()),
    }
}

fn overloaded(why: &str) -> Refused {
    Refused::Overloaded { why: why.to_owned(), retry_after: RETRY_AFTER }
}
