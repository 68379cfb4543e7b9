//! The levels at which features of jobs were added. Parts of the cluster that run an older version
//! support only a lower level.

/// Everything that the first release offers.
pub const FIRST: u32 = 6;
/// Options for the process, requirements on the node, counted resources, and lists whose items
/// are separated by NUL.
pub const PROCESS_OPTIONS: u32 = 7;
/// Registered jobs, schedules, named secrets and locks. Only control nodes need to know them.
pub const REGISTERED_JOBS: u32 = 8;
/// Graphs, results, children and large jobs. Only control nodes need to know them.
pub const GRAPHS: u32 = 9;
/// Limits, GPUs, placement by measured load, files and containers.
pub const LIMITS_AND_FILES: u32 = 10;
/// Volumes that are parts of the attempt's directory.
pub const MOUNTED_PARTS: u32 = 11;
/// Placement that counts free disk. Only control nodes need to know it.
pub const FREE_DISK: u32 = 11;
/// Checkpoints.
pub const CHECKPOINTS: u32 = 11;
/// Descriptions of jobs. Only control nodes need to know them.
pub const DESCRIPTIONS: u32 = 11;
/// Artifacts that may be missing.
pub const OPTIONAL_ARTIFACTS: u32 = 11;
/// Named secrets that are masked in output and results.
pub const MASKS: u32 = 11;
/// Reruns with changes, and backfills of missed ticks. Only the node that is asked needs to know them.
pub const CORRECTIONS: u32 = 11;
/// Shares, quotas, reservations, preemption and gangs. Workers need to know only gangs.
pub const SHARING: u32 = 11;
/// Output in named files, and the jobs of Slurm's commands.
pub const SLURM: u32 = 11;
/// Signals on request or to some processes only, and requeueing.
pub const SIGNALS: u32 = 11;
/// Runs that start held, or not before a time. Only control nodes need to know them.
pub const LATER_STARTS: u32 = 11;
