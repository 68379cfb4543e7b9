//! The levels of records: which command or rule of the state machine came with which.
//!
//! During a rolling upgrade, batches and snapshots use the level of the previous release. What has a higher one is
//! neither written nor applied until all control nodes support it, and older batches are applied as they were.
//! A released level never changes (`docs/adr/0028-versions-side-by-side.md`).

/// The level of the previous release. No batch is written with a lower one, so the levels up to it matter only to
/// code that reads what is stored.
pub const PREVIOUS: u32 = 13;

macro_rules! levels {
    ($($level:literal => { $($(#[$doc:meta])* $name:ident,)* })*) => {
        $($($(#[$doc])* pub const $name: u32 = $level;)*)*

        /// The highest level that this binary can apply.
        pub const HIGHEST: u32 = [$($level),*][[$($level),*].len() - 1];
    };
}

levels! {
    0 => {
        /// What counts in a batch of any level.
        ANY,
    }
    6 => {
        /// The first release.
        FIRST,
        /// Prefetched attempts are allocated free resources at once, not only when some are released.
        ALLOCATE_AT_ONCE,
    }
    7 => {
        /// Runs can be held and change their priority, and nodes offer counted resources.
        HOLD,
        /// Options for the process, requirements on the node, counted resources, and lists whose items are
        /// separated by NUL.
        PROCESS_OPTIONS,
    }
    8 => {
        /// Registered jobs, schedules, named secrets and locks. Only control nodes need to know them.
        REGISTERED_JOBS,
    }
    9 => {
        /// Graphs, results, children and large jobs. Only control nodes need to know them.
        GRAPHS,
    }
    10 => {
        /// Limits, GPUs, placement by measured load, files and containers. Attempts keep what they have used.
        LIMITS_AND_FILES,
        /// A node may be a processor.
        PROCESSORS,
    }
    11 => {
        /// Any run can have alerts, with receivers of all kinds, and backfills can run in parallel. An alert checks
        /// its rights when it starts a job, and deadlines also count ticks that did not run and reruns. The ticks of
        /// a pause are one entry of the ledger. A schedule keeps its state when it moves within its job, and
        /// remembers alerts that were not delivered.
        ALERTS,
        /// The time limits of a task also end its wait for an approval.
        APPROVAL_LIMITS,
        /// Files have times and modes, and artifacts say what they lack.
        ATTRIBUTES,
        /// Checkpoints.
        CHECKPOINTS,
        /// A service of a cloud can be a node.
        CLOUD,
        /// Named secrets that are masked in output and results.
        MASKS,
        /// A pick for a processor is refused if its job names a user or has several tasks.
        NEEDS_OF_JOBS,
        /// Pools.
        POOLS,
        /// History keeps with a rerun the results that it has carried over.
        RERUN_RESULTS,
        /// Shares, quotas, reservations, preemption and gangs. Workers need to know only gangs.
        SHARING,
        /// Signals on request or to some processes only, and requeueing.
        SIGNALS,
        /// A condition that orders a number and a text ends its element as `dead`.
        STRICT_ORDER,
        /// Sweeps. Workers get commands that are complete.
        SWEEPS,
    }
    12 => {
        /// Tasks that run on each node. Only control nodes need to know them.
        EACH_NODE,
        /// The order of any value and an empty text is false.
        EMPTY_ORDER,
        /// Run times are remembered, and several tasks can have a reservation.
        GUESSES,
        /// Nothing stops a task or its children at a periodic checkpoint, and the end of a machine asks for one
        /// only if the task can go on elsewhere.
        IN_PLACE,
        /// SIGKILL reaches an attempt that is being stopped.
        KILL_IN_GRACE,
        /// A cluster can have more than 10,000 members.
        MANY_MEMBERS,
        /// A quota can limit how long an attempt runs.
        MAX_TIME,
        /// `on_oom` asks for no more than a quota allows, and as much as a pool has.
        MEMORY_OF_POOLS,
        /// Alerts about the cluster and about approvals, and only after several failures.
        MORE_ALERTS,
        /// Tokens can be narrowed, and get a new text.
        NARROWING,
        /// Attempts keep since when they have their room, and since when they share CPUs.
        OCCUPANCY,
        /// An attempt that has failed by itself is not blamed for a missing artifact.
        PLAIN_FAILURES,
        /// A task waits for the directory of users for as long as that is unreachable.
        POSTPONED_STARTS,
        /// Schedules remember their failed ticks and what has repaired them, and backfills take parameters.
        REPAIRS,
        /// The timeout of a run can be changed.
        SET_TIMEOUT,
        /// Webhooks and watches that start runs.
        TRIGGERS,
    }
    13 => {
        /// A task on each node has elements for namesakes and for unknown names. Each element keeps its slot for a
        /// retry, waits from when its node became unavailable, can borrow CPUs, and can be needed on its own.
        BOUND_ELEMENTS,
        /// The cluster's time can be shifted, schedules follow a clock that goes back, and what looks expired after
        /// a leap of the time is kept for a while.
        CLOCKS,
        /// Deliveries with one event id of GitLab differ by their bodies.
        DELIVERY_BODIES,
        /// The pending timeout of an element counts from when that element was queued.
        ELEMENT_TIMEOUTS,
        /// An exclusive task also gets the idle GPUs of its node.
        EXCLUSIVE_GPUS,
        /// Tasks avoid nodes on which they keep failing, and a failed start is tried on another node.
        FAILING_NODES,
        /// Attempts can run for longer than the lease of their node.
        EXTENSIONS,
        /// The numbers of a node's GPUs can have gaps, and the state knows which GPUs are slices.
        GPU_IDENTITIES,
        /// Idempotency keys are counted by owner, and one owner cannot take all room for them.
        KEYS_BY_OWNER,
        /// The cluster knows the key of each worker, with which it can renew a certificate that has expired.
        MEMBER_KEYS,
        /// The state knows why a node is degraded, and since when it takes no work. Pools replace such machines.
        NODE_CONDITIONS,
        /// The runs of a webhook or a watch can take turns, oldest first.
        ORDERED_TRIGGERS,
        /// A nearly full queue refuses the ticks and triggers of its largest owners.
        QUEUE_BY_OWNER,
        /// A task can reboot its node, and the state knows the boot id of each node.
        REBOOTS,
        /// A denial matches the shown name of a person, and the names of a domain map to Unix users.
        SIGN_ON_NAMES,
        /// A quota can limit the number of tasks, and make requests of memory binding.
        STRICT_QUOTAS,
        /// The members of a gang can borrow the CPUs of its parent.
        LOANS_TO_GANGS,
        /// Each tick has a state, and a schedule can wait for the ticks of others.
        TICK_STATES,
        /// A task remembers that its timeout came from a quota, and a rerun can have another timeout.
        TIMEOUTS_OF_RERUNS,
        /// Shells, notebooks, polls and watches leave the guessed run times of their owner alone.
        TYPICAL_RUN_TIMES,
        /// An element whose checkpoints cannot be stored runs without periodic ones.
        UNSTORED_CHECKPOINTS,
        /// A move leaves the GPUs alone that a reservation needs, however much is free in total.
        RESERVED_GPUS,
    }
    14 => {
        /// Defaults that neither leak nor give wrong results, and the migration of what was stored under earlier ones.
        SAFE_DEFAULTS,
        /// A registered job remembers how its runs have ended, and default receivers get the alerts that it sends to nobody.
        JOB_HEALTH,
        /// Workers come back after a restore or a recovery without a join token.
        FORMER_WORKERS,
        /// The login at the mail server can use OAuth 2.
        MAIL_OAUTH,
        /// A restore can be a rehearsal.
        REHEARSALS,
        /// Runs can be kept for good, and purged by their numbers.
        KEPT_RUNS,
        /// A tick that was skipped for overlap is awaited, and an awaited schedule keeps the results of a whole backfill.
        AWAITED_TICKS,
        /// Ticks have periods, wait for the ticks whose periods overlap theirs, and can be marked in advance. A tick is
        /// stale when one that it has waited for succeeds again.
        PERIODS,
        /// The overlap policy holds for backfills too, and the locks of a job for its whole runs.
        WHOLE_RUNS,
        /// A job that an alert starts works on the day of its cause, and alerts say what holds up a pipeline.
        ALERTS_OF_DAYS,
        /// A job can take over the schedules of the job that it was renamed from.
        RENAMES,
        /// A drain can be planned or concern one GPU, a task can run on a drained node, and a run of a registered
        /// job remembers the nodes that it was aimed at.
        MAINTENANCE,
        /// Tasks stay away from a node that lacks their directory, and an attempt that never starts is no usage.
        SHARED_DIRECTORIES,
        /// The limit of an array, and the runs that a run waits for, can be changed.
        UPDATED_RUNS,
        /// A GPU on which the last attempt has failed is given out last.
        FAILED_GPUS_LAST,
        /// An element that is given back for its image still waits for its first node, and its gang has not begun.
        AWAITED_IMAGES,
        /// A run remembers the image of each task, and all attempts of the task use that one.
        PINNED_IMAGES,
        /// Elements that start in an empty directory or in a root file system can be prefetched.
        PREFETCH_WITHOUT_UPLOADS,
    }
}
