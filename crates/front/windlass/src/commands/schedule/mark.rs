//! `windlass schedule mark`: marks past ticks as done.

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use proto::api::{MarkTicksRequest, TickSummary};

use super::range;
use crate::failure::Failure;
use crate::show::{out, title};
use crate::{complete, user};

const EXAMPLES: &str = "\
Examples:
  windlass schedule mark load 2026-12-25 --reason 'the shop was closed'
  windlass schedule mark load 2026-12-24T12:00 --to 2026-12-26 --reason holidays

The ticks count as succeeded, which releases the ticks that wait for them.
A later run of a tick replaces its mark.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// Name of the job, or `JOB:SCHEDULE`
    #[arg(value_name = "NAME", add = ArgValueCandidates::new(complete::schedules))]
    schedule: String,
    /// The tick in the zone of the schedule; a date means its whole day
    #[arg(value_name = "TIME", value_parser = range::checked)]
    from: String,
    /// Also mark the later ticks up to TIME
    #[arg(long, value_name = "TIME", value_parser = range::checked)]
    to: Option<String>,
    /// Record why they count as done, in the audit log
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, target: &Target) -> Result<u8, Failure> {
    let Args { schedule: name, from, to, reason, json } = args;
    let client = Client::connect(target).await?;

    let to = to.as_deref().unwrap_or(&from);
    let (range, _) = range::read(&client, &name, Some(&from), Some(to)).await?;
    let request = MarkTicksRequest {
        schedule: name.clone(),
        from_ms: *range.start(),
        to_ms: *range.end(),
        reason,
        actor: user::actor(),
    };
    let what = format!("mark ticks of `{name}`");
    let answer = client.jobs().mark_ticks(request).await;
    let answer = answer.map_err(|status| client.failure(&what, &status))?.into_inner();

    let time = |tick: &TickSummary| title::tick(tick.tick_ms, tick.offset_s);
    match &answer.ticks[..] {
        _ if json => out::json(&json::MarkedTicks::from(&answer))?,
        [] => out::note(format!("these ticks of `{name}` have already succeeded")),
        [only] => out::line(format!("{name}: {} marked as done", time(only)))?,
        [last, .., first] => {
            let count = answer.ticks.len();
            let [first, last] = [first, last].map(time);
            out::line(format!("{name}: {count} ticks marked as done, from {first} to {last}"))?;
        }
    }
    Ok(0)
}
