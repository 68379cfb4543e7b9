//! Slurm's commands, which this program answers to when it is called by one of their names.
//!
//! They exist so that Snakemake, Nextflow, Dask and old scripts run unchanged, and follow Slurm 22.05.
//! They must never know more of a node than its public API, accept a flag without saying what it
//! does, or write to stderr when `sbatch` or `squeue` has done all that it was asked for: their
//! callers read that as output.

mod accounts;
mod command;
mod forms;
mod job;
mod lines;
mod manual;
mod partitions;
#[cfg(test)]
mod reference;
mod rows;
mod sacct;
mod salloc;
mod sbatch;
mod scancel;
mod scontrol;
mod seff;
mod sinfo;
mod squeue;
mod srun;
mod step;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use client::failure::Failure;
pub use command::Context;
use model::job::slurm::JOIN_COMMAND;
pub use sbatch::has_directives;

/// The names of the commands.
pub const COMMANDS: [&str; 11] = [
    "sbatch", "squeue", "sacct", "scancel", "scontrol", "sinfo", "srun", "salloc", "sacctmgr",
    "sshare", "seff",
];

/// Runs the command that the first of `words` names; `None` if it is none of Slurm's. `context` is
/// called only by commands that need a node.
pub fn start(words: &[OsString], context: fn() -> Result<Context, Failure>) -> Option<ExitCode> {
    let (program, words) = words.split_first()?;
    let name = match words {
        [only] if only == step::STEP => step::STEP,
        [only] if only == step::TERMINAL_STEP => {
            let code = step::execute_at_terminal()
                .unwrap_or_else(|failure| command::report("srun", &failure));
            return Some(ExitCode::from(code));
        }
        [first, rest @ ..] if first == JOIN_COMMAND[1] => {
            return Some(ExitCode::from(command::report("srun", &srun::join_job(rest))));
        }
        _ => Path::new(program).file_name()?.to_str().filter(|name| COMMANDS.contains(name))?,
    };
    let run = async {
        match name {
            "sbatch" => sbatch::execute(words, context).await,
            "squeue" => squeue::execute(words, context).await,
            "sacct" => sacct::execute(words, context).await,
            "scancel" => scancel::execute(words, context).await,
            "scontrol" => scontrol::execute(words, context).await,
            "seff" => seff::execute(words, context).await,
            "sinfo" => sinfo::execute(words, context).await,
            "srun" => srun::execute(words, context).await,
            "salloc" => salloc::execute(words, context).await,
            "sacctmgr" => accounts::sacctmgr(words),
            "sshare" => accounts::sshare(words),
            _ => step::execute(),
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result = runtime.map_err(command::failed("start")).and_then(|runtime| {
        let result = runtime.block_on(run);
        runtime.shutdown_background();
        result
    });
    Some(ExitCode::from(result.unwrap_or_else(|failure| command::report(name, &failure))))
}
