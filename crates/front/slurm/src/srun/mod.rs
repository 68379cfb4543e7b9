//! `srun`: runs tasks as a step of the job that it is called in, or else of a new one.

mod allocation;
mod flags;
mod inside;
mod link;
mod order;
mod outside;
mod step_file;

use std::ffi::OsString;

use allocation::Allocation;
use clap::Args;
use client::failure::Failure;
use flags::{Flags, OF_STEPS};

use crate::command::{GetContext, parse_with_matches};
use crate::job::JobFlags;
use crate::step;

pub(crate) async fn execute(words: &[OsString], context: GetContext) -> Result<u8, Failure> {
    let (mut flags, matches) = parse_with_matches::<Flags>("srun", words)?;
    let Some(job) = Allocation::current() else { return outside::execute(flags, context()?).await };
    let of_jobs = JobFlags::augment_args(clap::Command::new("srun"));
    let is_given =
        |id: &str| matches.value_source(id) == Some(clap::parser::ValueSource::CommandLine);
    let mut others =
        of_jobs.get_arguments().filter(|arg| !OF_STEPS.contains(&arg.get_id().as_str()));
    if let Some(flag) =
        others.find(|arg| is_given(arg.get_id().as_str())).and_then(clap::Arg::get_long)
    {
        return Err(Failure::new(format!("--{flag} is not supported inside of a job"))
            .hint("give it to `sbatch`"));
    }
    let variable = std::env::var("SRUN_CPUS_PER_TASK").ok().and_then(|cpus| cpus.parse().ok());
    flags.job.cpus_per_task = flags.job.cpus_per_task.or(variable).filter(|cpus| *cpus > 0);
    step::name_process();
    inside::execute(job, flags, context).await
}
