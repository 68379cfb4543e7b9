//! `srun --jobid` outside of a job: calls the same `srun` inside of it, on its first node.
//!
//! The cluster knows nothing of steps, so this is a command of `exec`, and needs the same permission. The caller's
//! variables stay behind, because the audit log has the words of such a command.

use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;

use backoff::Backoff;
use client::failure::Failure;
use gang_exec::PROGRAM;
use model::job::slurm::{JOIN_COMMAND, MAIN_PID, STEP_PARENT};
use proto::api::ListSlurmJobsRequest;
use task_variables::slurm::ALLOCATION;

use crate::command::{Context, failed};
use crate::rows::{self, PENDING};

/// The first and the longest pause while a job that has started has yet to execute its script.
const PAUSES: Backoff = Backoff::ms(5, 200);
const TRIES_MAX: u32 = 100;

/// `words` are all arguments of `srun`.
pub(super) async fn execute(
    id: &str,
    wants_terminal: bool,
    words: &[OsString],
    context: &Context,
) -> Result<u8, Failure> {
    let mut client = context.connect().await?;
    let request = ListSlurmJobsRequest { ids: rows::selectors(&[id])?, ..Default::default() };
    let jobs = rows::list(&mut client, request).await?;

    let refuse = |why| Failure::new(format!("Unable to confirm allocation for job {id}: {why}"));
    let row = match Vec::from_iter(rows::rows(&jobs))[..] {
        [] if jobs.is_empty() => return Err(refuse("Invalid job id specified")),
        [] => return Err(refuse("Job/step already completing or completed")),
        [row] if row.state() == PENDING => return Err(refuse("Job is pending execution")),
        [row] => row,
        [first, ..] => {
            let hint = format!("name one of its elements, as `{}_INDEX`", first.job.run);
            return Err(refuse("it is an array").hint(hint));
        }
    };
    let element = match row.index() {
        Some(index) => format!("{}[{index}]", row.job.run),
        None if row.job.nodes > 1 => format!("{}[0]", row.job.run),
        None => row.job.run.to_string(),
    };

    let directory = (context.directory)().unwrap_or_default();
    let head = JOIN_COMMAND.into_iter().chain([directory.as_str()]).map(OsString::from);
    let command = client::exec::Command {
        id: element,
        words: head.chain(words.iter().cloned()).collect(),
        actor: context.actor(),
        has_terminal: wants_terminal && client::terminal::is_there(),
    };
    let write = |bytes: Vec<u8>| {
        io::stdout().write_all(&bytes).and_then(|()| io::stdout().flush()).map_err(failed("write"))
    };
    command.run(&client, write).await
}

/// Runs inside of the job, and becomes `srun`. `words` are the caller's directory and the arguments. Returns only if
/// that fails.
pub(crate) fn join_job(words: &[OsString]) -> Failure {
    let Some((directory, arguments)) = words.split_first() else {
        return Failure::new("this is an internal command: `srun --jobid` runs it");
    };
    let environment = match environment_of_job() {
        Ok(environment) => environment,
        Err(failure) => return failure,
    };

    let mut command = std::process::Command::new(PROGRAM);
    command.arg0(STEP_PARENT).args(arguments).env_clear().envs(variables(&environment));
    if let Ok(term) = std::env::var("TERM") {
        command.env("TERM", term);
    }
    match std::env::set_current_dir(directory) {
        Ok(()) => _ = command.env("PWD", directory),
        Err(error) => eprintln!(
            "srun: error: cannot enter `{}` on the job's node: {error}; using the job's directory",
            directory.display()
        ),
    }
    failed("start the step")(command.exec())
}

/// The variables with which the job's main process has started. Those of `exec` lack what its prologue adds.
fn environment_of_job() -> Result<Vec<u8>, Failure> {
    let hint = "`windlass exec` runs a command in any task";
    let pid = std::env::var(MAIN_PID).ok();
    let Some(pid) = pid.filter(|_| std::env::var_os("SLURM_JOB_NAME").is_some()) else {
        return Err(
            Failure::new("--jobid: this is no job of `sbatch`, `salloc` or `srun`").hint(hint)
        );
    };

    let mut pauses = PAUSES;
    for _ in 0..TRIES_MAX {
        let environment = std::fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        if variables(&environment).any(|(name, _)| name == ALLOCATION) {
            return Ok(environment);
        }
        std::thread::sleep(pauses.failed());
    }
    Err(Failure::new("--jobid: the job's script has not started, or has cleared its variables")
        .hint(hint))
}

fn variables(environment: &[u8]) -> impl Iterator<Item = (&OsStr, &OsStr)> {
    environment.split(|byte| *byte == 0).filter_map(|variable| {
        let at = variable.iter().position(|byte| *byte == b'=')?;
        Some((OsStr::from_bytes(&variable[..at]), OsStr::from_bytes(&variable[at + 1..])))
    })
}
