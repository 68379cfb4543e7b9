//! The kinds of reasons that `windlass why` gives.

use crate::named_enum;

named_enum! {
    /// The kind of a reason.
    ReasonCode {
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
        /// The task keeps failing on a node, and avoids it for a while.
        NodeAvoided = "node_avoided",
        /// A node has a version that does not support an option of the task.
        NodeTooOld = "node_too_old",
        /// Its node is pulling its image.
        PullsImage = "pulls_image",
        /// Its artifacts or its checkpoint have yet to reach enough control nodes.
        WaitsForCopy = "waits_for_copy",
        /// Its command has ended, but its output file is not complete.
        WaitsForFile = "waits_for_file",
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
        /// It ends unless a node takes it in time.
        PendingTimeout = "pending_timeout",
        /// Placement is paused because a disk is nearly full.
        DiskReserve = "disk_reserve",
        /// Placement is paused because the node is shutting down.
        GoingDown = "going_down",
        /// Placement is paused after a recovery, because earlier tasks may still be running.
        Recovering = "recovering",
        /// Its list or its files are only on a control node that is unreachable.
        WaitsForFiles = "waits_for_files",
        /// It was prefetched by a node and waits there for resources.
        WaitsForSeat = "waits_for_seat",
        /// It was sent to its node and has not started yet.
        Starting = "starting",
        /// It is running.
        Runs = "runs",
        /// It is asked for a checkpoint, to continue elsewhere.
        Moving = "moving",
        /// Its command has ended, and it waits for its node to be back from a reboot.
        WaitsForReboot = "waits_for_reboot",
        /// It is being stopped.
        Stopping = "stopping",
        /// Its node does not respond.
        NodeSilent = "node_silent",
        /// It has ended.
        Ended = "ended",
        /// The failures of its run are concentrated on one node or GPU.
        FailureSite = "failure_site",
        /// It has used far more or far less than it reserved.
        Reservation = "reservation",
        /// Its records on disk are damaged.
        Damaged = "damaged",
    }
}
