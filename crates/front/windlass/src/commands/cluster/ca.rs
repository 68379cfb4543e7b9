//! `windlass cluster ca`: prints the certificate of the cluster's authority, for clients on other machines.

use client::{Client, Target};
use proto::api::GetAuthorityRequest;

use crate::failure::Failure;
use crate::show::out;

const EXAMPLES: &str = "\
Examples:
  windlass cluster ca > cluster.crt
  WINDLASS_TOKEN=wl_… windlass -N https://alpha:7400 --ca cluster.crt ps

This is the certificate of the cluster's own authority, a PEM file that is not
secret. Use it with `--ca` and similar options, but do not add it to a system's
authorities: whoever has its key could then impersonate any site there.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {}

pub(super) async fn execute(_: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    let answer = client.rpc.get_authority(GetAuthorityRequest {}).await;
    let answer = answer.map_err(|status| client.failure("ask for the authority", &status))?;
    out::data(answer.into_inner().certificate)?;
    Ok(0)
}
