//! How a task takes checkpoints, and moves.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A task that gets this signal writes its state to `$WINDLASS_CHECKPOINT` and exits with 85. Its next
/// attempt finds that directory again, on any node. With `criu`, its processes are dumped instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Checkpoint {
    /// The number of the signal; `null` with `criu`.
    #[serde(default)]
    #[schema(example = 10)]
    pub signal: Option<u32>,
    /// Whether CRIU dumps the processes, so that the program needs no support for checkpoints.
    #[serde(default)]
    pub criu: bool,
    /// How long an attempt runs until it is asked for a checkpoint, in milliseconds; `null` for only
    /// on a drain or a move.
    #[serde(default)]
    pub every_ms: Option<u64>,
}

impl From<&model::Checkpoint> for Checkpoint {
    fn from(&model::Checkpoint { signal, criu, every_ms }: &model::Checkpoint) -> Checkpoint {
        Checkpoint {
            signal: (signal > 0).then_some(signal),
            criu,
            every_ms: (every_ms > 0).then_some(every_ms),
        }
    }
}

impl From<Checkpoint> for model::Checkpoint {
    fn from(Checkpoint { signal, criu, every_ms }: Checkpoint) -> model::Checkpoint {
        model::Checkpoint { signal: signal.unwrap_or(0), criu, every_ms: every_ms.unwrap_or(0) }
    }
}

/// Which elements to move, and where. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Move {
    /// Moves only this part of the run, such as `main[3-7]`.
    #[schema(example = "main[3-7]")]
    pub select: Option<String>,
    /// The name or id of a node that has room for all of them. Without it, they are queued for any node.
    pub to: Option<String>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}
