//! `windlass node drain --gpu` and `windlass node resume --gpu`: take one GPU out of service, and back into it.

use client::Client;
use proto::api::{DrainGpuRequest, ResumeNodeResponse};

use crate::failure::Failure;
use crate::show::out;
use crate::show::table::printable;

pub(super) async fn change(
    client: &mut Client,
    request: DrainGpuRequest,
    as_json: bool,
) -> Result<u8, Failure> {
    let gpu = request.gpu;
    let is_resumed = request.resume;
    let verb = if is_resumed { "resume" } else { "drain" };
    let what = format!("{verb} GPU {gpu} of `{}`", request.id);
    let answer = client.rpc.drain_gpu(request).await;
    let node = answer.map_err(|status| client.failure(&what, &status))?.into_inner();
    if as_json && is_resumed {
        let resumed = ResumeNodeResponse { node: Some(node), ..ResumeNodeResponse::default() };
        out::json(&json::Resumed::from(&resumed))?;
        return Ok(0);
    }
    if as_json {
        out::json(&json::Node::from(&node))?;
        return Ok(0);
    }

    let state = match node.drained_gpus.iter().find(|drained| drained.gpu == gpu) {
        None => "is not drained",
        Some(drained) if drained.in_use => "goes to no further task; those that have it continue",
        Some(_) => "is drained",
    };
    out::line(format!("GPU {gpu} of {} {state}", printable(&node.name)))?;
    Ok(0)
}
