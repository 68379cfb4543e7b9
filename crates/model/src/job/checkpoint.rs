//! How a task saves its state, so that a later attempt continues from there.

/// A task that gets this signal writes its state to `$WINDLASS_CHECKPOINT`, and exits with
/// [`Checkpoint::EXIT_CODE`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The number of the signal.
    pub signal: u32,
    /// How long an attempt runs until it is asked for one, in milliseconds; 0 for only on demand.
    pub every_ms: u64,
}

impl Checkpoint {
    /// The exit code that says "run me again from here", as in HTCondor.
    pub const EXIT_CODE: u8 = 85;
    /// The variable with the directory.
    pub const VARIABLE: &str = "WINDLASS_CHECKPOINT";
    /// The shortest interval, in milliseconds.
    pub const EVERY_MS_MIN: u64 = 1_000;
}
