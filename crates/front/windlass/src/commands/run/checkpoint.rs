//! Flags of `run` for tasks that save their state.

use model::{Checkpoint, text};

#[derive(clap::Args, Debug)]
pub(super) struct CheckpointArgs {
    /// Ask the task with SIGNAL to save its state, so that it can move: `USR1`, or `criu`
    ///
    /// It writes to the directory `$WINDLASS_CHECKPOINT` and exits with 85, and its next attempt finds that directory
    /// again. With `criu` its processes are dumped, so the program needs no support for checkpoints. See `windlass help
    /// checkpoints`.
    #[arg(long, value_name = "SIGNAL", value_parser = kind, hide_short_help = true)]
    checkpoint: Option<Checkpoint>,
    /// Also request a checkpoint each time the task has run for TIME
    #[arg(long, value_name = "TIME", value_parser = text::parse_duration_ms)]
    #[arg(requires = "checkpoint", allow_negative_numbers = true, hide_short_help = true)]
    checkpoint_every: Option<u64>,
}

impl CheckpointArgs {
    pub(super) fn checkpoint(&self) -> Option<Box<Checkpoint>> {
        let every_ms = self.checkpoint_every.unwrap_or(0);
        self.checkpoint.map(|kind| Box::new(Checkpoint { every_ms, ..kind }))
    }
}

fn kind(name: &str) -> Result<Checkpoint, String> {
    if name == "criu" {
        return Ok(Checkpoint { criu: true, ..Checkpoint::default() });
    }
    let number = name.parse().ok().or_else(|| text::parse_signal(name).map(u32::from));
    number.map(|signal| Checkpoint { signal, ..Checkpoint::default() }).ok_or_else(|| {
        format!("`{name}` is not a signal: give the one that the program handles, such as `USR1`, or `criu`")
    })
}
