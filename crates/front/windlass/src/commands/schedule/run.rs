//! `windlass schedule run`: starts a tick now.

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use model::TickOutcome;
use proto::api::RunScheduleRequest;

use super::history::notes;
use crate::complete;
use crate::failure::{Failure, exit};
use crate::show::out;
use crate::user;

const DETAILS: &str = "\
It prints the number of the run, and does not wait for it. The tick has the
parameters and the overlap policy of the schedule; if that skips it, the exit
code is 1. It also works while the schedule is paused.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = DETAILS)]
pub(super) struct Args {
    /// Name of the job, or `JOB:SCHEDULE`
    #[arg(value_name = "NAME", add = ArgValueCandidates::new(complete::schedules))]
    schedule: String,
    /// Run even if another run of the schedule has not ended
    #[arg(long)]
    force: bool,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, target: &Target) -> Result<u8, Failure> {
    let Args { schedule, force, reason, json } = args;
    let client = Client::connect(target).await?;
    let what = format!("run `{schedule}`");
    let request = RunScheduleRequest { schedule, force, reason, actor: user::actor() };
    let answer = client.jobs().run_schedule(request).await;
    let answer = answer.map_err(|status| client.failure(&what, &status))?.into_inner();

    let not_run = answer.record.as_ref().filter(|record| record.outcome != TickOutcome::Ran.name());
    if json {
        out::json(&json::RequestedTick::from(&answer))?;
        return Ok(if not_run.is_some() { exit::FAILED } else { 0 });
    }

    if let Some(record) = not_run {
        let record = proto::job::TickRecord { trigger: String::new(), ..record.clone() };
        let failure = Failure::new(format!("cannot {what}: {}{}", record.outcome, notes(&record)));
        return Err(if record.run > 0 {
            failure.hint("`--force` starts it in parallel with that run")
        } else {
            failure
        });
    }

    match answer.record {
        Some(record) => out::line(record.run.to_string())?,
        None => out::note(
            "the tick waits until the run before it has ended; `windlass schedule ls` shows it",
        ),
    }
    Ok(0)
}
