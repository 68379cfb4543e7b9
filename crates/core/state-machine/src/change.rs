//! Audit records: who changed what, why, and through which token and address.
//!
//! They are created while a command is applied, so every control node records the same ones.

use proto::job::Because;
use proto::record::RequestSource;

model::named_enum! {
    /// The kinds of changes that are audited.
    Action {
        /// A job was submitted.
        Submit = "submit",
        /// Part of a run was repeated.
        Rerun = "rerun",
        /// A run, or part of one, was cancelled.
        Cancel = "cancel",
        /// A run was held.
        Hold = "hold",
        /// A held run was released.
        Release = "release",
        /// The priority of a run was changed.
        SetPriority = "set-priority",
        /// The timeout of a run was changed.
        SetTimeout = "set-timeout",
        /// The number of elements that an array runs at once was changed.
        SetArrayLimit = "set-array-limit",
        /// The runs that a run waits for were changed.
        SetAfter = "set-after",
        /// A task that waited for a person was approved.
        Approve = "approve",
        /// Elements were asked to move.
        Move = "move",
        /// Elements were sent a signal.
        Signal = "signal",
        /// Elements were stopped so that they run again.
        Requeue = "requeue",
        /// Ended runs were deleted from history.
        Purge = "purge",
        /// A run is kept for good.
        Keep = "keep",
        /// A run is no longer kept for good.
        UndoKeep = "undo-keep",
        /// A token was created.
        CreateToken = "create-token",
        /// A token has got a new text.
        RotateToken = "rotate-token",
        /// A token was revoked.
        RevokeToken = "revoke-token",
        /// A token has expired.
        ExpireToken = "expire-token",
        /// A rule that admits people was set.
        Allow = "allow",
        /// A rule that keeps people out was set.
        Deny = "deny",
        /// The rules of a subject were removed.
        RemoveRule = "remove-rule",
        /// The provider for single sign-on was set.
        SetProvider = "set-provider",
        /// That provider was removed.
        RemoveProvider = "remove-provider",
        /// Somebody has logged in by single sign-on.
        LogIn = "log-in",
        /// Such a login has ended.
        LogOut = "log-out",
        /// A node was shut down.
        Down = "down",
        /// A node, or a new supervisor of one, was registered.
        RegisterNode = "register-node",
        /// A node was declared lost.
        LoseNode = "lose-node",
        /// An operator has confirmed that machines are off.
        ConfirmOff = "confirm-off",
        /// The longest outage that attempts outlast was set.
        SetOutlast = "set-outlast",
        /// A join token was created.
        CreateJoinToken = "create-join-token",
        /// A node was admitted to the cluster.
        AdmitNode = "admit-node",
        /// The cluster was restored from a snapshot.
        Restore = "restore",
        /// The cluster was recovered after it had lost its majority.
        Recover = "recover",
        /// The cluster's time was set to the leader's clock.
        ResetTime = "reset-time",
        /// A node was drained.
        DrainNode = "drain-node",
        /// A drained node was resumed, or its planned drain was canceled.
        ResumeNode = "resume-node",
        /// A drain of a node was planned.
        PlanDrain = "plan-drain",
        /// A GPU was drained.
        DrainGpu = "drain-gpu",
        /// A drained GPU was resumed.
        ResumeGpu = "resume-gpu",
        /// A node was removed.
        RemoveNode = "remove-node",
        /// A live node lost its membership, so that it can be removed later.
        CutOffNode = "cut-off-node",
        /// A job was registered, or has got a new version.
        ApplyJob = "apply-job",
        /// A registered job was removed.
        RemoveJob = "remove-job",
        /// A schedule was paused.
        PauseSchedule = "pause-schedule",
        /// A schedule was resumed.
        ResumeSchedule = "resume-schedule",
        /// A tick of a schedule was requested.
        RunSchedule = "run-schedule",
        /// A backfill was requested or canceled.
        Backfill = "backfill",
        /// Ticks were marked as done.
        MarkTicks = "mark-ticks",
        /// A named secret was set.
        SetSecret = "set-secret",
        /// A named secret was removed.
        RemoveSecret = "remove-secret",
        /// The size of a lock was set.
        SetLock = "set-lock",
        /// The webhook and the watch of a job were paused.
        PauseTriggers = "pause-triggers",
        /// They were resumed.
        ResumeTriggers = "resume-triggers",
        /// A watch was told to forget the keys that it no longer prints.
        ForgetKeys = "forget-keys",
        /// A pool was added, or has got other settings.
        AddPool = "add-pool",
        /// A pool was removed.
        RemovePool = "remove-pool",
        /// A pool has requested a machine.
        StartMachine = "start-machine",
        /// A pool has begun to end a machine.
        EndMachine = "end-machine",
        /// A processor was added.
        AddNode = "add-node",
        /// A command was run inside of a task.
        Exec = "exec",
        /// A port of a task was forwarded.
        PortForward = "port-forward",
        /// A named receiver of alerts was set.
        SetReceiver = "set-receiver",
        /// A named receiver of alerts was removed.
        RemoveReceiver = "remove-receiver",
        /// The mail server was set.
        SetMailServer = "set-mail-server",
        /// The mail server was removed.
        RemoveMailServer = "remove-mail-server",
        /// A message was sent to test a receiver.
        TestAlert = "test-alert",
        /// Weights of owners, or settings for all of them, were changed.
        SetShare = "set-share",
        /// A quota was changed.
        SetQuota = "set-quota",
        /// An element or a gang was stopped for a task of a higher priority.
        Preempt = "preempt",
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
