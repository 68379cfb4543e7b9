//! `windlass apply`: registers the jobs of job files.

use std::path::PathBuf;

use client::{Client, Target};
use proto::api::ApplyJobsResponse;

use crate::failure::Failure;
use crate::register::{self, Registration};
use crate::show::out;

const EXAMPLES: &str = "\
Examples:
  windlass apply nightly.yaml
  windlass apply jobs/ --reason \"$(git log -1 --format=%h)\"
  windlass apply jobs/ --source infra --prune
  windlass apply jobs/ --namespace staging --env BUCKET=test
  windlass apply nightly.yaml --if-version 3

Either all files are applied, or none. A file that equals the current version
changes nothing. `windlass help job-file` describes the format.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Job files in YAML or JSON, or directories of them (`-`: stdin)
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Apply only if the job's current version is N (0: a new job)
    #[arg(long, value_name = "N")]
    if_version: Option<u64>,
    #[command(flatten)]
    source: register::Source,
    #[command(flatten)]
    environment: register::Environment,
    /// Also replace jobs that belong to NAME; new jobs are yours
    #[arg(long, value_name = "NAME")]
    owner: Option<String>,
    /// Record a reason with the version
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let Args { files, if_version, source, environment, owner, reason, json } = args;
    let source = environment.source(source);
    source.check(&files)?;
    let files = environment.read(&files)?;
    let mut client = Client::connect(&target).await?;
    let mut registration = Registration {
        if_version,
        reason,
        source,
        owner,
        reset_variables: environment.reset_variables,
        ..Registration::default()
    };
    registration.add(&mut client, &files).await?;
    let applied = registration.send_and_prune(&client).await;
    let ApplyJobsResponse { jobs, removed } =
        applied.map_err(|status| registration.failure_in(&files, &client, &status))?;
    if json {
        out::json(&json::AppliedJobs { removed, ..json::AppliedJobs::new(&jobs, jobfile::diff) })?;
        register::warn(&jobs);
    } else {
        register::print(&jobs, false)?;
        removed.iter().try_for_each(|job| out::line(format!("{job}: removed")))?;
    }
    Ok(0)
}
