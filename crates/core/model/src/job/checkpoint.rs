//! How a task saves its state, so that a later attempt continues from there.

/// A task that gets this signal writes its state to `$WINDLASS_CHECKPOINT`, and exits with
/// [`Checkpoint::EXIT_CODE`]; or CRIU dumps its processes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// The number of the signal; 0 with CRIU.
    pub signal: u32,
    /// Whether CRIU dumps a program that knows nothing of checkpoints.
    pub criu: bool,
    /// How long an attempt runs until it is asked for one, in milliseconds; 0 for only on demand.
    pub every_ms: u64,
}

impl Checkpoint {
    /// The exit code that says "run me again from here", as in HTCondor.
    pub const EXIT_CODE: u8 = crate::outcome::CHECKPOINT_EXIT_CODE;
    /// The variable with the directory.
    pub const VARIABLE: &str = "WINDLASS_CHECKPOINT";
    /// The shortest interval, in milliseconds.
    pub const EVERY_MS_MIN: u64 = 1_000;
    /// The label of a node on which CRIU has dumped and restored a process.
    pub const CRIU_LABEL: &str = "criu";
    /// The label of such a node whose Docker takes checkpoints too.
    pub const CRIU_ENGINE_LABEL: &str = "criu-engine";
    /// The signal that asks a shim for a dump: the last one that Linux has.
    const DUMP_SIGNAL: u32 = 64;

    /// The signal that a request is sent with: to the task, or with CRIU to its shim.
    pub fn request_signal(&self) -> u32 {
        if self.criu { Self::DUMP_SIGNAL } else { self.signal }
    }
}
