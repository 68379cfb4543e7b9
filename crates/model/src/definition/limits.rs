//! Limits on the contents of a definition.

/// The maximum size of a registered definition, in bytes.
pub const BYTES_MAX: usize = 4 << 20;
/// The maximum number of parameters.
pub const PARAMS_MAX: usize = 100;
/// The maximum number of choices of a parameter.
pub const CHOICES_MAX: usize = 1_000;
/// The maximum number of schedules.
pub const SCHEDULES_MAX: usize = 100;
/// The maximum number of dates and expressions that a schedule excludes.
pub const EXCLUSIONS_MAX: usize = 1_000;
/// The maximum number of alerts of a schedule.
pub const ALERTS_MAX: usize = 16;
/// The maximum number of ticks that are caught up, or queued behind a run.
pub const QUEUED_TICKS_MAX: u32 = 10_000;
/// The maximum length of the URL of a webhook, in bytes.
pub const URL_BYTES_MAX: usize = 2_000;
