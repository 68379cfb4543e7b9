//! `windlass up`: starts a node that serves until it is stopped.
//!
//! This is only the flags and what is printed; [`daemon`] does the work.

mod args;
mod hook_args;
mod keyspace_args;
mod log_format;
mod messages;
pub(in crate::commands) mod peer_args;
mod proxy_args;
mod runtime_args;
mod tls_args;

use std::net::SocketAddr;

pub(crate) use args::Args;
use client::addr;

use crate::dirs;
use crate::failure::Failure;
use crate::show::out;
use daemon::keyspace_listener::{KeyspaceConfig, needs_control_node};
use daemon::{Ended, logging, traces};

pub(crate) fn execute(args: Args, verbose: u8) -> Result<u8, Failure> {
    serve(args, verbose, None)
}

/// Starts a node, which first joins a cluster if `join` is given, and serves until it is stopped.
pub(super) fn serve(args: Args, verbose: u8, join: Option<node::Join>) -> Result<u8, Failure> {
    let _log =
        logging::start(verbose, args.log.as_deref(), args.log_format == log_format::Format::Json)?;
    let config = config(args, join)?;
    let ended = daemon::serve(config, |ready| out::banner(&messages::banner(ready)))?;
    if let Ended::Interrupted { tasks } = ended {
        messages::note_surviving_tasks(tasks);
    }
    Ok(0)
}

/// Checks the flags, and turns them into the configuration of the daemon.
fn config(args: Args, join: Option<node::Join>) -> Result<daemon::Config, Failure> {
    args.check_labels()?;
    let api = api_addr(&args.api)?;
    let (tls, keyspace_tls) = args.tls.modes(api, args.keyspace.keyspace)?;
    let keep_ms = args.keyspace.keep_ms()?;
    let keyspace = args.keyspace.keyspace.zip(keyspace_tls);
    let keyspace = keyspace.map(|(addr, tls)| KeyspaceConfig { addr, tls, keep_ms });

    let dir = dirs::data_dir(args.data_dir.clone())?;
    if dirs::holds_other_files(&dir) {
        let dir = dir.display();
        out::note(format!(
            "`{dir}` contains other files, and the node adds its own; `--data-dir` chooses a separate directory"
        ));
    }

    let cluster_config = args.peer.cluster_config(join)?;
    tls.check(cluster_config.requested_roles())?;
    let is_worker_only = cluster_config.requested_roles().is_some_and(|roles| !roles.control);
    if args.redirect && is_worker_only {
        return Err(Failure::usage("`--redirect` has no effect on a node that is only a worker")
            .hint("it forwards requests to control nodes: use the flag there"));
    }
    if keyspace.is_some() && is_worker_only {
        return Err(needs_control_node());
    }

    let collector =
        if args.otlp_sample > 0.0 { traces::collector(args.otlp_endpoint.clone()) } else { None };
    let node = args.node_config(cluster_config, dir, collector.is_some())?;
    Ok(daemon::Config {
        node,
        api,
        tls,
        keyspace,
        redirect: args.redirect,
        collector,
        ready_file: args.ready_file,
    })
}

/// Parses the address to listen at.
fn api_addr(text: &str) -> Result<SocketAddr, Failure> {
    addr::normalize(text)?.parse().map_err(|_| {
        Failure::usage(format!("cannot listen at `{text}`: it is a name, not an address"))
            .hint("write an address of this machine, such as `127.0.0.1:7400`, or `0.0.0.0:7400` for all of them")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_api_address_must_not_be_a_name() {
        for text in ["127.0.0.1:0", "localhost", "[::1]:7400", "0.0.0.0:7400", "192.168.1.2", "::"]
        {
            assert!(api_addr(text).is_ok(), "{text}");
        }
        assert!(api_addr("example.org:7400").is_err_and(|failure| failure.hint.is_some()));
    }
}
