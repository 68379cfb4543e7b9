//! `windlass trigger`: the webhooks and watches of registered jobs.

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use model::text::exact_duration_ms;
use proto::api::{ChangeTriggersRequest, ListTriggersRequest, ListTriggersResponse, TriggerStatus};
use proto::job::TriggerEvent;
use proto::record::control_triggers::Verb;

use crate::failure::Failure;
use crate::show::table::{Align, Table, printable};
use crate::show::{out, time};
use crate::{complete, user};

const EXAMPLES: &str = "\
Examples:
  windlass trigger ls
  windlass trigger history deploy
  windlass trigger pause load --reason 'the database is being moved'

A job file gives a job its `webhook` or its `watch`: see `windlass help triggers`.";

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
    /// List the jobs that have a webhook or a watch (the default)
    Ls(ListArgs),
    /// Show the outcome of a job's last 100 deliveries and keys
    History(HistoryArgs),
    /// Pause a job's watch and webhook; deliveries start no run
    Pause(ChangeArgs),
    /// Resume a job's webhook and watch, and catch up on new keys
    Resume(ChangeArgs),
    /// Forget keys that the watch no longer prints, so that they can run again
    Forget(ChangeArgs),
}

#[derive(clap::Args, Debug)]
struct ListArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
struct HistoryArgs {
    /// Name of the job
    #[arg(add = ArgValueCandidates::new(complete::jobs))]
    job: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
struct ChangeArgs {
    /// Name of the job
    #[arg(add = ArgValueCandidates::new(complete::jobs))]
    job: String,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let client = Client::connect(&target).await?;
    match args.command.unwrap_or(Command::Ls(args.list)) {
        Command::Ls(ListArgs { json: true }) => {
            out::json(&json::Triggers::from(&fetch(&client, String::new()).await?))
        }
        Command::Ls(_) => list(&fetch(&client, String::new()).await?.triggers),
        Command::History(HistoryArgs { job, json }) => {
            let status = fetch(&client, job).await?.triggers.pop().unwrap_or_default();
            if json { out::json(&json::Trigger::from(&status)) } else { history(&status) }
        }
        Command::Pause(args) => change(&client, args, Verb::Pause).await,
        Command::Resume(args) => change(&client, args, Verb::Resume).await,
        Command::Forget(args) => change(&client, args, Verb::Forget).await,
    }
    .map(|()| 0)
}

async fn fetch(client: &Client, job: String) -> Result<ListTriggersResponse, Failure> {
    let answer = client.jobs().list_triggers(ListTriggersRequest { job }).await;
    Ok(answer.map_err(|status| client.failure("list triggers", &status))?.into_inner())
}

async fn change(
    client: &Client,
    ChangeArgs { job, reason, json }: ChangeArgs,
    verb: Verb,
) -> Result<(), Failure> {
    let what = format!("change the triggers of `{job}`");
    let mut jobs = client.jobs();
    let request = ChangeTriggersRequest { job, reason, actor: user::actor() };
    let (answer, done) = match verb {
        Verb::Pause => (jobs.pause_triggers(request).await, "paused"),
        Verb::Resume => (jobs.resume_triggers(request).await, "resumed"),
        Verb::Forget => (
            jobs.forget_keys(request).await,
            "its failed runs are forgotten, and the next look forgets the keys that are gone",
        ),
    };
    let status = answer.map_err(|status| client.failure(&what, &status))?.into_inner();

    if json {
        return out::json(&json::Trigger::from(&status));
    }

    let mut line = format!("{}: {done}", status.job);
    if !status.is_authorized
        && verb != Verb::Pause
        && let Some(why) = trouble(&status)
    {
        line.push_str(&format!(", but {why}"));
    }
    if verb == Verb::Resume
        && let Some(missed) = missed(&status)
    {
        line.push_str(&format!("; {missed}, see `windlass trigger history {}`", status.job));
    }
    out::line(line)
}

/// What keeps them from starting runs, if anything does.
fn trouble(status: &TriggerStatus) -> Option<String> {
    let text = match (&status.paused, &status.watch) {
        (Some(because), _) => format!("paused by {}: {}", because.actor, because.reason)
            .trim_end_matches(": ")
            .to_owned(),
        _ if !status.is_authorized => {
            "its author no longer has permission; apply the job again".to_owned()
        }
        (_, Some(watch)) if watch.failures > 0 => {
            format!("failed looks in a row: {}; {}", watch.failures, watch.error)
        }
        _ => return None,
    };
    Some(printable(&text.replace('\n', " ")).to_string())
}

/// Says that deliveries were missed, which their sender may show as successes.
fn missed(status: &TriggerStatus) -> Option<String> {
    match status.missed_deliveries {
        0 => None,
        1 => Some("1 delivery has started no run".to_owned()),
        count => Some(format!("{count} deliveries have started no run")),
    }
}

/// All that is wrong with the triggers of a job.
fn problems(status: &TriggerStatus) -> Option<String> {
    match (trouble(status), missed(status)) {
        (Some(trouble), Some(missed)) => Some(format!("{trouble}; {missed}")),
        (trouble, missed) => trouble.or(missed),
    }
}

fn result(event: &TriggerEvent) -> String {
    let detail = printable(&event.detail).to_string();
    match event.run {
        Some(run) if detail.is_empty() => format!("run {run}"),
        Some(run) => format!("run {run} {detail}"),
        None => detail,
    }
}

fn list(all: &[TriggerStatus]) -> Result<(), Failure> {
    let mut table =
        Table::new(&["JOB", "WEBHOOK", "WATCH", "LAST", "STATE"].map(|title| (title, Align::Left)));
    let or_dash = |text: Option<String>| {
        text.filter(|text| !text.is_empty()).unwrap_or_else(|| "-".to_owned())
    };
    for status in all {
        let watch = status.watch.as_ref().map(|watch| {
            format!("every {}, keys: {}", exact_duration_ms(watch.every_ms), watch.keys)
        });
        let last = status
            .events
            .first()
            .map(|event| format!("{} {}", event.outcome, time::ago(system::now_ms(), event.at_ms)));
        let state = problems(status).unwrap_or_else(|| "active".to_owned());
        table.row(vec![
            status.job.clone(),
            or_dash(Some(status.webhook.clone())),
            or_dash(watch),
            or_dash(last),
            state,
        ]);
    }
    out::data(table.render())
}

fn history(status: &TriggerStatus) -> Result<(), Failure> {
    let mut table = Table::new(
        &["TIME", "FROM", "ID OR KEY", "OUTCOME", "RESULT"].map(|title| (title, Align::Left)),
    );
    for event in status.events.iter().rev() {
        let at = model::instant::rfc3339_seconds(event.at_ms);
        let id = printable(&event.id).to_string();
        table.row(vec![at, event.sender.clone(), id, event.outcome.clone(), result(event)]);
    }
    out::data(table.render())?;
    problems(status).map_or(Ok(()), out::line)
}
