//! Calls without any effect: the cost of connections, HTTP/2 and authentication alone.

use anyhow::Result;
use client::Rpc;
use proto::api::GetServerRequest;
use serde_json::Value;
use tonic::Status;

use crate::client_pool::{Call, ClientPool};
use crate::target::Target;

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// Connections at once
    #[arg(long, value_name = "N", default_value_t = 1)]
    clients: u32,
    /// Calls in all
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    calls: u64,
}

pub(super) async fn work(args: &Args, target: &Target) -> Result<Value> {
    ClientPool { clients: args.clients, calls: args.calls }.make(target, Ping).await
}

struct Ping;

impl Call for Ping {
    const WHAT: &str = "asking the node about itself";

    async fn make(&self, client: &mut Rpc, _: u64) -> Result<(), Status> {
        client.get_server(GetServerRequest {}).await.map(drop)
    }
}
