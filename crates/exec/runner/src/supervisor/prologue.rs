//! What the supervisor does for tasks that start with [`crate::prologue`].

use model::job::slurm::{ENVIRONMENT, exported};
use model::{Attempt, Ending, Outcome, ProcessOptions, Results};
use proto::job::{Secret, Task, Variable};
use proto::supervisor::{Prologue, Staged};

use super::result_dirs::UserDir;
use crate::prologue::{FAILED, script_path};
use crate::spawn::ResultFiles;
use crate::user::User;

/// Takes from the options what is for the prologue; `None` if the task needs none.
pub(super) fn order(
    spec: &Task,
    options: &mut ProcessOptions,
    user: &User,
    script_dir: Option<&UserDir>,
    mut masked: Vec<String>,
    staged: &Staged,
) -> Option<Prologue> {
    let files = std::mem::take(&mut options.output);
    let slurm = options.slurm.take();
    if !files.has_any() && slurm.is_none() && !options.terminal {
        return None;
    }

    let numbers_elements = slurm.as_ref().is_some_and(|job| job.numbers_elements);
    let script_dir =
        script_dir.map(|dir| dir.path.to_string_lossy().into_owned()).unwrap_or_default();
    // The terminal's name is random, since another user could take one that is known beforehand.
    let terminal = if options.terminal {
        format!("windlass-terminal-{}", uuid::Uuid::new_v4())
    } else {
        String::new()
    };

    // Programs read the files of a batch job, and expect what Slurm writes.
    if slurm.is_some() {
        masked.clear();
    }
    let masked =
        masked.into_iter().map(|masked_value| Secret { masked_value, ..Secret::default() });

    let is_several =
        spec.items.is_some() || spec.array.as_ref().is_some_and(|array| array.first != array.last);
    // Only the first member of a batch job on several nodes has its files.
    let is_slurm_gang = slurm.is_some() && spec.gang.is_some();
    let has_own_files = spec.each_node.is_some() && files.differ_between_nodes();
    let continues = spec.checkpoint.as_ref().is_some_and(|checkpoint| checkpoint.from.is_some());
    let saves_itself = spec.checkpoint.as_ref().is_some_and(|checkpoint| !checkpoint.criu);
    let is_cut_back = saves_itself && !files.append && slurm.is_none();

    Some(Prologue {
        checkpoint_dir: if is_cut_back { staged.checkpoint_dir.clone() } else { String::new() },
        has_siblings: is_several && !is_slurm_gang && !has_own_files,
        masked: masked.collect(),
        output: files.stdout,
        error: files.stderr,
        append: files.append || continues,
        merge_output: options.merge_output,
        is_array: spec.array.is_some() && !is_slurm_gang,
        is_slurm: slurm.is_some(),
        numbered: if numbers_elements { spec.array.clone() } else { None },
        script_dir,
        script: slurm.unwrap_or_default().script,
        stdin: None,
        task: 0,
        expects_gpus: false,
        has_memory_limit: spec.limits.as_ref().is_some_and(|limits| limits.memory_bytes > 0),
        runs_again: !spec.at_most_once,
        terminal,
        has_shim: spec.container.is_some(),
        user: user.name.clone(),
    })
}

/// Takes the variables of `sbatch`, `--env-all` or `env_file` out of the one secret that they have come in.
pub(super) fn take_exported(variables: &mut Vec<Variable>) -> Vec<(String, String)> {
    let Some(at) = variables.iter().position(|variable| variable.name == ENVIRONMENT) else {
        return Vec::new();
    };
    let all = variables.remove(at).value;
    exported(&all).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Removes the script of an attempt that has ended, and notes why its prologue has failed or a named file
/// is incomplete.
pub(super) fn complete(
    order: &Prologue,
    files: Option<&ResultFiles>,
    attempt: Attempt,
    outcome: &mut Outcome,
) {
    if !order.script_dir.is_empty() {
        let _ = std::fs::remove_file(script_path(&order.script_dir, attempt));
    }

    let has_named_file = !order.output.is_empty() || !order.error.is_empty();
    let may_have_failed = outcome.ending == Ending::Exited { code: FAILED.into() };
    if !has_named_file && !may_have_failed {
        return;
    }
    let Some(mut fault) = files.and_then(|files| files.take_fault(attempt)) else { return };
    if fault.is_empty() {
        // The disk had no room for the reason.
        fault = "its output file is incomplete".to_owned();
    }
    outcome.results = Results::refused(fault).into();
}
