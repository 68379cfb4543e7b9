//! `windlass join`: starts a node that joins a cluster.

use std::fs::File;
use std::io::Read;

use node::{Join, JoinToken};

use super::up;
use crate::failure::Failure;

/// The largest token file that is read.
const FILE_BYTES_MAX: u64 = 4096;

const EXAMPLES: &str = "\
Examples:
  windlass cluster token                         on a node of the cluster
  windlass join alpha:7401 --token wlj_…         on the machine that joins
  windlass join alpha:7401 --token @token --roles worker   also behind NAT

The token identifies the cluster, so nothing is sent to any other. Once the node
has joined, `windlass up` on the same directory starts it again, with the flags
that were given to `join` unless you override them. Another `join` also starts
it again, but with its own flags, and looks for the cluster at its address.

Other users of the machine can read the command line for as long as the node
runs. Pass a token that admits more than this node in a file: `--token @FILE`.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
// The flags of `up` already have a clap group named `Args`.
#[group(skip)]
pub(crate) struct Args {
    /// Name or address of a member that listens (default port: 7401)
    #[arg(value_name = "HOST[:PORT]")]
    host: String,
    /// Join token from `windlass cluster token`, or `@FILE`
    ///
    /// `@FILE` reads the token from a file.
    #[arg(long, value_name = "TOKEN")]
    token: String,
    /// Settings to save for later starts with the same directory
    #[arg(long, value_name = "SETTINGS", hide = true, default_value = "")]
    remember: String,
    #[command(flatten)]
    up: up::Args,
}

pub(crate) fn execute(args: Args, verbose: u8) -> Result<u8, Failure> {
    let token = token(&args.token)?;
    let address = up::peer_args::member_address(&args.host)?;
    up::serve(
        args.up,
        verbose,
        Some(Join { address, token, settings: args.remember, etcd_prefix: None }),
    )
}

/// Parses the token, or reads it from the file given as `@FILE`.
fn token(text: &str) -> Result<JoinToken, Failure> {
    let mut read = String::new();
    let text = match text.strip_prefix('@') {
        None => text,
        Some(path) => {
            let file =
                File::open(path).map(|file| document::text::Reader::new(file.take(FILE_BYTES_MAX)));
            let file = file.and_then(|mut file| file.read_to_string(&mut read));
            file.map_err(|error| {
                Failure::usage(format!("cannot read the join token from `{path}`: {error}"))
                    .hint("`windlass cluster token > FILE` writes one")
            })?;
            read.trim()
        }
    };
    JoinToken::parse(text).map_err(|fault| Failure {
        exit: client::failure::exit::USAGE,
        ..Failure::from_error(&fault)
    })
}
