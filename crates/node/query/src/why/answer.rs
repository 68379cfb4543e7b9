//! The explanations given to clients.

use std::fmt;
use std::str::FromStr;

use model::{Amounts, RunId, TaskState};

use crate::status::AttemptStatus;

/// The explanation for a group of elements.
#[derive(Clone, Debug)]
pub struct Why {
    /// The id, such as `812/main[3-9]`.
    pub id: String,
    /// The name of the task.
    pub task: String,
    /// The elements, as ranges of indices. If the array has a step, a range contains only indices
    /// of the array. At most 256 ranges.
    pub elements: Vec<(u32, u32)>,
    /// The number of elements.
    pub count: u64,
    /// Their state.
    pub state: TaskState,
    /// Since when, Unix milliseconds; the earliest time for several elements. 0 if unknown.
    pub since_ms: u64,
    /// All reasons, at least one.
    pub reasons: Vec<Reason>,
    /// Typical times from history, for elements that have not ended.
    pub usual: Option<Usual>,
    /// The attempts so far, if the group is a single element.
    pub attempts: Vec<AttemptStatus>,
    /// The items of the first few elements, each with its index.
    pub items: Vec<(u32, crate::item::Item)>,
    /// When they are expected to start and to end.
    pub expected: Option<proto::api::Expected>,
}

/// Typical times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usual {
    /// The number of successful attempts examined.
    pub attempts: u64,
    /// Their median run time in milliseconds.
    pub run_ms: u64,
    /// The estimated time until the element is placed, in milliseconds, at the speed of the last
    /// ten minutes; `None` if it cannot be estimated.
    pub wait_ms: Option<u64>,
}

/// A reason.
#[derive(Clone, Debug)]
pub struct Reason {
    /// The kind of reason.
    pub code: ReasonCode,
    /// A description.
    pub text: String,
    /// What would change it.
    pub change: String,
    /// The node it refers to, or empty.
    pub node: String,
    /// When it will be resolved, Unix milliseconds; 0 if unknown.
    pub until_ms: u64,
    /// The runs that hold the missing resources, or get them first; largest first.
    pub holders: Vec<Holder>,
}

impl Reason {
    /// A reason that refers to no node, time or run.
    pub fn new(code: ReasonCode, text: impl Into<String>, change: impl Into<String>) -> Reason {
        Reason {
            code,
            text: text.into(),
            change: change.into(),
            node: String::new(),
            until_ms: 0,
            holders: Vec::new(),
        }
    }
}

/// A run that holds resources on a node, or waits for them there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The run.
    pub run: RunId,
    /// The name of its job; may be empty.
    pub name: String,
    /// The number of its elements on the node.
    pub elements: u64,
    /// Their total resources.
    pub reserved: Amounts,
}

macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $text:literal,)*) => {
        /// The kind of a reason.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ReasonCode {
            $($(#[$doc])* $name,)*
        }

        impl ReasonCode {
            /// All kinds.
            pub const ALL: &[ReasonCode] = &[$(ReasonCode::$name,)*];

            /// The name used in the API and in all output.
            pub fn name(self) -> &'static str {
                match self {
                    $(ReasonCode::$name => $text,)*
                }
            }
        }
    };
}

codes! {
    /// It is about to be placed.
    BeingPlaced = "being_placed",
    /// There are no nodes.
    NoNode = "no_node",
    /// A node has too few free resources.
    NoRoom = "no_room",
    /// A node is too small for it.
    NodeTooSmall = "node_too_small",
    /// A node has enough free resources, but must keep some of them free.
    Headroom = "headroom",
    /// A node does not respond, or its supervisor is not ready.
    NodeNotReady = "node_not_ready",
    /// A node is drained.
    NodeDrained = "node_drained",
    /// A node is not one of those that the job selects.
    NodeExcluded = "node_excluded",
    /// A node has a version that does not support an option of the task.
    NodeTooOld = "node_too_old",
    /// Its node is pulling its image.
    PullsImage = "pulls_image",
    /// Its artifacts or its checkpoint have yet to reach enough control nodes.
    WaitsForCopy = "waits_for_copy",
    /// A node cannot enforce limits of the task.
    NotEnforced = "not_enforced",
    /// A machine is busy with other things than tasks.
    NodeBusy = "node_busy",
    /// The resources of a node are kept for a task further ahead.
    KeptFree = "kept_free",
    /// Room is kept for it, or it is next, and it is expected to start at a certain time.
    Next = "next",
    /// Other owners have their turn first.
    FairShare = "fair_share",
    /// It would exceed the quota of its owner.
    Quota = "quota",
    /// Attempts of a lower priority are being stopped for it, or will be.
    Preempts = "preempts",
    /// Attempts of a lower priority are preemptible, but not for it.
    NoPreemption = "no_preemption",
    /// Its last attempt was stopped for a task of a higher priority.
    Preempted = "preempted",
    /// It waits for the other members of its gang.
    Gang = "gang",
    /// A pool is starting machines that would fit it, or can do so.
    PoolStarting = "pool_starting",
    /// A pool whose machines would fit it cannot start another one now.
    PoolCannotGrow = "pool_cannot_grow",
    /// Other elements are ahead of it.
    Behind = "behind",
    /// The parallelism limit of the array is reached.
    ArrayLimit = "array_limit",
    /// The run is held.
    Held = "held",
    /// It cannot get a lock.
    Locked = "locked",
    /// The limit of the run on elements that are placed at once is reached.
    RunLimit = "run_limit",
    /// It waits for its parents.
    Needs = "needs",
    /// Its run waits for other runs.
    After = "after",
    /// Its run does not begin before a time.
    NotBefore = "not_before",
    /// It waits for a person.
    Approval = "approval",
    /// It runs after all other tasks.
    Finally = "finally",
    /// Its run waits for the runs that it has submitted.
    Children = "children",
    /// It waits for its next attempt.
    Backoff = "backoff",
    /// Placement is paused because a disk is nearly full.
    DiskReserve = "disk_reserve",
    /// Placement is paused because the node is shutting down.
    GoingDown = "going_down",
    /// Placement is paused after a recovery, because earlier tasks may still be running.
    Recovering = "recovering",
    /// Its list or its files are only on a control node that is away.
    WaitsForFiles = "waits_for_files",
    /// It was prefetched by a node and waits there for resources.
    WaitsForSeat = "waits_for_seat",
    /// It was sent to its node and has not started yet.
    Starting = "starting",
    /// It is running.
    Runs = "runs",
    /// It is asked for a checkpoint, to continue elsewhere.
    Moving = "moving",
    /// It is being stopped.
    Stopping = "stopping",
    /// Its node does not respond.
    NodeSilent = "node_silent",
    /// It has ended.
    Ended = "ended",
    /// It has used far more or far less than it reserved.
    Reservation = "reservation",
    /// Its records on disk are damaged.
    Damaged = "damaged",
}

impl fmt::Display for ReasonCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for ReasonCode {
    type Err = ();

    fn from_str(name: &str) -> Result<ReasonCode, ()> {
        ReasonCode::ALL.iter().copied().find(|code| code.name() == name).ok_or(())
    }
}

/// Formats a count, such as `1 element` or `12 elements`.
pub(super) fn count_of(count: u64, thing: &str) -> String {
    format!("{count} {thing}{}", if count == 1 { "" } else { "s" })
}

/// Names the first few: `a, b, c and 12 more`.
pub(super) fn some_of(names: impl ExactSizeIterator<Item = String>) -> String {
    const NAMED_MAX: usize = 3;
    let more = names.len().saturating_sub(NAMED_MAX);
    let named = names.take(NAMED_MAX).collect::<Vec<_>>().join(", ");
    if more == 0 { named } else { format!("{named} and {more} more") }
}
