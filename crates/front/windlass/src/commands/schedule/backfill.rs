//! `windlass schedule backfill`: runs the ticks of a past range.

use calendar::Zone;
use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use model::level;
use proto::api::BackfillScheduleRequest;
use proto::job::Variable;

use super::list;
use crate::failure::Failure;
use crate::show::{out, time, title};
use crate::user;
use crate::{complete, zone};

const EXAMPLES: &str = "\
Examples:
  windlass schedule backfill nightly --from 2026-12-01 --to 2026-12-07 --dry-run
  windlass schedule backfill nightly --from 3d
  windlass schedule backfill nightly --missed --parallel 4
  windlass schedule backfill nightly --failed --param region=eu
  windlass schedule backfill nightly --cancel

Without `--missed` or `--failed`, each tick of the range runs, whether it has
run before or not. They run beside the regular ticks, and also while the
schedule is paused.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// Name of the job, or `JOB:SCHEDULE`
    #[arg(value_name = "NAME", add = ArgValueCandidates::new(complete::schedules))]
    schedule: String,
    /// Begin at TIME in the zone of the schedule: `2026-12-01`, or `3d` ago
    #[arg(long, value_name = "TIME", value_parser = checked, required_unless_present_any = ["cancel", "missed", "failed"])]
    from: Option<String>,
    /// End at TIME; a date includes its whole day (default: now)
    #[arg(long, value_name = "TIME", value_parser = checked)]
    to: Option<String>,
    /// Only ticks that were missed, skipped or refused, and have not run since
    #[arg(long)]
    missed: bool,
    /// Only ticks whose runs have failed, and have not succeeded since
    #[arg(long)]
    failed: bool,
    /// Give a parameter another value; it may contain `${schedule.tick}`
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = param)]
    params: Vec<Variable>,
    /// Run up to N ticks at once (default: one after another)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100))]
    parallel: Option<u32>,
    /// Only list the ticks
    #[arg(long)]
    dry_run: bool,
    /// Cancel the backfill ticks that have not started
    #[arg(long, conflicts_with_all = ["from", "to", "missed", "failed", "params", "parallel", "dry_run"])]
    cancel: bool,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

fn param(text: &str) -> Result<Variable, String> {
    let (name, value) = text.split_once('=').ok_or("a parameter is written NAME=VALUE")?;
    Ok(Variable { name: name.to_owned(), value: value.to_owned() })
}

/// Refuses a text that is a time in no zone.
fn checked(text: &str) -> Result<String, String> {
    timetable::parse_range(Some(text), None, &Zone::default(), 0).map(|_| text.to_owned())
}

/// The zone of the schedule. If the name stands for several, the node refuses the backfill.
async fn zone_of(client: &Client, name: &str) -> Result<Zone, Failure> {
    let first = list::fetch(client, name).await?.into_iter().find_map(|status| status.schedule);
    zone::parse(&first.unwrap_or_default().zone).map_err(Failure::new)
}

pub(super) async fn execute(args: Args, target: &Target) -> Result<u8, Failure> {
    let Args {
        schedule: name,
        from,
        to,
        missed,
        failed,
        params,
        parallel,
        dry_run,
        cancel,
        reason,
        json,
    } = args;

    let client = Client::connect(target).await?;
    if missed || parallel.is_some() {
        client.require_level(level::CORRECTIONS).await?;
    }
    if failed || !params.is_empty() {
        client.require_level(level::REPAIRS).await?;
    }

    let zone = zone_of(&client, &name).await?;
    let range = timetable::parse_range(from.as_deref(), to.as_deref(), &zone, system::now_ms())
        .map_err(Failure::usage)?;
    let request = BackfillScheduleRequest {
        schedule: name.clone(),
        from_ms: *range.start(),
        to_ms: *range.end(),
        failed,
        params,
        missed,
        parallel: parallel.unwrap_or_default(),
        dry_run,
        cancel,
        reason,
        actor: user::actor(),
    };
    let answer = client.jobs().backfill_schedule(request).await;
    let answer = answer
        .map_err(|status| client.failure(&format!("backfill `{name}`"), &status))?
        .into_inner();

    let ticks = |count: u64| format!("{count} tick{}", if count == 1 { "" } else { "s" });
    let count = ticks(answer.ticks_ms.len() as u64);
    match (answer.ticks_ms.first(), answer.ticks_ms.last()) {
        _ if json => out::json(&json::Backfilled::from(&answer))?,
        _ if cancel => out::line(format!("{name}: {} dropped", ticks(answer.dropped)))?,
        (Some(first), Some(last)) if dry_run => {
            answer.ticks_ms.iter().try_for_each(|ms| out::line(time::human_utc_ms(*ms)))?;
            let [first, last] = [*first, *last].map(|ms| title::tick(ms, zone.offset_s(ms)));
            out::note(format!("{count} would run, from {first} to {last} in {}", zone.name()));
        }
        (Some(first), Some(last)) => {
            let [first, last] = [*first, *last].map(time::human_utc_ms);
            out::line(format!("{name}: {count} queued, from {first} to {last}"))?;
        }
        _ if missed || failed => out::note(format!("`{name}` has no tick to backfill")),
        _ => out::note(format!("`{name}` has no tick in this range")),
    }
    Ok(0)
}
