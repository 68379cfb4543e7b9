//! Flags of `run` for tasks that save their state.

use model::{Checkpoint, text};

#[derive(clap::Args, Debug)]
pub(super) struct CheckpointArgs {
    /// Ask the task with SIGNAL to save its state, so that it can move: `USR1`
    ///
    /// It writes to the directory `$WINDLASS_CHECKPOINT` and exits with 85, and its next attempt finds that directory
    /// again. See `windlass help checkpoints`.
    #[arg(long, value_name = "SIGNAL", value_parser = signal, hide_short_help = true)]
    checkpoint: Option<u32>,
    /// Ask for a checkpoint whenever it has run for TIME, not only to move it
    #[arg(long, value_name = "TIME", value_parser = text::parse_duration_ms)]
    #[arg(requires = "checkpoint", allow_negative_numbers = true, hide_short_help = true)]
    checkpoint_every: Option<u64>,
}

impl CheckpointArgs {
    pub(super) fn checkpoint(&self) -> Option<Box<Checkpoint>> {
        let every_ms = self.checkpoint_every.unwrap_or(0);
        self.checkpoint.map(|signal| Box::new(Checkpoint { signal, every_ms }))
    }
}

fn signal(name: &str) -> Result<u32, String> {
    let number = name.parse().ok().or_else(|| text::parse_signal(name).map(u32::from));
    number.ok_or_else(|| {
        format!("`{name}` is not a signal: give the one that the program handles, such as `USR1`")
    })
}
