//! `windlass schedule pause` and `windlass schedule resume`.

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use proto::api::PauseScheduleRequest;

use crate::complete;
use crate::failure::Failure;
use crate::show::{out, time};
use crate::user;

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// Name of the job for all its schedules, or `JOB:SCHEDULE`
    #[arg(value_name = "NAME", add = ArgValueCandidates::new(complete::schedules))]
    schedule: String,
    /// Record a reason, for others to see
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, resume: bool, target: &Target) -> Result<u8, Failure> {
    let client = Client::connect(target).await?;
    let what = format!("{} `{}`", if resume { "resume" } else { "pause" }, args.schedule);
    let request =
        PauseScheduleRequest { schedule: args.schedule, reason: args.reason, actor: user::actor() };
    let answer = if resume {
        client.jobs().resume_schedule(request).await
    } else {
        client.jobs().pause_schedule(request).await
    };
    let schedules = answer.map_err(|status| client.failure(&what, &status))?.into_inner().schedules;
    if args.json {
        return out::json(&json::Schedules::new(&schedules, "")).map(|()| 0);
    }
    for schedule in schedules {
        let state = match (resume, schedule.next_ms, schedule.running.first()) {
            (false, _, None) => "paused".to_owned(),
            (false, _, Some(run)) => format!("paused; run {run} continues"),
            (true, 0, _) => "resumed, but it has no further tick".to_owned(),
            (true, next_ms, _) => format!("resumed; next tick {}", time::human_utc_ms(next_ms)),
        };
        out::line(format!("{}: {state}", schedule.id))?;
    }
    Ok(0)
}
