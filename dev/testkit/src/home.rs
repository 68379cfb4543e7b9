//! The directory and the address that a test has to itself.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicU8, Ordering};

use tempfile::TempDir;

use crate::command::{CommandOutput, binary, command};

/// The home directory of a test's nodes and clients. It is removed on drop.
pub struct Home {
    dir: TempDir,
}

impl Home {
    /// An empty directory.
    #[allow(clippy::new_without_default)]
    pub fn new() -> Home {
        Home { dir: tempfile::tempdir().unwrap() }
    }

    /// Its path, without symbolic links.
    pub fn path(&self) -> PathBuf {
        self.dir.path().canonicalize().unwrap()
    }

    /// The program, with a clean environment.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = command(&binary(), &self.path());
        command.args(args);
        command
    }

    /// Runs a command to its end.
    pub fn windlass(&self, args: &[&str]) -> CommandOutput {
        CommandOutput(self.command(args).output().unwrap())
    }
}

/// A loopback address that no other test uses, so that its port stays free during restarts.
pub fn unique_addr() -> SocketAddr {
    static LAST: AtomicU8 = AtomicU8::new(0);
    let pid = std::process::id().to_be_bytes();
    (Ipv4Addr::new(127, pid[3] | 1, pid[2], LAST.fetch_add(1, Ordering::Relaxed) + 1), 0).into()
}
