//! `windlass up`: starts a node that serves until it is stopped.

mod api_listener;
mod args;
pub(in crate::commands) mod dirs;
mod logging;
mod names;
pub(in crate::commands) mod peer_args;
pub(super) mod ready;
mod serving;
mod tls;
mod token;
mod traces;

use std::net::SocketAddr;

use api_listener::ApiListener;
pub(crate) use args::Args;
use client::addr;

use crate::failure::Failure;
use crate::show::out;

pub(crate) fn execute(args: Args, verbose: u8) -> Result<u8, Failure> {
    serve(args, verbose, None)
}

/// Starts a node, which first joins a cluster if `join` is given, and serves until it is stopped.
pub(super) fn serve(args: Args, verbose: u8, join: Option<node::Join>) -> Result<u8, Failure> {
    logging::start(verbose, args.log.as_deref(), args.log_format)?;
    args.check_labels()?;
    let api = api_addr(&args.api)?;
    let mode = args.tls.mode(api)?;
    let dir = dirs::data_dir(args.data_dir.clone())?;
    if dirs::holds_other_files(&dir) {
        let dir = dir.display();
        out::note(format!(
            "`{dir}` contains other files, and the node adds its own; `--data-dir` chooses a separate directory"
        ));
    }
    let cluster_config = args.peer.cluster_config(join)?;
    mode.check(cluster_config.requested_roles())?;
    if args.redirect && cluster_config.requested_roles().is_some_and(|roles| !roles.control) {
        return Err(Failure::usage("`--redirect` has no effect on a node that is only a worker")
            .hint("it forwards requests to control nodes: use the flag there"));
    }
    let api_listener = ApiListener::at(api, mode, &dir)?;
    serving::serve(args, cluster_config, api_listener, dir)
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
