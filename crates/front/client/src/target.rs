//! Which node to call, and how.

use std::path::PathBuf;

use crate::addr::Address;
use crate::failure::Failure;
use crate::{home, token};

/// Tells the user of something that is not a failure, such as a node that is slow to answer. The text may quote a node.
pub type Notify = fn(&str);

/// A node, and what is needed to call it.
#[derive(Clone, Debug)]
pub struct Target {
    /// `HOST`, `HOST:PORT`, or either of them after `http://` or `https://`.
    pub node: String,
    /// The certificate authority to trust in place of the system's.
    pub ca: Option<PathBuf>,
    /// The file with the token, in place of `WINDLASS_TOKEN` and the one that a local node has published.
    pub token_file: Option<PathBuf>,
    /// The user besides root and the caller who may own the node's socket and its port.
    pub socket_owner: Option<String>,
    /// The local user. With the token of a data directory, names select that owner's runs.
    pub user: Option<String>,
    /// Whether the node may answer from its own state without asking the leader.
    pub stale: bool,
    /// Where notes for the user go.
    pub notify: Notify,
}

impl Target {
    /// The token for the node.
    pub fn token(&self) -> Result<String, Failure> {
        self.find_token()?.ok_or_else(|| self.no_token())
    }

    /// The token from the file, from the environment, from a login, or as published by a local node.
    pub(crate) fn find_token(&self) -> Result<Option<String>, Failure> {
        if let Some(path) = &self.token_file {
            return token::read(path).map(Some);
        }
        match std::env::var("WINDLASS_TOKEN") {
            Ok(token) if !token.is_empty() => return Ok(Some(token)),
            _ => {}
        }
        let addr = Address::parse(&self.node)?.text;
        let mut paths =
            [token::login_path(&addr), token::published_path(&addr)].into_iter().flatten();
        paths.find(|path| home::exists(path)).map(|path| token::read(&path)).transpose()
    }

    pub(crate) fn no_token(&self) -> Failure {
        let addr =
            Address::parse(&self.node).map_or_else(|_| self.node.clone(), |address| address.text);
        if home::hangs() {
            return Failure::new(format!(
                "no token for the node at {addr}: your home directory does not respond"
            ))
            .hint("give one in WINDLASS_TOKEN or with `--token-file`, or run this on a node");
        }
        Failure::new(format!("no token for the node at {addr}"))
            .hint("run `windlass login`; or ask an admin for one from `windlass token create`, and give it in WINDLASS_TOKEN or with `--token-file`")
    }
}
