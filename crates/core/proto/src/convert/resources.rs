//! Conversions of resources. The model keeps CPUs and memory apart from counted resources,
//! which few nodes and tasks have.

use model::{Counted, Resources};

use crate::job;

/// All resources of a node or a task.
pub fn message(resources: Resources, counted: &Counted) -> job::Resources {
    let Resources { cpu_milli, memory_bytes } = resources;
    job::Resources { cpu_milli, memory_bytes, counted: amounts(counted) }
}

/// Amounts of counted resources or of locks.
pub(super) fn amounts(counted: &Counted) -> Vec<job::Counted> {
    counted.iter().map(|(name, amount)| job::Counted { name: name.into(), amount }).collect()
}

impl From<Resources> for job::Resources {
    fn from(resources: Resources) -> Self {
        message(resources, &Counted::default())
    }
}

impl From<&job::Resources> for Resources {
    fn from(resources: &job::Resources) -> Self {
        Resources { cpu_milli: resources.cpu_milli, memory_bytes: resources.memory_bytes }
    }
}

impl From<job::Resources> for Resources {
    fn from(resources: job::Resources) -> Self {
        (&resources).into()
    }
}

impl From<&job::Resources> for Counted {
    fn from(resources: &job::Resources) -> Self {
        resources.counted.iter().map(|one| (one.name.clone(), one.amount)).collect()
    }
}
