//! `windlass move`: lets running tasks continue on another node, by way of a checkpoint.

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use proto::api::MoveElementsRequest;

use super::other_owners;
use crate::failure::Failure;
use crate::show::out;
use crate::{complete, user};

const EXAMPLES: &str = "\
Examples:
  windlass move 812
  windlass move '812/train[3]' --to beta --reason 'the fan is loud'

The task must have been submitted with `--checkpoint`; see `windlass help checkpoints`.
The command returns once the request is stored, and `windlass status` shows the move.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// A run, a task or elements: `812`, `812/train`, `812/train[3-7]`
    #[arg(value_name = "ID", add = ArgValueCandidates::new(complete::runs))]
    id: String,
    /// Continue on NODE, which must have free resources (default: any node)
    #[arg(long, value_name = "NODE", add = ArgValueCandidates::new(complete::nodes))]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    to: Option<String>,
    /// Record a reason, for others to see
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let Args { id, to, reason, json } = args;
    client::check_id(&id)?;
    let mut client = Client::connect(&target).await?;
    let what = format!("move `{id}`");
    let there = to.as_ref().map(|node| format!(" to {node}")).unwrap_or_default();
    let request =
        MoveElementsRequest { id, to: to.unwrap_or_default(), reason, actor: user::actor() };
    let answer = client.rpc.move_elements(request).await;
    let answer = answer.map_err(|status| client.failure(&what, &status))?.into_inner();
    other_owners::note(&answer.other_owners);
    if json {
        out::json(&json::Moving::from(&answer))?;
        return Ok(0);
    }
    let staying = match answer.staying {
        0 => String::new(),
        count => format!(", {count} staying"),
    };
    out::line(format!("run {}: {} moving{there}{staying}", answer.run, answer.moving))?;
    Ok(0)
}
