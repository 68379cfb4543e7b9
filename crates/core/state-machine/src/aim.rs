//! Checks that aiming a registered job gives it no node that it could not get by itself.

use std::sync::Arc;

use model::job::Aim;
use model::{JobSpec, TaskSpec};
use proto::foreign::Takes;

use crate::fit::Misfit;
use crate::node::Node;
use crate::state::State;

impl State {
    /// Says why the job may not be aimed at the node with this name or id.
    pub fn check_aim(&self, job: &JobSpec, name: &str) -> Result<(), String> {
        let named = Vec::from_iter(self.nodes.values().filter(|node| node.is_named(name)));
        if named.is_empty() {
            return Err(format!("there is no worker `{name}`"));
        }

        for task in job.aimed_tasks() {
            if let Some(why) = named.iter().find_map(|node| self.exclusion(task, node)) {
                return Err(format!("the task `{}` does not run on `{name}`: {why}", task.name));
            }
        }
        Ok(())
    }

    /// Keeps a job that an alert starts on the nodes that its cause was aimed at, as far as it runs on each of them.
    pub(crate) fn pass_on_aim(&self, cause: &JobSpec, job: &mut JobSpec) {
        if job.tasks.iter().all(|task| task.each_node.is_none()) {
            return;
        }
        let allowed = cause.aimed_at().iter().filter(|name| self.check_aim(job, name).is_ok());
        let nodes = allowed.cloned().collect();
        job.aim(&Aim { nodes, allow_drained: false });
    }

    /// Why a task never runs on a node as its job is written.
    fn exclusion(&self, task: &TaskSpec, node: &Node) -> Option<String> {
        let requirements = Arc::unwrap_or_clone(task.requirements().unwrap_or_default());
        match node.accepts(&requirements) {
            Ok(()) => {}
            Err(Misfit::Constraint(unmet)) => return Some(format!("it requires `{unmet}`")),
            Err(_) => return Some(format!("it names only `{}`", task.nodes.names.join("`, `"))),
        }

        let has_to_be_named = if task.each_node.is_some() {
            task.nodes.names.is_empty() && (node.has_driver() || self.is_pool_machine(node))
        } else {
            node.takes() == Takes::IfAsked && !node.is_asked_for(Some(&requirements))
        };
        has_to_be_named.then(|| "that node takes only jobs that ask for it".to_owned())
    }
}
