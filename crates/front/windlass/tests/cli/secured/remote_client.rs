//! A client without the files of the node's user, as on another machine.

use std::path::PathBuf;
use std::process::Command;

use crate::node::{CommandOutput, Home, Node};

pub(super) struct RemoteClient {
    pub(super) home: Home,
    pub(super) token: String,
    /// The output of `windlass cluster ca` on the node.
    authority: Vec<u8>,
}

impl RemoteClient {
    pub(super) fn of(node: &Node) -> RemoteClient {
        let printed = node.windlass(&["cluster", "ca"]);
        assert!(printed.0.status.success(), "{printed}");
        let token = node.token().trim().to_owned();
        RemoteClient { home: Home::new(), token, authority: printed.0.stdout }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// A file with the certificate of the authority, as copied by the user.
    pub(super) fn ca(&self) -> String {
        let path = self.path("cluster.crt");
        std::fs::write(&path, &self.authority).unwrap();
        path.display().to_string()
    }

    pub(super) fn command(&self, addr: &str, args: &[&str]) -> Command {
        let mut command = self.home.command(args);
        command.env("WINDLASS_NODE", addr).env("WINDLASS_TOKEN", &self.token);
        command
    }

    pub(super) fn windlass(&self, addr: &str, args: &[&str]) -> CommandOutput {
        CommandOutput(self.command(addr, args).output().unwrap())
    }
}
