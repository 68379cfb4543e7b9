//! The levels of records: which command, field or rule came with which.
//!
//! During a rolling upgrade, batches and snapshots use the highest level that all control nodes support. What has
//! a higher one is neither written nor applied until then, and older batches are applied as they were.
//! A released level never changes (`docs/adr/0028-versions-side-by-side.md`).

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
        /// The first release, and control nodes that report no level.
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
        /// Commands can be run inside of tasks.
        EXEC,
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
        /// Reruns with changes, and backfills of missed ticks. Only the node that is asked needs to know them.
        CORRECTIONS,
        /// Descriptions of jobs. Only control nodes need to know them.
        DESCRIPTIONS,
        /// Placement that counts free disk. Only control nodes need to know it.
        FREE_DISK,
        /// Runs that start held, or not before a time. Only control nodes need to know them.
        LATER_STARTS,
        /// Named secrets that are masked in output and results.
        MASKS,
        /// Volumes that are parts of the attempt's directory.
        MOUNTED_PARTS,
        /// A pick for a processor is refused if its job names a user or has several tasks.
        NEEDS_OF_JOBS,
        /// Artifacts that may be missing.
        OPTIONAL_ARTIFACTS,
        /// Pools.
        POOLS,
        /// History keeps with a rerun the results that it has carried over.
        RERUN_RESULTS,
        /// Shares, quotas, reservations, preemption and gangs. Workers need to know only gangs.
        SHARING,
        /// Signals on request or to some processes only, and requeueing.
        SIGNALS,
        /// Output in named files, and the jobs of Slurm's commands.
        SLURM,
        /// A snapshot of the cluster has files and the results of elements.
        SNAPSHOT_FILES,
        /// A condition that orders a number and a text ends its element as `dead`.
        STRICT_ORDER,
        /// Sweeps. Workers get commands that are complete.
        SWEEPS,
    }
    12 => {
        /// A run can wait for the start of another.
        AFTER_START,
        /// An approval can name who may give it.
        APPROVERS,
        /// The capacity provider, the disk and the endpoint for logs of a node in a cloud, and how long the
        /// machines of a pool wait for their cluster.
        CLOUD_OPTIONS,
        /// Tasks that run on each node. Only control nodes need to know them.
        EACH_NODE,
        /// An array of `sbatch` takes a number from the sequence of runs for each element.
        ELEMENT_NUMBERS,
        /// The order of any value and an empty text is false.
        EMPTY_ORDER,
        /// Output can be searched on the nodes that store it.
        GREP,
        /// Run times are remembered, and several tasks can have a reservation.
        GUESSES,
        /// Nothing stops a task or its children at a periodic checkpoint, and the end of a machine asks for one
        /// only if the task can go on elsewhere.
        IN_PLACE,
        /// Registered jobs remember where they came from.
        JOB_SOURCES,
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
        /// Tasks that are repeated until they succeed. Only control nodes need to know them.
        POLLS,
        /// Tasks with a port of their own, and forwarding of ports.
        PORTS,
        /// A task waits for the directory of users for as long as that is unreachable.
        POSTPONED_STARTS,
        /// Schedules remember their failed ticks and what has repaired them, and backfills take parameters.
        REPAIRS,
        /// Any task can have its variables in one secret.
        SEALED_VARIABLES,
        /// The timeout of a run can be changed.
        SET_TIMEOUT,
        /// Names in a sweep that differ only beyond ASCII, or that stand in a script of another language.
        SWEEPS_WITH_ANY_NAMES,
        /// Tasks with a terminal.
        TERMINALS,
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
        /// The keys of a watch have no byte order mark. Only the leader needs to know it.
        KEYS_WITHOUT_BOM,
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
        /// A run can wait for a time that counts from its submission.
        START_DELAYS,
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
    }
}
