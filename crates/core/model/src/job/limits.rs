//! Limits on the contents of a job.

/// The maximum number of tasks.
pub const TASKS_MAX: usize = 200_000;
/// The maximum number of dependencies between them.
pub const EDGES_MAX: usize = 2_000_000;
/// The maximum number of values in the lists and maps of all tasks, apart from `needs`.
pub const JOB_VALUES_MAX: usize = 3_000_000;
/// The maximum number of values in one task, and in a request or a file apart from its tasks.
pub const PART_VALUES_MAX: usize = 250_000;
/// The maximum number of tasks that take their items from another one.
pub const FAN_OUTS_MAX: usize = 1_000;
/// The maximum number of runs that a run waits for.
pub const AFTER_MAX: usize = 1_000;
/// The maximum length of a condition with the values of its parameters, in bytes.
pub const CONDITION_BYTES_MAX: usize = 128 << 10;
/// The maximum size of a job that is submitted, in bytes.
pub const JOB_BYTES_MAX: usize = 32 << 20;
/// The maximum number of elements in an array.
pub const ELEMENTS_MAX: u32 = 10_000_000;
/// The maximum size of a command with its environment, in bytes. The limit in Linux is about 2
/// MiB.
pub const COMMAND_BYTES_MAX: usize = 1 << 20;
/// The maximum size of a file for standard input, in bytes. Nodes receive it in the message that
/// assigns the task, which has at most 8 MiB.
pub const STDIN_BYTES_MAX: u64 = 4 << 20;
/// The maximum number of secrets per task.
pub const SECRETS_MAX: usize = 100;
/// The maximum number of labels.
pub const LABELS_MAX: usize = 64;
/// The maximum length of the value of a label, in bytes. A title is one.
pub const LABEL_BYTES_MAX: usize = 1_024;
/// The maximum number of nodes that a task names.
pub const NAMED_NODES_MAX: usize = 1_024;
/// The maximum number of constraints, and of preferences.
pub const NODE_RULES_MAX: usize = 64;
/// The maximum number of counted resources that a task reserves.
pub const COUNTED_MAX: usize = 16;
/// The maximum number of locks that a task holds.
pub const LOCKS_MAX: usize = 16;
/// The maximum size of a lock.
pub const LOCK_SIZE_MAX: u64 = 1_000_000;
/// The maximum size of a named secret, in bytes. Linux allows 128 KiB for one variable.
pub const NAMED_SECRET_BYTES_MAX: usize = 64 << 10;
/// The least size of a secret that is masked, in bytes. A shorter one would be found in any text,
/// and could be guessed from what is left of that.
pub const MASKED_SECRET_BYTES_MIN: usize = 4;
/// The maximum length of a description, in bytes.
pub const DESCRIPTION_BYTES_MAX: usize = 4 << 10;
/// The maximum number of retries per element.
pub const RETRIES_MAX: u32 = 1_000;
/// The maximum length of a name, in bytes.
pub const NAME_BYTES_MAX: usize = 200;
/// The maximum length of a reason given by a user, in bytes. It is stored with every attempt it
/// ended.
pub const REASON_BYTES_MAX: usize = 1_000;
/// The maximum number of faults that are reported.
pub const FAULTS_MAX: usize = 100;
/// The maximum duration, in milliseconds: ten years.
pub const DURATION_MS_MAX: u64 = 10 * 365 * 86_400_000;
