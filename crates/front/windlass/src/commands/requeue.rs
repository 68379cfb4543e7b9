//! `windlass requeue`: stops running tasks, so that they start again.

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use proto::api::RequeueElementsRequest;

use super::many::{self, Change};
use crate::failure::Failure;
use crate::show::out;
use crate::{complete, user};

const EXAMPLES: &str = "\
Examples:
  windlass requeue 812
  windlass requeue '812/train[3]' --reason 'its disk is slow'

The elements are stopped as by a cancel, and then queued again whatever their
exit code, without using up a retry. `windlass rerun` repeats what has ended.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Runs, tasks or elements: `812`, `812/train`, `812/train[3-7]`
    #[arg(value_name = "ID", required = true, add = ArgValueCandidates::new(complete::runs))]
    ids: Vec<String>,
    /// Record a reason, for others to see
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    client::sigterm::outlast(requeue(args, target)).await
}

async fn requeue(args: Args, target: Target) -> Result<u8, Failure> {
    let Args { ids, reason, json } = args;
    let change = Change::new("requeue", ids)?;
    let mut client = Client::connect(&target).await?;

    let (id, ids) = change.id_or_ids();
    let request = RequeueElementsRequest { id, ids, reason, actor: user::actor() };
    let answer = client.rpc.requeue_elements(request).await;
    let answer = change.answer(&client, answer)?;

    let exit = change.report(&answer.other_owners, &answer.refused);
    if json {
        out::json(&json::Requeued::from(&answer))?;
    } else if change.is_list() {
        many::print(answer.runs.iter().map(|one| line(one.run, one.requeued)))?;
    } else {
        out::line(line(answer.run, answer.requeued))?;
    }
    Ok(exit)
}

fn line(run: u64, elements: u64) -> String {
    format!("run {run}: {elements} requeued")
}
