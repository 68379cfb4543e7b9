//! The flags of every command: which node to call, and how.

use std::path::PathBuf;

use client::{Target, addr};

use crate::show::out;

/// Selects the node and the verbosity; accepted by every command, before or after its name.
#[derive(clap::Args, Clone, Debug)]
#[command(next_help_heading = "Every command")]
pub(crate) struct GlobalFlags {
    /// Connect to the node at ADDR (or set WINDLASS_NODE)
    // Settings provide WINDLASS_NODE. clap's `env` would repeat the flag in every usage line.
    #[arg(short = 'N', long = "node", value_name = "ADDR")]
    #[arg(default_value = addr::DEFAULT, global = true)]
    node: String,
    /// Use TLS and trust the certificate authority in FILE
    ///
    /// Default: the file in WINDLASS_CA, or else the system's authorities.
    #[arg(long, value_name = "FILE", global = true, hide_short_help = true)]
    ca: Option<PathBuf>,
    /// Read the token from FILE (or set WINDLASS_TOKEN)
    ///
    /// Default: the token in WINDLASS_TOKEN, or else the one that `login` or `up` has saved.
    #[arg(long, value_name = "FILE", global = true)]
    token_file: Option<PathBuf>,
    /// Trust the socket of a node that runs as USER
    ///
    /// Without a token, a command connects to the Unix socket of a local node, if you or root own the socket.
    /// A login is sent without TLS only to a port of these users, too.
    #[arg(long, value_name = "USER", global = true, hide_short_help = true)]
    socket_owner: Option<String>,
    /// Read settings from FILE, and from no other file
    ///
    /// Default: the file in WINDLASS_CONFIG, or else those listed in `windlass help config`.
    #[arg(short, long, value_name = "FILE", global = true, hide_short_help = true)]
    pub(crate) config: Option<PathBuf>,
    /// Accept slightly old data instead of asking the leader
    ///
    /// The node answers from its own state, and the command reports how old that may be.
    #[arg(long, global = true, hide_short_help = true)]
    stale: bool,
    /// Print more details on stderr
    #[arg(short, long, action = clap::ArgAction::Count, global = true)]
    pub(crate) verbose: u8,
}

impl GlobalFlags {
    /// The node that these flags select.
    pub(crate) fn target(&self) -> Target {
        Target {
            node: self.node.clone(),
            ca: self.ca.clone(),
            token_file: self.token_file.clone(),
            socket_owner: self.socket_owner.clone(),
            user: crate::user::known_name(),
            stale: self.stale,
            notify: |text| out::note(text),
        }
    }
}

/// Whether the command line itself has this long flag, and not only the settings.
pub(crate) fn is_on_line(flag: &str) -> bool {
    std::env::args_os().any(|word| word.to_string_lossy().split('=').next() == Some(flag))
}
