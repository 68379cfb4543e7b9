//! The answers to commands, and why a command can be refused.

use model::{Hint, Hinted, JobId, NodeId, Roles, RunId, ScheduleId, TaskPosition, TickRecord};
use proto::peer::{DroppedTicks, Held};

/// The answer to a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The cluster was created.
    Founded,
    /// The node was registered.
    Registered {
        /// Its epoch.
        epoch: u64,
    },
    /// The node was declared lost.
    NodeLost {
        /// Its new epoch.
        epoch: u64,
    },
    /// The cluster has entered this incarnation, and the recovery has begun.
    Recovering {
        /// The incarnation.
        incarnation: u16,
    },
    /// The recovery has ended: nothing from earlier incarnations is still running.
    Recovered,
    /// The cluster's time was shifted.
    TimeShifted {
        /// How far, in milliseconds; negative if it went back.
        by_ms: i64,
    },
    /// The node is being drained.
    Draining,
    /// The node accepts work again.
    Resumed {
        /// Whether it was drained before.
        was_drained: bool,
    },
    /// The node was removed.
    NodeRemoved {
        /// How many attempts placed there were returned.
        returned: u64,
    },
    /// The node is no longer a member; it will be lost when its lease expires.
    NodeCutOff,
    /// The job was submitted.
    Submitted {
        /// The run's number.
        run: RunId,
        /// The idempotency key had been used before with the same payload, and this is the run it
        /// created.
        already_existed: bool,
    },
    /// Elements were placed; picks that no longer held were dropped.
    Placed {
        /// How many.
        count: u64,
    },
    /// Elements were ended because no node had room for them.
    TurnedAway {
        /// How many.
        count: u64,
    },
    /// The report was recorded.
    Reported {
        /// How many of its entries were stale and ignored.
        stale: u64,
    },
    /// The cancellation was recorded.
    Canceled {
        /// Elements that were waiting and have ended now.
        ended: u64,
        /// Elements that are being stopped.
        stopping: u64,
        /// Elements that had already ended.
        already_ended: u64,
    },
    /// A move, a signal or a requeue was recorded.
    Reached {
        /// How many elements it is for.
        count: u64,
    },
    /// The run is held.
    Held(Held),
    /// The run is no longer held.
    Released {
        /// Whether it was held before.
        was_held: bool,
    },
    /// The priority of the run was changed.
    PrioritySet,
    /// The time was advanced.
    Woken,
    /// The token was created.
    TokenCreated {
        /// When it expires, Unix milliseconds; 0 means never.
        expires_ms: u64,
    },
    /// The token was revoked.
    TokenRevoked,
    /// The change was recorded in the audit log.
    Noted,
    /// The join token was created.
    JoinTokenCreated,
    /// The node was admitted.
    Admitted,
    /// The member's description was updated.
    MemberSet,
    /// The jobs were applied, in the order of the command.
    JobsApplied(Vec<AppliedJob>),
    /// This became of the requested tick.
    TickDecided(Box<TickRecord>),
    /// The requested tick waits for the end of another run.
    TickWaits,
    /// What has become of a delivery to a webhook.
    Delivered(Box<proto::job::TriggerEvent>),
    /// The backfill was added, or canceled.
    Backfilled {
        /// How many ticks were dropped.
        dropped: u64,
        /// The ticks of other schedules that were dropped with them.
        downstream: Vec<DroppedTicks>,
    },
    /// The command has had its effect, and there is nothing more to tell.
    Done,
    /// The command was refused and has changed nothing.
    Refused(Refusal),
}

/// The version that a job has after it was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppliedJob {
    /// Its number.
    pub version: u64,
    /// Whether it is a new one.
    pub changed: bool,
}

/// Why a command was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// It cannot be done as things are now.
    #[error("{0}")]
    NotNow(String),
    /// A processor would have the name of another node.
    #[error("another node has that name")]
    NodeNameTaken,
    /// The cluster has already been created.
    #[error("the cluster is founded already")]
    AlreadyFounded,
    /// The cluster has not been created yet.
    #[error("the cluster is not founded yet")]
    NotFounded,
    /// A field of the message is missing or invalid.
    #[error("{0}")]
    Invalid(#[from] proto::InvalidField),
    /// The idempotency key was used with another payload.
    #[error("the idempotency key was used for another job, run {run}")]
    KeyUsed {
        /// The run it created.
        run: RunId,
    },
    /// The table of idempotency keys is full.
    #[error("too many idempotency keys are in use; the oldest are forgotten a day after their use")]
    KeysFull,
    /// Another token has the same name.
    #[error("there is a token named `{name}` already")]
    TokenThere {
        /// The name.
        name: String,
    },
    /// A new token would share what a person owns, and does not run as her.
    #[error(
        "`{owner}` is a person who has logged in, and the token would get that person's runs and secrets{hint}",
        hint = Hint(format!("if the token is for that person, add `--run-as {owner}`; if not, give it another `--owner`"))
    )]
    OwnerIsPerson {
        /// The owner of the token.
        owner: String,
    },
    /// The limit on tokens is reached.
    #[error("the limit of {} tokens is reached; revoke unused tokens", crate::Tokens::MAX)]
    TokensFull,
    /// There is no such token.
    #[error("there is no token `{id}`")]
    UnknownToken {
        /// Its id.
        id: String,
    },
    /// The limit on join tokens is reached.
    #[error(
        "the limit of {} join tokens is reached; wait until some expire",
        crate::Members::TOKENS_MAX
    )]
    JoinTokensFull,
    /// The join token does not exist or has expired.
    #[error("the cluster does not know this join token, or it has expired")]
    UnknownJoinToken,
    /// The join token does not allow the requested roles.
    #[error("the node may only have the roles {allowed}")]
    JoinTokenRoles {
        /// The roles it allows.
        allowed: Roles,
    },
    /// The join token has admitted its maximum number of nodes.
    #[error("the join token was used up: it was for {uses_max} node(s)")]
    JoinTokenUsedUp {
        /// That maximum.
        uses_max: u32,
    },
    /// A member with this id exists.
    #[error("node {node} is a member already")]
    MemberThere {
        /// The id.
        node: NodeId,
    },
    /// A member has asked for a certificate with another key than the recorded one.
    #[error("the cluster does not know this key as the latest one of node {node}")]
    MemberKeyUnknown {
        /// The member.
        node: NodeId,
    },
    /// The limit on members is reached.
    #[error("the cluster has reached the limit of {most} nodes")]
    MembersFull {
        /// The limit.
        most: usize,
    },
    /// The node was removed, and its id cannot be used again.
    #[error("node {node} was removed from the cluster")]
    NodeRevoked {
        /// The node.
        node: NodeId,
    },
    /// The node does not exist.
    #[error("node {node} is unknown")]
    UnknownNode {
        /// The node.
        node: NodeId,
    },
    /// The command was made for an earlier epoch of the node.
    #[error("node {node} is in epoch {current}, not {given}")]
    StaleEpoch {
        /// The node.
        node: NodeId,
        /// Its epoch.
        current: u64,
        /// The epoch in the command.
        given: u64,
    },
    /// The node has no lease, or is already lost.
    #[error("node {node} cannot be lost: {why}")]
    NotLosable {
        /// The node.
        node: NodeId,
        /// The reason.
        why: &'static str,
    },
    /// The incarnation is not higher than the current one.
    #[error("the cluster is in incarnation {current}, and {given} is not above it")]
    StaleIncarnation {
        /// The current incarnation.
        current: u16,
        /// The incarnation in the command.
        given: u32,
    },
    /// The cluster is not recovering in this incarnation.
    #[error("no recovery is under way in incarnation {given}")]
    NotRecovering {
        /// The incarnation in the command.
        given: u32,
    },
    /// Tasks may still be running on the node, or are placed there.
    #[error("node {node} cannot be removed: {why}")]
    NotRemovable {
        /// The node.
        node: NodeId,
        /// The reason.
        why: &'static str,
    },
    /// The node has since been registered by a later hello.
    #[error("node {node} was registered by hello {last} already, and this is hello {given}")]
    StaleHello {
        /// The node.
        node: NodeId,
        /// The hello it was registered by.
        last: u64,
        /// The hello in the command.
        given: u64,
    },
    /// The run has ended or never existed.
    #[error("run {run} has ended or does not exist")]
    UnknownRun {
        /// The run.
        run: RunId,
    },
    /// The run has no such task.
    #[error("run {run} has no task at position {task}")]
    UnknownTask {
        /// The run.
        run: RunId,
        /// The position.
        task: TaskPosition,
    },
    /// The task does not wait for a person, or not yet.
    #[error("`{task}` does not wait for an approval; `windlass why {task}` says what it does")]
    NotAwaitingApproval {
        /// The task, as users write it.
        task: String,
    },
    /// The attempt that submits a child is no longer the current one of its element.
    #[error("the attempt that this token belongs to has ended or is being stopped")]
    ParentEnded,
    /// A child would wait for a run that ends only after it.
    #[error("a child cannot wait for its parent, nor for a run that waits for its parent")]
    WaitsForParent,
    /// More elements of an awaited run have broken the rule than the submission knows of. Another try can succeed.
    #[error("elements of run {run} are ending too fast to wait for them")]
    ElementsHaveEnded {
        /// The run.
        run: RunId,
    },
    /// There is no such registered job.
    #[error("there is no job `{job}`")]
    UnknownJob {
        /// The job.
        job: JobId,
    },
    /// The job has no such schedule.
    #[error("there is no schedule `{schedule}`")]
    UnknownSchedule {
        /// The schedule.
        schedule: ScheduleId,
    },
    /// There is no such named secret.
    #[error("there is no secret `{name}`")]
    UnknownSecret {
        /// Its name.
        name: String,
    },
    /// The job or secret has another owner than when the caller's rights were checked.
    #[error("the owner of `{name}` has just changed; try again")]
    OtherOwner {
        /// The job or the secret.
        name: String,
    },
    /// The job does not have the version that the command requires.
    #[error("{}", describe_version(job, *current, *expected))]
    OtherVersion {
        /// The job.
        job: JobId,
        /// Its version; 0 if it is not registered.
        current: u64,
        /// The version in the command.
        expected: u64,
    },
    /// The token that the job was applied with is no longer valid.
    #[error(
        "the token, the rule or the Unix account that `{job}` was applied with is no longer valid; apply the job again"
    )]
    AuthorRevoked {
        /// The job.
        job: JobId,
    },
    /// Ticks of a backfill with other parameters wait.
    #[error(
        "a backfill of `{schedule}` with other parameters still waits; drop it with `--cancel` and repeat it afterwards, or let it end unless it waits for these ticks"
    )]
    OtherBackfill {
        /// The schedule as users write it.
        schedule: String,
    },
    /// The job has ticks that are due and not in the ledger, which a change could make it forget.
    #[error("the job has ticks that are not recorded yet")]
    TicksDue,
    /// There is no such pool.
    #[error("there is no pool `{name}`")]
    UnknownPool {
        /// Its name.
        name: String,
    },
    /// The state of a pool does not allow it.
    #[error("the pool `{name}` {why}")]
    Pool {
        /// Its name.
        name: String,
        /// The rest of the sentence.
        why: Hinted,
    },
    /// The quota of an owner does not allow it.
    #[error(
        "{0}{hint}",
        hint = Hint("`windlass quota ls` shows quotas, which an operator can change")
    )]
    Quota(String),
    /// A limit is reached.
    #[error("the limit on the number of {what} is reached")]
    Full {
        /// What there are too many of.
        what: &'static str,
    },
}

fn describe_version(job: &JobId, current: u64, expected: u64) -> String {
    match (current, expected) {
        (0, _) => {
            format!("the job `{job}` is not registered, so it does not have version {expected}")
        }
        (_, 0) => format!("the job `{job}` is registered already, with version {current}"),
        _ => format!("the job `{job}` has version {current}, not {expected}"),
    }
}
