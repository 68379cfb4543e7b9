//! `windlass port-forward`: brings a port of a running task to the caller's loopback.

mod connection;

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use clap_complete::ArgValueCandidates;
use client::retry::Retry;
use client::{Client, Target};
use connection::Connection;
use model::{Purpose, TaskState};
use proto::api::{ForwardOpened, ForwardStart, GetRunRequest};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;

use crate::commands::queue_reporter::QueueReporter;
use crate::failure::Failure;
use crate::show::out;
use crate::show::table::printable;
use crate::{complete, user};

/// Further connections wait. A worker hands on 256 requests of all its clients.
const CONNECTIONS_MAX: usize = 128;
const START_INTERVAL: Duration = Duration::from_millis(250);

const EXAMPLES: &str = "\
Examples:
  windlass run -d --port -- jupyter lab --port {port}
  windlass port-forward last                  the port that it was given
  windlass port-forward train 6006            another one that it listens at
  windlass port-forward train 9000:6006       at port 9000 of this machine
  ssh -o ProxyCommand='windlass port-forward --stdio 812 22' task

It waits for the start of the task, and ends with it. It needs the right to
submit as the owner and user of the task, or `--allow-exec`, and is in the audit
log. Every user of this machine can connect to the forwarded port.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// A run or an element, of which exactly one is running
    #[arg(add = ArgValueCandidates::new(complete::runs))]
    id: String,
    /// Task port (default: from `run --port`); `LOCAL:PORT` or `LOCAL:` sets the local port
    #[arg(value_name = "[LOCAL:]PORT", value_parser = ports)]
    ports: Option<Ports>,
    /// Make one connection, on standard input and output
    #[arg(long)]
    stdio: bool,
    /// Print the address as JSON
    #[arg(long, conflicts_with = "stdio")]
    json: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Ports {
    /// `None` for the same number if that is safe, and 0 for any.
    local: Option<u16>,
    /// 0 for the one that the task was given.
    remote: u16,
}

fn ports(text: &str) -> Result<Ports, String> {
    let number = |text: &str| match text {
        "" => Ok(0),
        text => text.parse().map_err(|_| "write a port from 1 to 65535, or LOCAL:PORT".to_owned()),
    };
    let (local, remote) =
        text.split_once(':').map_or((None, text), |(local, remote)| (Some(local), remote));
    if remote == "0" {
        return Err("write a port from 1 to 65535, or LOCAL:PORT".to_owned());
    }
    Ok(Ports { local: local.map(number).transpose()?, remote: number(remote)? })
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let Ports { local, remote } = args.ports.unwrap_or_default();
    if args.stdio && local.is_some() {
        return Err(Failure::usage("--stdio: there is no local port")
            .hint("give only the port of the task"));
    }

    let mut client = Client::connect(&target).await?;
    client.discover_other_nodes();
    let id = client.resolve_id(&args.id, Purpose::Control).await?;
    let start =
        ForwardStart { id, port: remote.into(), is_probe: !args.stdio, actor: user::actor() };

    let mut reporter = QueueReporter::new();
    reporter.begin(&client, &start.id);
    let first = reporter.notify_during(open_first(&mut client, &start)).await?;
    drop(reporter);

    if args.stdio {
        let passed = first.pass(tokio::io::stdin(), tokio::io::stdout(), true).await;
        return passed.map(|()| 0).map_err(|status| client.failure("keep the connection", &status));
    }

    let ForwardOpened { id, port } = first.opened;
    let listener = listen(local, port as u16).await?;
    let address = listener.local_addr().map_err(|error| Failure::from_error(&error))?.to_string();
    if args.json {
        out::json_line(&json::Forwarded { address, id: id.clone(), port })?
    } else {
        out::line(format!("http://{address} is port {port} of {id}; Ctrl-C ends this"))?
    }

    // An attempt that follows is given another port.
    let start = ForwardStart { id: id.clone(), is_probe: false, ..start };
    tokio::select! {
        failure = accept(listener, client.clone(), start) => Err(failure),
        end = client.end_of(&id) => {
            out::note(format!("{id} {}", printable(&end?.summary)));
            Ok(0)
        }
    }
}

/// Waits while the task has yet to start.
async fn open_first(client: &mut Client, start: &ForwardStart) -> Result<Connection, Failure> {
    let what = format!("forward a port of `{}`", start.id);
    let mut retry = Retry::new();
    loop {
        let was_waiting = is_waiting(client, &start.id).await;
        match Connection::open(client, start.clone()).await {
            Ok(connection) => return Ok(connection),
            Err(status) if was_waiting && client::is_not_running(&status) => {
                tokio::time::sleep(START_INTERVAL).await
            }
            Err(status) => retry.wait(client, &what, &status).await?,
        }
    }
}

async fn is_waiting(client: &mut Client, id: &str) -> bool {
    let found = client
        .rpc
        .get_run(GetRunRequest { id: id.to_owned(), limit: 1, ..Default::default() })
        .await;
    let first = found.ok().and_then(|found| found.into_inner().elements.into_iter().next());
    first.is_some_and(|first| first.state.parse::<TaskState>().is_ok_and(|state| !state.is_final()))
}

/// Whether a node runs on this machine. Its task may not listen yet at the port that is meant for it.
fn has_node() -> bool {
    std::fs::read("/proc/net/unix")
        .is_ok_and(|sockets| String::from_utf8_lossy(&sockets).contains(" @windlass/"))
}

/// The same number as the task's keeps the links working that the task prints.
async fn listen(local: Option<u16>, remote: u16) -> Result<TcpListener, Failure> {
    let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    let usual = if has_node() { 0 } else { remote };
    let bound = match (bind(local.unwrap_or(usual)).await, local) {
        (Err(_), None) => bind(0).await,
        (bound, _) => bound,
    };
    bound.map_err(|error| {
        Failure::new(format!("cannot listen at port {}: {error}", local.unwrap_or(remote)))
            .hint("name another one, or leave it out")
    })
}

async fn accept(listener: TcpListener, client: Client, start: ForwardStart) -> Failure {
    let room = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let mut was_full = false;
    loop {
        if room.available_permits() == 0 && !std::mem::replace(&mut was_full, true) {
            out::note(format!(
                "{CONNECTIONS_MAX} connections are open; further ones wait until one closes"
            ));
        }
        let permit = room.clone().acquire_owned().await;
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => return Failure::new(format!("cannot accept a connection: {error}")),
        };
        let client = client.clone();
        let start = start.clone();
        background::Isolated.spawn("forwarded connection", async move {
            if let Err(failure) = serve(stream, &client, start).await {
                out::note(printable(&failure.message));
            }
            drop(permit);
        });
    }
}

/// Each has a connection of its own to the node, so that a slow one delays no other.
async fn serve(mut stream: TcpStream, client: &Client, start: ForwardStart) -> Result<(), Failure> {
    let client = client.connect_again().await?;
    let opened = Connection::open(&client, start).await;
    let connection = opened.map_err(|status| client.failure("forward a connection", &status))?;
    let _ = stream.set_nodelay(true);
    let (from, to) = stream.split();
    if connection.pass(from, to, false).await.is_err() {
        // So that what has arrived does not pass for all of it.
        let _ = rustix::net::sockopt::set_socket_linger(&stream, Some(Duration::ZERO));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn either_port_may_be_left_out() {
        for (text, local, remote) in
            [("80", None, 80), ("9:80", Some(9), 80), (":80", Some(0), 80), ("9:", Some(9), 0)]
        {
            assert_eq!(ports(text), Ok(Ports { local, remote }));
        }
        assert!(["65536", "a", "1:2:3"].into_iter().all(|text| ports(text).is_err()));
    }
}
