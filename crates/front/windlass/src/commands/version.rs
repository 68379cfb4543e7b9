//! `windlass version`: the versions of this client and of the node it calls.

use client::{Client, Target};
use json::{ServerVersion, Versions};
use model::level;
use proto::api::{GetServerRequest, GetServerResponse};

use crate::failure::Failure;
use crate::show::out;

const VERSION: &str = env!("CARGO_PKG_VERSION");

const ABOUT: &str = "\
The level is the format of the records that a node writes: a binary with a lower
level cannot read them. Clients and servers of neighbouring versions work
together. The command succeeds even if no node answers.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = ABOUT)]
pub(crate) struct Args {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let server = server(&target).await;
    if args.json {
        out::json(&value(server.as_ref().ok()))?;
    } else {
        out::data(text(server.as_ref().ok()))?;
    }
    if let Err(failure) = server {
        out::note(failure.message);
    }
    Ok(0)
}

/// The response of the node, and its address.
async fn server(target: &Target) -> Result<(GetServerResponse, String), Failure> {
    let mut client = Client::connect_to_any_version(target).await?;
    let answer = client.rpc.get_server(GetServerRequest {}).await;
    let answer = answer.map_err(|status| client.failure("ask for the version", &status))?;
    Ok((answer.into_inner(), client.addr))
}

fn text(server: Option<&(GetServerResponse, String)>) -> String {
    let client = format!("client  {VERSION}, level {}\n", level::HIGHEST);
    match server {
        None => client,
        Some((server, addr)) => {
            let version = &server.version;
            let level = server.level;
            let name = &server.node_name;
            format!("{client}server  {version}, level {level}, node {name} at {addr}\n")
        }
    }
}

fn value(server: Option<&(GetServerResponse, String)>) -> Versions {
    let server = server.map(|(server, address)| ServerVersion {
        version: server.version.clone(),
        level: server.level,
        node: server.node_name.clone(),
        address: address.clone(),
    });
    Versions { version: VERSION.to_owned(), level: level::HIGHEST, server }
}
