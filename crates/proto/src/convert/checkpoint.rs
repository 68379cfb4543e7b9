//! Conversions of how a task takes checkpoints.

use model::Checkpoint;

use crate::job;

impl From<&Checkpoint> for job::Checkpoint {
    fn from(&Checkpoint { signal, every_ms }: &Checkpoint) -> Self {
        job::Checkpoint { signal, every_ms, from: None }
    }
}

impl From<&job::Checkpoint> for Checkpoint {
    fn from(&job::Checkpoint { signal, every_ms, from: _ }: &job::Checkpoint) -> Self {
        Checkpoint { signal, every_ms }
    }
}
