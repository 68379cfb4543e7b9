//! `windlass priority`: changes how soon the waiting elements of runs start.

use client::{Client, Target};
use proto::api::SetPriorityRequest;

use super::other_owners;
use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass priority 80 812
  windlass priority 0 nightly last

Elements with a higher priority start first; the default is 50. The change
applies to all elements that have not started, and to retries.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// The new priority, from 0 to 100
    #[arg(value_name = "N", value_parser = clap::value_parser!(u32).range(0..=100))]
    #[arg(allow_negative_numbers = true)]
    priority: u32,
    /// Runs: `812`, `last`, or a job's name for its latest run
    #[arg(value_name = "ID", required = true, add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
    ids: Vec<String>,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    for id in &args.ids {
        client::check_id(id)?;
    }
    let mut client = Client::connect(&target).await?;
    let what = format!("change the priority of `{}`", args.ids.join(" "));
    let actor = user::actor();
    let Args { priority, ids, reason, json } = args;
    let answer = client.rpc.set_priority(SetPriorityRequest { ids, priority, reason, actor }).await;
    let answer = answer.map_err(|status| client.failure(&what, &status))?.into_inner();
    other_owners::note(&answer.other_owners);
    if json {
        out::json(&json::PrioritySet::from(&answer))?;
        return Ok(0);
    }
    for run in answer.runs {
        out::line(format!("{run}: the priority is {priority}"))?;
    }
    Ok(0)
}
