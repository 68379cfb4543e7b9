//! Refuses tasks that run a script for `sbatch`, which would get none of what its `#SBATCH` lines ask for.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use model::job::{Fault, is_shell};
use model::words::shell_line;
use model::{JobSpec, TaskSpec};

use crate::failure::Failure;

/// How much of a script is searched for `#SBATCH`.
const HEADER_BYTES: u64 = 16 << 10;
const USE_SBATCH: &str = "submit it with `sbatch`, which `windlass slurm link DIR` provides";

/// Refuses such a task of the command line.
pub(crate) fn refuse(task: &TaskSpec) -> Result<(), Failure> {
    let Some(script) = script_file(&task.command) else { return Ok(()) };
    if !has_directives(&Path::new(&task.cwd).join(script)) {
        return Ok(());
    }

    let line = shell_line(task.command.iter().map(String::as_str));
    let message = format!("`{script}` has `#SBATCH` lines, which `run` does not read");
    Err(Failure::usage(message)
        .hint(format!("{USE_SBATCH}; to run it without them, write `-- env {line}`")))
}

/// The fault of the first such task of a job file in this directory.
pub(crate) fn in_file(job: &JobSpec, directory: &Path) -> Option<Fault> {
    // Many tasks may have the same script.
    let mut seen = BTreeSet::new();
    job.tasks.iter().enumerate().find_map(|(at, task)| {
        let script = script_file(&task.command)?;
        let is_new = seen.insert((&task.cwd, script));
        if !is_new || !has_directives(&directory.join(&task.cwd).join(script)) {
            return None;
        }

        let problem = format!(
            "`{script}` has `#SBATCH` lines, which have no effect here; {USE_SBATCH}, or begin the command with `env` to run it without them"
        );
        Some(Fault::new(&format!("{}.command", job.task_field(at)), &problem))
    })
}

fn has_directives(script: &Path) -> bool {
    read_header(script).is_some_and(|header| slurm::has_directives(&header))
}

/// The file that a command runs, by itself or as the argument of a shell.
fn script_file(command: &[String]) -> Option<&String> {
    match command {
        [shell, rest @ ..] if is_shell(shell) => {
            let is_short = |word: &str| word.starts_with('-') && !word.starts_with("--");
            let is_text = |word: &str| is_short(word) && word.ends_with('c');
            let is_option = |word: &str| word.starts_with('-') || word == "pipefail";
            // With `-n`, the shell only checks the syntax.
            let is_check = |word: &str| is_short(word) && word.contains('n');
            rest.iter()
                .take_while(|word| !is_text(word.as_str()) && !is_check(word.as_str()))
                .find(|word| !is_option(word.as_str()))
        }
        [script, ..] if script.contains('/') => Some(script),
        _ => None,
    }
}

fn read_header(script: &Path) -> Option<Vec<u8>> {
    // Reading a pipe would block, or take its data.
    if !script.is_file() {
        return None;
    }
    let mut header = Vec::new();
    File::open(script).ok()?.take(HEADER_BYTES).read_to_end(&mut header).ok()?;
    Some(header)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_script_for_sbatch_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let is_refused = |line: &str| {
            let mut task = TaskSpec::new(line.split(' ').map(str::to_owned).collect());
            task.cwd = dir.path().display().to_string();
            refuse(&task).is_err()
        };
        fs::write(dir.path().join("job.sh"), "#!/bin/sh\n#SBATCH -a 1-3\n").unwrap();
        fs::write(dir.path().join("submit.sh"), "sbatch <<END\n#SBATCH -a 1-3\nEND\n").unwrap();
        for line in ["./job.sh", "bash job.sh", "/bin/bash -l job.sh a", "bash --norc job.sh -n"] {
            assert!(is_refused(line), "{line}");
        }
        for line in [
            "cat job.sh",
            "env ./job.sh",
            "sh -c ./job.sh",
            "sh submit.sh job.sh",
            "bash -n job.sh",
        ] {
            assert!(!is_refused(line), "{line}");
        }
    }
}
