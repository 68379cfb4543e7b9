//! `windlass schedule backfill`: runs the ticks of a past range.

use calendar::Zone;
use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use proto::api::{BackfillScheduleRequest, BackfillScheduleResponse, DownstreamBackfill};
use proto::job::Variable;

use super::range::{self, checked, count};
use crate::failure::Failure;
use crate::show::{out, time, title};
use crate::{complete, user};

const EXAMPLES: &str = "\
Examples:
  windlass schedule backfill nightly --from 2026-12-01 --to 2026-12-07 --dry-run
  windlass schedule backfill nightly --from 3d
  windlass schedule backfill nightly --period 2026-12-24 --downstream
  windlass schedule backfill nightly --missed --parallel 4
  windlass schedule backfill nightly --failed --param region=eu
  windlass schedule backfill nightly --unfinished --from 30d --downstream
  windlass schedule backfill nightly --cancel

Without `--missed`, `--failed` or `--unfinished`, each tick of the range runs,
even if it has succeeded. Ticks that are marked as done are left out, and those
that already wait or run with the same parameters. The others take turns with
the regular ticks, and also run while the schedule is paused.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// Name of the job, or `JOB:SCHEDULE`
    #[arg(value_name = "NAME", add = ArgValueCandidates::new(complete::schedules))]
    schedule: String,
    /// Begin at TIME in the zone of the schedule: `2026-12-01`, or `3d` ago
    #[arg(long, value_name = "TIME", value_parser = checked, required_unless_present_any = ["cancel", "missed", "failed", "unfinished", "period"])]
    #[arg(conflicts_with = "period")]
    from: Option<String>,
    /// End at TIME; a date includes its whole day (default: now)
    #[arg(long, value_name = "TIME", value_parser = checked, conflicts_with = "period")]
    to: Option<String>,
    #[command(flatten)]
    period: range::ByPeriod,
    /// Only ticks that were missed, skipped or refused, and have not run since
    #[arg(long)]
    missed: bool,
    /// Only ticks whose latest run has failed or was canceled
    #[arg(long)]
    failed: bool,
    /// Only ticks that have not succeeded, are stale, or never ran
    #[arg(long)]
    unfinished: bool,
    /// Also run the ticks that wait for these, and chained jobs
    #[arg(long)]
    downstream: bool,
    /// Give a parameter another value; it may contain `${schedule.tick}`
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = param)]
    params: Vec<Variable>,
    /// Run up to N ticks at once (default: one after another)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100))]
    parallel: Option<u32>,
    /// Only list the ticks
    #[arg(long)]
    dry_run: bool,
    /// Cancel the backfill ticks that have not started, also downstream
    #[arg(long, conflicts_with_all = ["from", "to", "period", "missed", "failed", "unfinished", "params", "parallel", "dry_run"])]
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

pub(super) async fn execute(args: Args, target: &Target) -> Result<u8, Failure> {
    let Args { missed, failed, unfinished, downstream, dry_run, cancel, .. } = args;
    let name = &args.schedule;
    let client = Client::connect(target).await?;

    let times = (args.from.as_deref(), args.to.as_deref());
    let range::TickRange { times: range, zone, .. } =
        range::read(&client, name, times, &args.period).await?;
    let request = BackfillScheduleRequest {
        schedule: name.clone(),
        from_ms: *range.start(),
        to_ms: *range.end(),
        failed,
        params: args.params,
        missed,
        unfinished,
        downstream,
        parallel: args.parallel.unwrap_or_default(),
        dry_run,
        cancel,
        reason: args.reason,
        actor: user::actor(),
    };

    let is_by_state = missed || failed || unfinished;
    let may_repeat = !cancel && (downstream || !is_by_state);
    if may_repeat && !args.json {
        let plan =
            send(&client, BackfillScheduleRequest { dry_run: true, ..request.clone() }).await?;
        note_repeats(&parts(name, plan), dry_run);
    }

    let answer = send(&client, request).await?;
    if args.json {
        return out::json(&json::Backfilled::from(&answer)).map(|()| 0);
    }
    for warning in &answer.warnings {
        out::note(format!("warning: {warning}"));
    }
    if cancel {
        out::line(format!("{name}: {} dropped", count(answer.dropped)))?;
        return print_parts(&answer.downstream, "dropped").map(|()| 0);
    }

    if answer.ticks_ms.is_empty() {
        let has_others = is_by_state || answer.left_out > 0;
        let which = if has_others { "to backfill" } else { "in this range" };
        let runs_downstream = answer.downstream.iter().any(|part| !part.ticks_ms.is_empty());
        let itself = if runs_downstream { " itself" } else { "" };
        out::note(format!("`{name}`{itself} has no tick {which}"));
    }
    let parts = parts(name, answer);
    if dry_run {
        print_plan(&parts, &zone)?;
    } else {
        print_parts(&parts, "queued")?;
    }
    for DownstreamBackfill { schedule, left_out, .. } in
        parts.iter().filter(|part| part.left_out > 0)
    {
        out::note(format!("{schedule}: {} left out, already waiting or running", count(*left_out)));
    }
    Ok(0)
}

async fn send(
    client: &Client,
    request: BackfillScheduleRequest,
) -> Result<BackfillScheduleResponse, Failure> {
    let what = format!("backfill `{}`", request.schedule);
    let answer = client.jobs().backfill_schedule(request).await;
    Ok(answer.map_err(|status| client.failure(&what, &status))?.into_inner())
}

/// The ticks of the schedule with this name, and then those of each schedule after it.
fn parts(name: &str, answer: BackfillScheduleResponse) -> Vec<DownstreamBackfill> {
    let BackfillScheduleResponse { ticks_ms, offsets_s, left_out, succeeded, downstream, .. } =
        answer;
    let own =
        DownstreamBackfill { schedule: name.to_owned(), ticks_ms, offsets_s, left_out, succeeded };
    std::iter::once(own).chain(downstream).collect()
}

fn note_repeats(parts: &[DownstreamBackfill], is_dry_run: bool) {
    let verb = if is_dry_run { "would" } else { "will" };
    for DownstreamBackfill { schedule, succeeded, .. } in
        parts.iter().filter(|part| part.succeeded > 0)
    {
        out::note(format!("{schedule}: {} that succeeded {verb} run again", count(*succeeded)));
    }
}

/// Lists the ticks of the first part, whose zone this is, and sums up each part.
fn print_plan(parts: &[DownstreamBackfill], zone: &Zone) -> Result<(), Failure> {
    let Some((own, others)) = parts.split_first() else { return Ok(()) };
    if let (Some(first), Some(last)) = (own.ticks_ms.first(), own.ticks_ms.last()) {
        own.ticks_ms.iter().try_for_each(|ms| out::line(time::human_utc_ms(*ms)))?;
        let count = count(own.ticks_ms.len() as u64);
        let [first, last] = [*first, *last].map(|ms| title::tick(ms, zone.offset_s(ms)));
        out::note(format!("{count} would run, from {first} to {last} in {}", zone.name()));
    }
    for line in others.iter().filter_map(|part| summary(part, "would run")) {
        out::note(line);
    }
    Ok(())
}

fn print_parts(parts: &[DownstreamBackfill], verb: &str) -> Result<(), Failure> {
    parts.iter().filter_map(|part| summary(part, verb)).try_for_each(out::line)
}

/// `load: 2 ticks queued, from … to …`; `None` if the part has no ticks.
fn summary(part: &DownstreamBackfill, verb: &str) -> Option<String> {
    let [first, last] = [*part.ticks_ms.first()?, *part.ticks_ms.last()?].map(time::human_utc_ms);
    let count = count(part.ticks_ms.len() as u64);
    Some(format!("{}: {count} {verb}, from {first} to {last}", part.schedule))
}
