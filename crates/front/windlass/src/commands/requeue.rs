//! `windlass requeue`: stops running tasks, so that they start again.

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use proto::api::RequeueElementsRequest;

use super::other_owners;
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
    /// A run, a task or elements: `812`, `812/train`, `812/train[3-7]`
    #[arg(value_name = "ID", add = ArgValueCandidates::new(complete::runs))]
    id: String,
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
    let Args { id, reason, json } = args;
    client::check_id(&id)?;
    let mut client = Client::connect(&target).await?;
    let what = format!("requeue `{id}`");
    let answer = client
        .rpc
        .requeue_elements(RequeueElementsRequest { id, reason, actor: user::actor() })
        .await;
    let answer = answer.map_err(|status| client.failure(&what, &status))?.into_inner();
    other_owners::note(&answer.other_owners);
    if json {
        out::json(&json::Requeued::from(&answer))?
    } else {
        out::line(format!("run {}: {} requeued", answer.run, answer.requeued))?
    }
    Ok(0)
}
