//! `windlass node resume`: puts a drained node back into service.

use client::{Client, Target};
use proto::api::ResumeNodeRequest;

use super::status::has_worker;
use crate::failure::Failure;
use crate::show::out;
use crate::show::table::printable;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass node resume alpha

Tasks that the drain is already stopping still end, and return to the queue.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// Name or id of the node
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::nodes))]
    name: String,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    let what = format!("resume `{}`", args.name);
    let actor = user::actor();
    let request = ResumeNodeRequest { id: args.name, reason: args.reason, actor };
    let answer = client.rpc.resume_node(request).await;
    let answer = answer.map_err(|status| client.failure(&what, &status))?.into_inner();
    if args.json {
        out::json(&json::Resumed::from(&answer))?;
        return Ok(0);
    }

    let node = answer.node.unwrap_or_default();
    let name = printable(&node.name);
    let message = if !answer.was_drained && node.state == model::NodeState::Degraded {
        format!("{name} was not drained, but it is degraded: {}", printable(&node.reason))
    } else if !answer.was_drained {
        format!("{name} was not drained")
    } else if node.state == model::NodeState::Disconnected {
        format!("{name} is no longer drained, but it is not connected; start it again")
    } else if node.state == model::NodeState::Degraded {
        format!("{name} is no longer drained, but it is degraded: {}", printable(&node.reason))
    } else if has_worker(&node) {
        format!("{name} takes work again")
    } else {
        format!("{name} may vote and lead again")
    };
    out::line(message)?;
    Ok(0)
}
