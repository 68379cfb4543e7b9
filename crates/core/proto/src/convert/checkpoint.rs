//! Conversions of how a task takes checkpoints.

use model::Checkpoint;

use crate::job;

impl From<&Checkpoint> for job::Checkpoint {
    fn from(&Checkpoint { signal, criu, every_ms }: &Checkpoint) -> Self {
        job::Checkpoint { signal, criu, every_ms, from: None, key: None }
    }
}

impl From<&job::Checkpoint> for Checkpoint {
    fn from(
        &job::Checkpoint { signal, criu, every_ms, from: _, key: _ }: &job::Checkpoint,
    ) -> Self {
        Checkpoint { signal, criu, every_ms }
    }
}
