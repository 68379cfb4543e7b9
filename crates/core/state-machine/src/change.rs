//! Audit records: who changed what, why, and through which token and address.
//!
//! They are created while a command is applied, so every control node records the same ones.

use std::fmt;
use std::str::FromStr;

use proto::job::Because;
use proto::record::RequestSource;

/// The kinds of changes that are audited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// A job was submitted.
    Submit,
    /// Part of a run was repeated.
    Rerun,
    /// A run, or part of one, was cancelled.
    Cancel,
    /// A run was held.
    Hold,
    /// A held run was released.
    Release,
    /// The priority of a run was changed.
    SetPriority,
    /// A task that waited for a person was approved.
    Approve,
    /// Elements were asked to move.
    Move,
    /// Elements were sent a signal.
    Signal,
    /// Elements were stopped so that they run again.
    Requeue,
    /// Ended runs were deleted from history.
    Purge,
    /// A token was created.
    CreateToken,
    /// A token was revoked.
    RevokeToken,
    /// A token has expired.
    ExpireToken,
    /// A node was shut down.
    Down,
    /// A node, or a new supervisor of one, was registered.
    RegisterNode,
    /// A node was declared lost.
    LoseNode,
    /// A join token was created.
    CreateJoinToken,
    /// A node was admitted to the cluster.
    AdmitNode,
    /// The cluster was restored from a snapshot.
    Restore,
    /// The cluster was recovered after it had lost its majority.
    Recover,
    /// A node was drained.
    DrainNode,
    /// A drained node was resumed.
    ResumeNode,
    /// A node was removed.
    RemoveNode,
    /// A live node lost its membership, so that it can be removed later.
    CutOffNode,
    /// A job was registered, or has got a new version.
    ApplyJob,
    /// A registered job was removed.
    RemoveJob,
    /// A schedule was paused.
    PauseSchedule,
    /// A schedule was resumed.
    ResumeSchedule,
    /// A tick of a schedule was requested.
    RunSchedule,
    /// A backfill was requested or canceled.
    Backfill,
    /// A named secret was set.
    SetSecret,
    /// A named secret was removed.
    RemoveSecret,
    /// The size of a lock was set.
    SetLock,
    /// A pool was added, or has got other settings.
    AddPool,
    /// A pool was removed.
    RemovePool,
    /// A pool has requested a machine.
    StartMachine,
    /// A pool has begun to end a machine.
    EndMachine,
    /// A processor was added.
    AddNode,
    /// A command was run inside of a task.
    Exec,
    /// A named receiver of alerts was set.
    SetReceiver,
    /// A named receiver of alerts was removed.
    RemoveReceiver,
    /// The mail server was set.
    SetMailServer,
    /// The mail server was removed.
    RemoveMailServer,
    /// A message was sent to test a receiver.
    TestAlert,
    /// Weights of owners, or settings for all of them, were changed.
    SetShare,
    /// A quota was changed.
    SetQuota,
    /// An element or a gang was stopped for a task of a higher priority.
    Preempt,
}

impl Action {
    /// All actions.
    pub const ALL: [Action; 48] = [
        Action::Submit,
        Action::Rerun,
        Action::Cancel,
        Action::Hold,
        Action::Release,
        Action::SetPriority,
        Action::Approve,
        Action::Move,
        Action::Signal,
        Action::Requeue,
        Action::Purge,
        Action::CreateToken,
        Action::RevokeToken,
        Action::ExpireToken,
        Action::Down,
        Action::RegisterNode,
        Action::LoseNode,
        Action::CreateJoinToken,
        Action::AdmitNode,
        Action::Restore,
        Action::Recover,
        Action::DrainNode,
        Action::ResumeNode,
        Action::RemoveNode,
        Action::CutOffNode,
        Action::ApplyJob,
        Action::RemoveJob,
        Action::PauseSchedule,
        Action::ResumeSchedule,
        Action::RunSchedule,
        Action::Backfill,
        Action::SetSecret,
        Action::RemoveSecret,
        Action::SetLock,
        Action::AddPool,
        Action::RemovePool,
        Action::StartMachine,
        Action::EndMachine,
        Action::AddNode,
        Action::Exec,
        Action::SetReceiver,
        Action::RemoveReceiver,
        Action::SetMailServer,
        Action::RemoveMailServer,
        Action::TestAlert,
        Action::SetShare,
        Action::SetQuota,
        Action::Preempt,
    ];

    /// The name used in the API, the command line and the documentation.
    pub fn name(self) -> &'static str {
        match self {
            Action::Submit => "submit",
            Action::Rerun => "rerun",
            Action::Cancel => "cancel",
            Action::Hold => "hold",
            Action::Release => "release",
            Action::SetPriority => "set-priority",
            Action::Approve => "approve",
            Action::Move => "move",
            Action::Signal => "signal",
            Action::Requeue => "requeue",
            Action::Purge => "purge",
            Action::CreateToken => "create-token",
            Action::RevokeToken => "revoke-token",
            Action::ExpireToken => "expire-token",
            Action::Down => "down",
            Action::RegisterNode => "register-node",
            Action::LoseNode => "lose-node",
            Action::CreateJoinToken => "create-join-token",
            Action::AdmitNode => "admit-node",
            Action::Restore => "restore",
            Action::Recover => "recover",
            Action::DrainNode => "drain-node",
            Action::ResumeNode => "resume-node",
            Action::RemoveNode => "remove-node",
            Action::CutOffNode => "cut-off-node",
            Action::ApplyJob => "apply-job",
            Action::RemoveJob => "remove-job",
            Action::PauseSchedule => "pause-schedule",
            Action::ResumeSchedule => "resume-schedule",
            Action::RunSchedule => "run-schedule",
            Action::Backfill => "backfill",
            Action::SetSecret => "set-secret",
            Action::RemoveSecret => "remove-secret",
            Action::SetLock => "set-lock",
            Action::AddPool => "add-pool",
            Action::RemovePool => "remove-pool",
            Action::StartMachine => "start-machine",
            Action::EndMachine => "end-machine",
            Action::AddNode => "add-node",
            Action::Exec => "exec",
            Action::SetReceiver => "set-receiver",
            Action::RemoveReceiver => "remove-receiver",
            Action::SetMailServer => "set-mail-server",
            Action::RemoveMailServer => "remove-mail-server",
            Action::TestAlert => "test-alert",
            Action::SetShare => "set-share",
            Action::SetQuota => "set-quota",
            Action::Preempt => "preempt",
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for Action {
    type Err = ();

    fn from_str(text: &str) -> Result<Action, ()> {
        Action::ALL.into_iter().find(|action| action.name() == text).ok_or(())
    }
}

/// An audited change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// What was done.
    pub action: Action,
    /// The object that was changed.
    pub on: String,
    /// Who did it: `user:NAME`, `token:NAME`, or the part of the cluster that acted.
    pub actor: String,
    /// The reason they gave.
    pub reason: String,
    /// The id of the token that was used; empty for the data directory's own token, or if there was
    /// none.
    pub token: String,
    /// The address the request came from; empty for the cluster itself.
    pub address: String,
}

impl Change {
    pub(crate) fn new(
        action: Action,
        on: String,
        because: &Because,
        from: Option<&RequestSource>,
    ) -> Change {
        let RequestSource { token, address } = from.cloned().unwrap_or_default();
        let Because { actor, reason } = because.clone();
        Change { action, on, actor, reason, token, address }
    }
}
