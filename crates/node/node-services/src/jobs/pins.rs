//! The nodes of `run --cron --on`. A job file that follows knows nothing of them, and would let the job run anywhere.
//!
//! Nodes that a file has named are not guarded: whoever removes them there can see what they do.

use model::definition::REASON_OF_RUN;
use model::job::Fault;
use model::{JobDefinition, TaskSpec};
use query::View;
use query::jobs::FoundJob;

/// A fault if `--on` has pinned the registered version, and this one says nothing about nodes.
pub(super) fn dropped(view: &View, definition: &JobDefinition) -> Option<Fault> {
    let before = FoundJob::before(view, definition)?;
    let names = &before.definition.job.tasks.first()?.nodes.names;
    let is_pinned_by_flag = before.version.because.reason == REASON_OF_RUN && !names.is_empty();
    if !is_pinned_by_flag || definition.job.tasks.iter().any(chooses_nodes) {
        return None;
    }

    let id = &before.id;
    let names = names.join(", ");
    let problem = format!(
        "`{id}` is pinned to `{names}`, and would then run on any node; repeat its `--on`, or give the tasks of its file `nodes: {{names: [{names}]}}`, or start anew with `windlass job rm {id}`"
    );
    Some(Fault::new("nodes", &problem))
}

fn chooses_nodes(task: &TaskSpec) -> bool {
    !task.nodes.names.is_empty() || !task.nodes.constraints.is_empty() || task.each_node.is_some()
}
