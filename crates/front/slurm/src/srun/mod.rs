//! `srun`: runs tasks as a step of the job that it is called in, or else of a new one.

mod allocation;
mod flags;
mod inside;
mod join;
mod link;
mod order;
mod outside;
mod step_file;

use std::ffi::OsString;
use std::fs::File;

use allocation::Allocation;
use client::failure::Failure;
pub(crate) use flags::Flags;
pub(crate) use join::join_job;
use model::NodeSelection;
use rustix::fs::Mode;

use crate::command::{GetContext, failed, parse_with_matches, require_this_cluster};
use crate::forms::ids;
use crate::job::{attended, shape};
use crate::{manual, partitions, step};

pub(crate) async fn execute(words: &[OsString], context: GetContext) -> Result<u8, Failure> {
    let job = Allocation::current();
    let mut flags = parse(words, job.as_ref())?;
    match (&flags.jobid, &job) {
        (Some(id), Some(job)) => require_current_job(id, job)?,
        (Some(_), None)
            if flags.job.export.as_deref().is_some_and(crate::job::export::takes_own) =>
        {
            return Err(Failure::new(
                "--export: with `--jobid`, the step cannot get your variables",
            )
            .hint(
                "give each value, as in `--export=NAME=\"$NAME\"`; the step has those of its job",
            ));
        }
        (Some(id), None) => {
            let mask = flags.job.umask.unwrap_or_else(client::own_umask);
            let mut all = vec![OsString::from(format!("--umask={mask:03o}"))];
            all.extend_from_slice(words);
            return join::execute(id, flags.pty, &all, &context()?).await;
        }
        (None, _) => {}
    }

    if let Some(path) = flags.input.take_if(|who| !matches!(who.as_str(), "all" | "none")) {
        let file = File::open(&path).map_err(failed(&format!("read `{path}`")))?;
        rustix::stdio::dup2_stdin(file).map_err(|error| failed("read its input")(error.into()))?;
    }
    if flags.pty && !client::terminal::is_there() {
        eprintln!("srun: error: Not using a pseudo-terminal, disregarding --pty option");
        flags.pty = false;
    }

    if flags.pty && flags.asks_for_several_tasks() && !flags.starts_shell() {
        return Err(Failure::new("--pty starts only one task").hint(
            "ask for one with `-n1`, and for its CPUs with `-c`; or start the tasks from `salloc`",
        ));
    }

    if job.is_none() && std::env::var_os("SLURM_JOB_ID").is_some_and(|id| !id.is_empty()) {
        return Err(Failure::new("`SLURM_JOB_ID` is set, but this is not inside of that job")
            .hint("unset it to submit a new job; `--jobid ID` starts a step in a running one"));
    }

    let Some(job) = job else { return outside::execute(flags, context()?).await };
    if flags.job.dependency.is_some() || flags.job.begin.is_some() || flags.job.hold {
        return Err(Failure::new(
            "--dependency, --begin and --hold are not supported inside of a job",
        )
        .hint("give them to `sbatch`"));
    }

    if flags.job.constraint.is_some() {
        exclude_unsuitable(&mut flags, &job, context).await?;
    }
    if let Some(mask) = flags.job.umask {
        rustix::process::umask(Mode::from_bits_truncate(mask));
    }

    step::name_process();
    inside::execute(job, flags, context).await
}

/// Keeps a step from those nodes of its job that do not meet its `--constraint`.
async fn exclude_unsuitable(
    flags: &mut Flags,
    job: &Allocation,
    context: GetContext,
) -> Result<(), Failure> {
    let constraints =
        shape::labels("--constraint", flags.job.constraint.as_deref()).map_err(Failure::new)?;
    let selection = NodeSelection { constraints, ..NodeSelection::default() };
    let nodes = partitions::nodes(&mut context()?.connect().await?).await?;
    let unsuitable = nodes.into_iter().filter(|node| !partitions::is_suitable(node, &selection));

    let mut excluded = Vec::from_iter(flags.job.exclude.take());
    excluded.extend(unsuitable.map(|node| node.name).filter(|name| job.names.contains(name)));
    flags.job.exclude = Some(excluded.join(","));
    Ok(())
}

/// Refuses a `--jobid` that does not name the job in which `srun` runs.
fn require_current_job(id: &str, job: &Allocation) -> Result<(), Failure> {
    let variable = |name| job.variables.get(name).map_or("", String::as_str);
    let element = format!("{}_{}", variable("ARRAY_JOB_ID"), variable("ARRAY_TASK_ID"));
    let wanted = ids::parse(id).map_err(Failure::new)?;
    let own = [variable("JOB_ID"), variable("ARRAY_JOB_ID"), &element];
    if own.into_iter().any(|own| ids::parse(own).is_ok_and(|own| own == wanted)) {
        return Ok(());
    }

    Err(Failure::new("--jobid: a job can start steps only in itself")
        .hint("call `srun --jobid` from outside of any job"))
}

/// A variable that only repeats the size of the job is no flag: a step that names some of its nodes has their tasks.
fn parse(words: &[OsString], job: Option<&Allocation>) -> Result<Flags, Failure> {
    let counts = |name: &str, value: &str| {
        let name = name.trim_start_matches("SLURM_");
        let is_size =
            ["N", "JOB_", "GPUS", "MEM_", "CPUS_"].iter().any(|prefix| name.starts_with(prefix));
        !is_size || job.and_then(|job| job.variables.get(name)).is_none_or(|own| own != value)
    };
    let mut all = manual::of("srun").flags_of_variables(counts);
    all.extend(words.iter().map(attended::with_equals));
    let (mut flags, matches) = parse_with_matches::<Flags>("srun", &all)?;
    require_this_cluster(&matches)?;
    flags.command = words[words.len() - flags.command.len()..].to_vec();
    Ok(flags)
}
