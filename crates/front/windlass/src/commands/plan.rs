//! `windlass plan`: checks job files, and shows what applying them would change.

use std::path::PathBuf;

use client::{Client, Target};
use proto::api::{AppliedJob, ApplyJobsResponse};

use crate::failure::{Failure, exit};
use crate::register::{self, Registration};
use crate::show::table::printable;
use crate::show::{diff, out};

const EXIT_CODES: &str = "\
Exit codes: 0 if nothing would change, 1 if something would, 255 if a file has
faults or the plan cannot be made.";

const EXAMPLES: &str = "\
Examples:
  windlass plan nightly.yaml
  windlass plan jobs/ --json

`windlass help job-file` describes the format.";

/// With more tasks than this, those that would go to the same nodes share a line.
const TASK_LINES_MAX: usize = 20;

#[derive(clap::Args, Debug)]
#[command(after_help = EXIT_CODES, after_long_help = format!("{EXIT_CODES}\n\n{EXAMPLES}"))]
pub(crate) struct Args {
    /// Job files in YAML or JSON, or directories of them (`-`: stdin)
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    #[command(flatten)]
    source: register::Source,
    #[command(flatten)]
    environment: register::Environment,
    /// Also replace jobs that belong to NAME; new jobs are yours
    #[arg(long, value_name = "NAME")]
    owner: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    plan(args, target).await.map_err(|failure| Failure { exit: exit::NO_PLAN, ..failure })
}

async fn plan(args: Args, target: Target) -> Result<u8, Failure> {
    args.source.check(&args.files)?;
    let files = args.environment.read(&args.files)?;
    let mut client = Client::connect(&target).await?;
    let source = args.environment.source(args.source);
    let mut registration = Registration {
        dry_run: true,
        source,
        owner: args.owner,
        reset_variables: args.environment.reset_variables,
        ..Registration::default()
    };
    registration.add(&mut client, &files).await?;
    let planned = registration.send_and_prune(&client).await;
    let ApplyJobsResponse { jobs: planned, removed } =
        planned.map_err(|status| registration.failure_in(&files, &client, &status))?;
    let plan = json::AppliedJobs { removed, ..json::AppliedJobs::new(&planned, jobfile::diff) };
    if args.json {
        out::json(&plan)?;
    } else {
        let texts = planned.iter().zip(&plan.jobs).map(|(job, shown)| text(job, shown));
        let removed = plan.removed.iter().map(|job| format!("{job}: would be removed\n"));
        out::data(removed.chain(texts).collect::<Vec<_>>().join("\n"))?;
    }
    register::warn(&planned);
    Ok(u8::from(!plan.removed.is_empty() || planned.iter().any(|job| job.changed)))
}

fn text(job: &AppliedJob, shown: &json::AppliedJob) -> String {
    let changes = shown.diff.as_deref().unwrap_or_default();
    let what = match job.version {
        version if !job.changed => format!("no change to version {version}"),
        1 => "would be registered".to_owned(),
        version if changes.is_empty() => {
            format!(
                "would be version {version}, with another author, source, `--env` or other secrets"
            )
        }
        version => format!("would be version {version}"),
    };
    let mut text = format!(
        "{}: {what}{}\n{}",
        job.job,
        register::outlook(job, system::now_ms()),
        diff::colored(changes)
    );

    // In a job with many tasks, those with the same placement share a line.
    let is_many = shown.tasks.len() > TASK_LINES_MAX;
    let mut places: Vec<(&str, usize, String)> = Vec::new();
    for task in &shown.tasks {
        let place = placement(task);
        match places.iter_mut().find(|(.., other)| is_many && *other == place) {
            Some((_, others, _)) => *others += 1,
            None => places.push((&task.task, 0, place)),
        }
    }

    for (task, others, place) in places {
        text.push_str(&match others {
            0 => format!("task {task} {place}\n"),
            others => format!("task {task} and {others} more {place}\n"),
        });
    }
    text
}

/// Says where a task could run, in words that follow its name.
fn placement(task: &json::TaskNodes) -> String {
    let more = (task.free + task.busy) as usize - task.nodes.len();
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    let nodes = format!("{}{more}", task.nodes.join(", "));

    let place = match (task.free, task.busy) {
        _ if !task.obstacles.is_empty() => {
            format!("cannot run now: {}", printable(&task.obstacles.join("; ")))
        }
        (0, 0) if !task.pools.is_empty() => {
            format!("would wait for a machine of the pool {}", task.pools.join(" or "))
        }
        (0, 0) => "would wait: no node that takes work is suitable".to_owned(),
        (0, _) => format!("would wait for room on {nodes}"),
        (_, 0) => format!("can run now on {nodes}"),
        (free, _) => format!("can run on {nodes}; now on {free} of them"),
    };

    match task.unenforced.as_slice() {
        [] => place,
        nodes => format!("{place}; its limits are not enforced on {}", nodes.join(", ")),
    }
}
