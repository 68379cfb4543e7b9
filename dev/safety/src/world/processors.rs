//! Processors: nodes without a lease whose jobs outlive everything, and whose worker part is a part
//! of the leader. The model of the supervisor stands for the service and its executor.

use model::{JobSpec, NodeId, RunId};
use state_machine::State;

use super::World;
use super::request::ClientRequest;

/// Whether a processor may run the tasks of a job. It shares no code with the state machine.
pub(super) fn may_run(job: &JobSpec) -> bool {
    job.run_as.is_empty() && job.tasks.len() == 1
}

pub(super) fn is_processor(state: &State, node: NodeId) -> bool {
    state.node(node).is_some_and(|node| node.processor.is_some())
}

impl World {
    fn processors(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|node| self.nodes[*node].is_processor).collect()
    }

    pub(super) fn add_processors(&mut self) {
        for at in self.processors() {
            let (node, capacity) = (self.nodes[at].id, self.nodes[at].capacity);
            self.request(ClientRequest::AddProcessor { node, name: format!("n{at}"), capacity });
        }
    }

    /// Whether the worker part of a node cannot start yet, because it is that of a processor.
    pub(super) fn waits_for_leader(&self, node: usize) -> bool {
        let is_added = is_processor(&self.oracle.state, self.nodes[node].id);
        self.nodes[node].is_processor && !(is_added && self.leading().is_some())
    }

    /// Each leader starts worker parts of its own.
    pub(super) fn end_workers_of_processors(&mut self) {
        self.processors().into_iter().for_each(|node| self.crash_daemon(node));
    }

    /// Checks and counts a committed placement.
    pub(super) fn check_processor(&mut self, node: NodeId, run: RunId) {
        if is_processor(&self.oracle.state, node) {
            self.on_processors += 1;
            if !self.oracle.runs.get(&run).is_some_and(|run| may_run(&run.spec)) {
                self.broken(format!("run {run} is placed on a processor, which cannot run it"));
            }
        }
    }
}
