//! `windlass keep`: keeps runs for good, with their files and output.

use client::{Client, Target};
use proto::api::KeepRunsRequest;

use super::many::{self, Change};
use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass keep 812 --reason 'figure 3 of the paper'
  windlass keep --undo 812

A kept run neither expires nor is purged, and neither do the runs from which it
inherits. Its uploads and artifacts stay even at the limit of `up --files-disk`,
and count for its owner's share. The limits for history and output take it last.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Runs: `812`, `last`, or a job's name for its latest run
    #[arg(value_name = "ID", required = true, add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
    ids: Vec<String>,
    /// Let the usual retention apply again
    #[arg(long)]
    undo: bool,
    /// Record a reason, for others to see
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let Args { ids, undo, reason, json } = args;
    let change = Change::new(if undo { "stop keeping" } else { "keep" }, ids)?;
    let mut client = Client::connect(&target).await?;

    let (ids, keep_going) = change.ids();
    let request = KeepRunsRequest { ids, keep_going, undo, reason, actor: user::actor() };
    let answer = client.rpc.keep_runs(request).await;
    let answer = change.answer(&client, answer)?;

    let exit = change.report(&answer.other_owners, &answer.refused);
    if json {
        out::json(&json::KeptRuns::from(&answer))?;
    } else {
        let now = if answer.is_kept { "kept for good" } else { "not kept for good" };
        many::print(answer.runs.iter().map(|run| format!("{run}: {now}")))?;
    }
    Ok(exit)
}
