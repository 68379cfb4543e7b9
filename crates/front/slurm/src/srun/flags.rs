//! The flags of `srun`.

use std::ffi::OsString;

use crate::job::JobFlags;

const SHELLS: [&str; 8] = ["sh", "bash", "dash", "zsh", "ksh", "csh", "tcsh", "fish"];

#[derive(clap::Args, Debug)]
pub(crate) struct Flags {
    /// Begin each line with the rank of its task
    #[arg(short, long)]
    pub(super) label: bool,
    /// Who gets standard input: `all` tasks (default) or `none`; or a file for all
    #[arg(short, long, value_name = "WHO", value_parser = input)]
    pub(super) input: Option<String>,
    /// Kill all tasks as soon as one fails
    #[arg(short = 'K', long, num_args = 0..=1, require_equals = true, default_missing_value = "1", value_name = "0|1", value_parser = ["0", "1"])]
    pub(super) kill_on_bad_exit: Option<String>,
    /// Share CPUs with other steps instead of waiting for them
    #[arg(long)]
    pub(super) overlap: bool,
    /// Only `none`, which lets each task of a program for MPI run by itself; `mpirun` makes one world
    #[arg(long, value_name = "TYPE", value_parser = mpi)]
    pub(super) mpi: Option<String>,
    /// The same as `--mpi=none`, for `mpirun`
    #[arg(long)]
    pub(super) external_launcher: bool,
    /// Give a single task your terminal; of a shell, only the first task is started
    #[arg(long)]
    pub(super) pty: bool,
    /// Kill all tasks this long after the first one has ended; 0 for never
    #[arg(short = 'W', long, value_name = "SECONDS")]
    pub(super) wait: Option<u32>,
    /// Start the step in this running job
    #[arg(long, value_name = "ID")]
    pub(super) jobid: Option<String>,
    /// Let the tasks of a step see the job's numbers of tasks and nodes, not those of the step
    #[arg(short = 'E', long)]
    pub(super) preserve_env: bool,
    /// Begin at this node of the job, counted from 0
    #[arg(short, long, value_name = "N")]
    pub(super) relative: Option<usize>,
    #[command(flatten)]
    pub(super) waiting: crate::job::attended::Waiting,
    #[command(flatten)]
    pub(super) job: JobFlags,
    /// The command and its arguments
    #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
    pub(super) command: Vec<OsString>,
}

impl Flags {
    pub(super) fn asks_for_several_tasks(&self) -> bool {
        let JobFlags { ntasks, ntasks_per_node, nodes, .. } = self.job;
        ntasks.or(ntasks_per_node.max(nodes)) > Some(1)
    }

    /// Whether the command is a shell that reads its input. Without the terminal, it would end at once.
    pub(super) fn starts_shell(&self) -> bool {
        let words: Vec<_> = self.command.iter().map(|word| word.to_string_lossy()).collect();
        let program = words[0].rsplit('/').next().unwrap_or_default();
        let is_option = |word: &str| word.starts_with('-');
        SHELLS.contains(&program) && words[1..].iter().all(|word| is_option(word))
    }
}

fn input(text: &str) -> Result<String, String> {
    match text.parse::<u32>() {
        Ok(_) => Err("a single task is not supported; write `all`, `none` or a file".to_owned()),
        Err(_) => Ok(text.to_owned()),
    }
}

fn mpi(text: &str) -> Result<String, String> {
    match text {
        "none" => Ok(text.to_owned()),
        _ => {
            Err("Windlass has no PMI; start the program with `mpirun` inside of `sbatch`"
                .to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{parse, words};

    #[test]
    fn only_a_bare_shell_can_do_without_its_other_tasks() {
        for (line, is_several, is_shell) in [
            ("-n4 /bin/bash -l", true, true),
            ("-N2 bash -c true", true, false),
            ("-N2 -n1 python", false, false),
            ("-c4 python", false, false),
        ] {
            let flags: Flags = parse("srun", &words(line)).unwrap();
            assert_eq!(
                (flags.asks_for_several_tasks(), flags.starts_shell()),
                (is_several, is_shell),
                "{line}"
            );
        }
    }
}
