//! `windlass node resume`: puts a drained node back into service.

use client::{Client, Target};
use proto::api::{DrainGpuRequest, ResumeNodeRequest};

use super::status::has_worker;
use crate::failure::Failure;
use crate::show::out;
use crate::show::table::printable;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass node resume alpha
  windlass node resume alpha --gpu 2

Tasks that the drain is already stopping still end, and return to the queue. A
planned drain is canceled. A drained GPU stays drained until it is named.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// Name or id of the node
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::nodes))]
    name: String,
    /// Resume only the GPU with the number N
    #[arg(long, value_name = "N")]
    gpu: Option<u32>,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    let actor = user::actor();
    if let Some(gpu) = args.gpu {
        let request =
            DrainGpuRequest { id: args.name, gpu, resume: true, reason: args.reason, actor };
        return super::gpu::change(&mut client, request, args.json).await;
    }

    let what = format!("resume `{}`", args.name);
    let request = ResumeNodeRequest { id: args.name, reason: args.reason, actor };
    let answer = client.rpc.resume_node(request).await;
    let answer = answer.map_err(|status| client.failure(&what, &status))?.into_inner();
    if args.json {
        out::json(&json::Resumed::from(&answer))?;
        return Ok(0);
    }

    let node = answer.node.unwrap_or_default();
    let name = printable(&node.name);
    if answer.canceled_drain_ms > 0 {
        let at = model::instant::rfc3339_seconds(answer.canceled_drain_ms);
        out::line(format!("the drain of {name} at {at} is canceled"))?;
        if !answer.was_drained {
            return Ok(0);
        }
    }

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
    for gpu in node.drained_gpus.iter().map(|drained| drained.gpu) {
        out::note(format!("its GPU {gpu} stays drained, until you resume it with `--gpu {gpu}`"));
    }
    Ok(0)
}
