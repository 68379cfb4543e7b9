//! An event without the details of its run.

use std::sync::Arc;

use model::{Cause, Sight};

use super::Event;
use crate::Outline;

impl Outline for Event {
    fn outline(self, sight: Sight) -> Self {
        Event {
            run: self.run,
            owner: self.owner,
            namespace: self.namespace,
            name: self.name,
            task: self.task,
            is_array: self.is_array,
            elements: self.elements,
            count: self.count,
            attempt: self.attempt,
            node: self.node,
            node_name: self.node_name,
            state: self.state,
            exit_code: self.exit_code,
            because: self.because.map(|because| Arc::new(Cause::clone(&because).outline(sight))),
            ..Event::new(self.kind, self.time_ms)
        }
    }
}
