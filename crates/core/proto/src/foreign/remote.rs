//! The list of services that run tasks elsewhere, and of their bounds.

use model::{Capabilities, JobSpec, TaskSpec, level};

use super::ecs;
use super::traits::{Bound, Remote, Takes};
use crate::job::Processor;

impl Processor {
    /// What decisions know of it.
    pub fn remote(&self) -> Remote {
        match &self.ecs {
            Some(settings) => ecs::remote(settings),
            None => Remote {
                driver: "http",
                capabilities: Capabilities::COMMANDS,
                takes: Takes::Any,
                cloud: None,
                level: level::PROCESSORS,
            },
        }
    }
}

const BOUNDS: &[Bound] = &[ecs::SIZE, ecs::GRACE];

/// What a task of this job needs of its node.
pub fn needs(job: &JobSpec, task: &TaskSpec) -> Capabilities {
    with_bounds(Capabilities::needed_by(job, task), task)
}

/// What a task needs, whatever its job is.
pub fn needs_of_task(task: &TaskSpec) -> Capabilities {
    with_bounds(Capabilities::needed_by_task(task), task)
}

fn with_bounds(needed: Capabilities, task: &TaskSpec) -> Capabilities {
    BOUNDS
        .iter()
        .fold(needed, |all, bound| all.with(bound.capability, (bound.is_exceeded_by)(task)))
}

/// Names capabilities as the end of "it does not support".
pub fn describe(lacking: Capabilities) -> String {
    let bounds = BOUNDS.iter().filter(|bound| lacking.contains(bound.capability));
    lacking.names().chain(bounds.map(|bound| bound.name)).collect::<Vec<_>>().join(" or ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_keeps_tasks_only_from_the_service_that_has_it() {
        let on_ecs = Processor { ecs: Some(Box::default()), ..Processor::default() };
        let check = |change: fn(&mut TaskSpec), name: &str| {
            let mut task = TaskSpec::new(vec!["true".into()]);
            change(&mut task);
            let needed = needs_of_task(&task);
            assert!(Processor::default().remote().capabilities.contains(needed));
            let lacking = needed.without(on_ecs.remote().capabilities);
            assert_eq!(describe(lacking.without(Capabilities::NO_IMAGE)), name);
        };
        let size = "more than 16 CPUs or 120 GiB for one task";
        check(|task| task.resources.cpu_milli = 16_001, size);
        check(|task| task.resources.memory_bytes = (120 << 30) + 1, size);
        check(|task| task.grace_ms = 120_001, "a grace of more than 2 min");
        check(|task| (task.grace_ms, task.resources.cpu_milli) = (120_000, 16_000), "");
    }
}
