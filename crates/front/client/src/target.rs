//! Which node to call, and how.

use std::path::PathBuf;

use crate::addr::Address;
use crate::failure::Failure;
use crate::token;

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
    /// Whether the node may answer from its own state without asking the leader.
    pub stale: bool,
    /// Where notes for the user go.
    pub notify: Notify,
}

impl Target {
    /// The token for the node: from the file, from the environment, or as published by a local node.
    pub fn token(&self) -> Result<String, Failure> {
        if let Some(path) = &self.token_file {
            return token::read(path);
        }
        match std::env::var("WINDLASS_TOKEN") {
            Ok(token) if !token.is_empty() => return Ok(token),
            _ => {}
        }
        let addr = Address::parse(&self.node)?.text;
        match token::published_path(&addr) {
            Some(path) if path.exists() => token::read(&path),
            _ => Err(Failure::new(format!("no token for the node at {addr}")).hint(
                "another user may have started it: give `--token-file DATA_DIR/token` or WINDLASS_TOKEN",
            )),
        }
    }
}
