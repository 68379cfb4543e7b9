//! What AWS ECS can do, and where Fargate has bounds.

use model::{Capabilities, Resources, level};

use super::traits::{Bound, Cloud, Remote, Takes};
use crate::job::Ecs;

/// The largest task of Fargate.
pub const FARGATE_SIZE_MAX: Resources = Resources { cpu_milli: 16_000, memory_bytes: 120 << 30 };
/// The longest grace of Fargate.
pub const FARGATE_GRACE_MS_MAX: u64 = 120_000;

pub(super) const SIZE: Bound = Bound {
    capability: Capabilities::beyond_bound(0),
    name: "more than 16 CPUs or 120 GiB for one task",
    is_exceeded_by: |task| {
        task.resources.cpu_milli.max(task.limits.cpu_milli) > FARGATE_SIZE_MAX.cpu_milli
            || task.resources.memory_bytes.max(task.limits.memory_bytes)
                > FARGATE_SIZE_MAX.memory_bytes
    },
};

pub(super) const GRACE: Bound = Bound {
    capability: Capabilities::beyond_bound(1),
    name: "a grace of more than 2 min",
    is_exceeded_by: |task| task.grace_ms > FARGATE_GRACE_MS_MAX,
};

pub(super) fn remote(ecs: &Ecs) -> Remote {
    Remote {
        driver: "ecs",
        capabilities: Capabilities::COMMANDS
            .without(Capabilities::NO_IMAGE)
            .without(SIZE.capability)
            .without(GRACE.capability)
            .with(Capabilities::CONTAINERS, true)
            .with(Capabilities::LIMITS, true)
            .with(Capabilities::NO_IMAGE, !ecs.default_image.is_empty()),
        takes: if ecs.overflow { Takes::Overflow } else { Takes::IfAsked },
        cloud: Some(Cloud { name: "ECS" }),
        level: level::CLOUD,
    }
}
