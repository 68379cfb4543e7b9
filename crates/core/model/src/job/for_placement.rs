//! The part of a task that decides where and when it runs.

use crate::{Placement, TaskSpec, WhenFull};

impl TaskSpec {
    /// The task without its command, its variables and all else that the planner does not look at. It
    /// waits if there is no room.
    pub fn for_placement(&self) -> TaskSpec {
        let nodes = self.requirements().map(|requirements| requirements.nodes.clone());
        TaskSpec {
            array: self.array,
            resources: self.resources,
            counted: self.counted.clone(),
            locks: self.locks.clone(),
            priority: self.priority,
            preemptible: self.preemptible,
            gang: self.gang,
            nodes: nodes.into(),
            placement: Placement { when_full: WhenFull::Wait, ..self.placement },
            timeout_ms: self.timeout_ms,
            checkpoint: self.checkpoint.as_ref().map(|_| Box::default()),
            ..TaskSpec::new(Vec::new())
        }
    }
}
