//! Limits on the contents of a definition.

use hint::Hinted;

/// The maximum size of a registered definition, in bytes.
pub const BYTES_MAX: usize = 4 << 20;
/// Why jobs that exceed [`BYTES_MAX`] are refused.
pub const TOO_LARGE: Hinted = Hinted::constant(
    "a registered job has at most 4 MiB, and so have all that are applied at once",
    "apply fewer at once; `windlass run --file` runs a job of up to 32 MiB without registering it",
);
/// The maximum number of parameters.
pub const PARAMS_MAX: usize = 100;
/// The maximum number of choices of a parameter.
pub const CHOICES_MAX: usize = 1_000;
/// The maximum number of schedules.
pub const SCHEDULES_MAX: usize = 100;
/// The maximum number of dates and expressions that a schedule excludes.
pub const EXCLUSIONS_MAX: usize = 1_000;
/// The maximum number of ticks that are caught up, or queued behind a run.
pub const QUEUED_TICKS_MAX: u32 = 10_000;
/// The maximum number of ticks of backfills of one schedule that run at once.
pub const BACKFILL_PARALLEL_MAX: u32 = 100;
/// The maximum number of jobs that a schedule waits for.
pub const UPSTREAM_MAX: usize = 20;
