//! `windlass job`: registered jobs and their versions.

use std::collections::BTreeSet;

use clap_complete::ArgValueCandidates;
use client::{Client, Target, is_disconnected};
use model::{JobDefinition, JobId};
use proto::api::{
    GetJobRequest, GetJobResponse, JobSummary, JobVersion, ListJobsRequest, RemoveJobRequest,
};

use crate::complete;
use crate::failure::{Failure, exit};
use crate::show::table::{Align, Table, printable};
use crate::show::{diff, out, time, undelivered};
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass job ls
  windlass job show nightly > nightly.yaml
  windlass job versions nightly --diff
  windlass job show nightly@2 | windlass apply - --reason 'back to 2'
  windlass job rm nightly weekly

`windlass apply FILE` registers a job, and `windlass run NAME` starts it.";

/// The number of jobs that one call asks for.
pub(crate) const PAGE: u32 = 1_000;

#[derive(clap::Args, Debug)]
#[command(args_conflicts_with_subcommands = true, after_long_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    list: ListArgs,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// List registered jobs (the default)
    Ls(ListArgs),
    /// Print a job as a job file
    Show(ShowArgs),
    /// List the versions of a job, with their authors
    Versions(VersionsArgs),
    /// Remove jobs and their schedules; their runs continue
    Rm(RemoveArgs),
    /// Print the JSON Schema of job files, for editors
    Schema,
}

#[derive(clap::Args, Debug)]
struct ListArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
struct ShowArgs {
    /// Name of the job; `nightly@2` for an earlier version
    #[arg(value_name = "NAME", add = ArgValueCandidates::new(complete::jobs))]
    job: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
struct VersionsArgs {
    /// Name of the job
    #[arg(value_name = "NAME", add = ArgValueCandidates::new(complete::jobs))]
    job: JobId,
    /// Show what each version has changed
    #[arg(long)]
    diff: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
struct RemoveArgs {
    /// Names of the jobs
    #[arg(value_name = "NAME", required = true, add = ArgValueCandidates::new(complete::jobs))]
    jobs: Vec<JobId>,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let client = Client::connect(&target);
    match args.command.unwrap_or(Command::Ls(args.list)) {
        Command::Ls(args) => list(&client.await?, args.json).await,
        Command::Show(args) => show(&client.await?, args).await,
        Command::Versions(args) => versions(&client.await?, args).await,
        Command::Rm(args) => return remove(&client.await?, args).await,
        Command::Schema => out::json(&jobfile::schema()),
    }
    .map(|()| 0)
}

/// The registered jobs of all pages.
pub(super) async fn all(client: &Client) -> Result<proto::api::ListJobsResponse, Failure> {
    let mut all = proto::api::ListJobsResponse::default();
    loop {
        let page =
            client.jobs().list_jobs(ListJobsRequest { limit: PAGE, after: all.next_after }).await;
        let page = page.map_err(|status| client.failure("list jobs", &status))?.into_inner();
        all.jobs.extend(page.jobs);
        all.next_after = page.next_after;
        if all.next_after.is_empty() {
            return Ok(all);
        }
    }
}

async fn list(client: &Client, json: bool) -> Result<(), Failure> {
    let all = all(client).await?;
    if json {
        return out::json(&json::RegisteredJobs::from(&all));
    }
    out::data(table(&all.jobs, system::now_ms()))?;
    all.jobs.iter().for_each(note_undelivered);
    if all.jobs.is_empty() {
        out::note("no job is registered; `windlass apply FILE` registers one");
    }
    Ok(())
}

fn note_undelivered(job: &JobSummary) {
    for alert in &job.undelivered {
        out::note(undelivered::line(alert, system::now_ms()));
    }
}

fn table(jobs: &[JobSummary], now_ms: u64) -> String {
    let left = Align::Left;
    let right = Align::Right;
    let columns = [
        ("NAME", left),
        ("VERSION", right),
        ("OWNER", left),
        ("APPLIED", left),
        ("NEXT", left),
        ("COMMAND", left),
    ];
    let mut table = Table::new(&columns);
    for job in jobs {
        let version = job.version.clone().unwrap_or_default();
        let next = if job.next_ms > 0 { time::until(now_ms, job.next_ms) } else { String::new() };
        table.row(vec![
            job.job.clone(),
            version.number.to_string(),
            job.owner.clone(),
            time::ago(now_ms, version.applied_ms),
            next,
            job.command.clone(),
        ]);
    }
    table.render()
}

/// Fetches a version of a job, and its definition.
pub(crate) async fn get(
    client: &Client,
    job: String,
) -> Result<(GetJobResponse, JobDefinition), Failure> {
    let what = format!("show `{job}`");
    let answer = client.jobs().get_job(GetJobRequest { job }).await;
    let answer = answer.map_err(|status| client.failure(&what, &status))?.into_inner();
    let definition = answer.definition.clone().unwrap_or_default().try_into();
    let unknown = |error| {
        Failure::new(format!("cannot {what}: {error}"))
            .hint("the node may have a newer version: see `windlass version`")
    };
    Ok((answer, definition.map_err(unknown)?))
}

async fn show(client: &Client, args: ShowArgs) -> Result<(), Failure> {
    let (answer, definition) = get(client, args.job).await?;
    if args.json {
        return out::json(&json::JobDetail::new(&answer, jobfile::to_value(&definition)));
    }
    let version = answer.versions.iter().find(|version| version.number == answer.version);
    let heading = version.map(|version| format!("# {}\n", heading(version))).unwrap_or_default();
    let source = answer.job.iter().filter(|job| !job.source.is_empty());
    let heading = heading
        + &source.map(|job| format!("# from the source {}\n", job.source)).collect::<String>();
    out::data(heading + &jobfile::to_yaml(&definition))?;
    answer.job.iter().for_each(note_undelivered);
    Ok(())
}

/// `version 3, applied by user:ann at …: why`.
fn heading(version: &JobVersion) -> String {
    let because = version.because.clone().unwrap_or_default();
    let colon = if because.reason.is_empty() { "" } else { ": " };
    let number = version.number;
    let at = time::human_utc_ms(version.applied_ms);
    printable(&format!(
        "version {number}, applied by {} at {at}{colon}{}",
        because.actor, because.reason
    ))
}

async fn versions(client: &Client, args: VersionsArgs) -> Result<(), Failure> {
    let (answer, mut definition) = get(client, args.job.to_string()).await?;
    if args.json {
        return out::json(&json::JobDetail::new(&answer, jobfile::to_value(&definition)));
    }

    if !args.diff {
        let left = Align::Left;
        let mut table = Table::new(&[
            ("VERSION", Align::Right),
            ("APPLIED", left),
            ("BY", left),
            ("REASON", left),
        ]);
        for version in answer.versions {
            let because = version.because.unwrap_or_default();
            let at = time::human_utc_ms(version.applied_ms);
            table.row(vec![version.number.to_string(), at, because.actor, because.reason]);
        }
        return out::data(table.render());
    }

    // The versions are listed newest first, and each is compared with its predecessor.
    for (at, version) in answer.versions.iter().enumerate() {
        let before = match answer.versions.get(at + 1) {
            Some(before) => Some(get(client, format!("{}@{}", args.job, before.number)).await?.1),
            None => None,
        };
        let changes = diff::colored(&jobfile::diff(before.as_ref(), &definition));
        out::data(format!("{}{}\n{changes}", if at > 0 { "\n" } else { "" }, heading(version)))?;
        definition = before.unwrap_or_default();
    }
    Ok(())
}

/// Removes all jobs that can be removed, and returns the exit code.
async fn remove(client: &Client, args: RemoveArgs) -> Result<u8, Failure> {
    let mut seen = BTreeSet::new();
    let mut left: Vec<&JobId> = args.jobs.iter().filter(|job| seen.insert(*job)).collect();

    // A job stays while another one needs it, and that one may come later in the list.
    loop {
        let mut refused = Vec::new();
        for &job in &left {
            let reason = args.reason.clone();
            let request = RemoveJobRequest { job: job.to_string(), reason, actor: user::actor() };
            match client.jobs().remove_job(request).await {
                Ok(answer) if args.json => out::json(&json::RegisteredJob::from(
                    &answer.into_inner().job.unwrap_or_default(),
                ))?,
                Ok(_) => out::line(format!("{job}: removed"))?,
                Err(status) => {
                    let failure = client.failure(&format!("remove `{job}`"), &status);
                    if is_disconnected(&status) {
                        return Err(failure);
                    }
                    refused.push((job, failure));
                }
            }
        }

        if refused.is_empty() {
            return Ok(0);
        }
        if refused.len() == left.len() {
            for (_, failure) in &refused {
                out::failure(failure);
            }
            return Ok(exit::FAILED);
        }
        left = refused.into_iter().map(|(job, _)| job).collect();
    }
}
