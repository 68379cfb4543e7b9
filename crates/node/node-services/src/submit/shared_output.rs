//! Warns of a named file that keeps its earlier content, because elements share it.
//!
//! A new job with such a file for its stdout is refused instead, unless it is one of `sbatch`.

use model::TaskSpec;
use model::job::output::{is_kept, is_shared};
use model::job::slurm::OPEN_MODE;

pub(super) fn warning(task: &TaskSpec) -> Option<String> {
    let files = &task.process.output;
    if files.append || task.indices().count() < 2 {
        return None;
    }
    if task.each_node.is_some() && files.differ_between_nodes() {
        return None;
    }
    let is_slurm = task.process.slurm.is_some();
    if is_slurm && (task.gang.is_some() || task.env.iter().any(|(name, _)| name == OPEN_MODE)) {
        return None;
    }

    let flag = if is_slurm { "--open-mode=append" } else { "--append" };
    let names = [&files.stdout, &files.stderr];
    let shared = names.into_iter().find(|name| is_kept(name) && is_shared(name))?;
    Some(format!(
        "the elements share `{}`, so it is not emptied first; put `%a` into the name, or use `{flag}`",
        shared.escape_debug()
    ))
}
