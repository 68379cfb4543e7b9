//! `srun`: runs tasks as a step of the job that it is called in, or else of a new one.

mod allocation;
mod flags;
mod inside;
mod link;
mod order;
mod outside;
mod step_file;

use std::ffi::OsString;
use std::fs::File;

use allocation::Allocation;
use client::failure::Failure;
pub(crate) use flags::Flags;

use crate::command::{GetContext, failed, parse_with_matches};
use crate::job::attended;
use crate::{manual, step};

pub(crate) async fn execute(words: &[OsString], context: GetContext) -> Result<u8, Failure> {
    let job = Allocation::current();
    let mut flags = parse(words, job.as_ref())?;

    if let Some(path) = flags.input.take_if(|who| !matches!(who.as_str(), "all" | "none")) {
        let file = File::open(&path).map_err(failed(&format!("read `{path}`")))?;
        rustix::stdio::dup2_stdin(file).map_err(|error| failed("read its input")(error.into()))?;
    }
    if flags.pty && !client::terminal::is_there() {
        eprintln!("srun: error: Not using a pseudo-terminal, disregarding --pty option");
        flags.pty = false;
    }

    if let Some(id) = &flags.jobid {
        require_current_job(id, job.as_ref())?;
    }

    let Some(job) = job else { return outside::execute(flags, context()?).await };
    if flags.job.dependency.is_some() || flags.job.begin.is_some() || flags.job.hold {
        return Err(Failure::new(
            "--dependency, --begin and --hold are not supported inside of a job",
        )
        .hint("give them to `sbatch`"));
    }

    step::name_process();
    inside::execute(job, flags, context).await
}

/// Refuses a `--jobid` that does not name the job in which `srun` runs.
fn require_current_job(id: &str, job: Option<&Allocation>) -> Result<(), Failure> {
    let variable = |name| job?.variables.get(name).map(String::as_str);
    if [variable("JOB_ID"), variable("ARRAY_JOB_ID")].contains(&Some(id)) {
        return Ok(());
    }

    let selector = crate::forms::ids::parse(id).map_or(id.to_owned(), |id| id.to_string());
    Err(Failure::new("--jobid: a step can only be started inside of its job")
        .hint(format!("`windlass exec '{selector}'` opens a shell there")))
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
    let (mut flags, _) = parse_with_matches::<Flags>("srun", &all)?;
    flags.command = words[words.len() - flags.command.len()..].to_vec();
    Ok(flags)
}
