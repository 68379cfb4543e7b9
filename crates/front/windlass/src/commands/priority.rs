//! `windlass priority`: changes how soon the waiting elements of runs start.

use client::{Client, Target};
use proto::api::SetPriorityRequest;

use super::many::{self, Change};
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
    let Args { priority, ids, reason, json } = args;
    let change = Change::new("change the priority of", ids)?;
    let mut client = Client::connect(&target).await?;

    let (ids, keep_going) = change.ids();
    let request = SetPriorityRequest { ids, keep_going, priority, reason, actor: user::actor() };
    let answer = client.rpc.set_priority(request).await;
    let answer = change.answer(&client, answer)?;

    let exit = change.report(&answer.other_owners, &answer.refused);
    if json {
        out::json(&json::PrioritySet::from(&answer))?;
    } else {
        many::print(answer.runs.iter().map(|run| format!("{run}: the priority is {priority}")))?;
    }
    Ok(exit)
}
