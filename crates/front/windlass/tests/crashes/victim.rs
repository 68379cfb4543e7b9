//! A node whose processes are killed and restarted by a test.

use std::ops::Deref;

use testkit::{CommandOutput, Daemon, Home, PATIENCE, find, unique_addr};

use crate::client::RetryingClient;

/// A node with a fixed address. All its processes are killed on drop.
pub(crate) struct Victim {
    daemon: Daemon,
    pub(crate) home: Home,
    /// The API address, chosen at the first start.
    pub(crate) api: String,
}

impl Victim {
    /// Starts a node in a new directory.
    pub(crate) fn new() -> Victim {
        Victim::at(Home::new())
    }

    /// Starts a node in the directory `data` of `home`.
    pub(crate) fn at(home: Home) -> Victim {
        let mut victim = Victim::not_started(home);
        victim.start();
        victim.ready();
        victim
    }

    /// A node that has never been started.
    pub(crate) fn not_started(home: Home) -> Victim {
        let daemon = Daemon::new(home.path().join("data")).logging_through_pipe();
        Victim { daemon, home, api: unique_addr().to_string() }
    }

    /// Starts the daemon without waiting for it.
    pub(crate) fn start(&mut self) {
        let mut command = self.home.command(&["up", "--api", &self.api]);
        command.args(["--name", "alpha", "--cpus", "4", "--memory", "1GiB"]);
        // Small, so that most restarts load a snapshot.
        command.args(["--checkpoint-size", "64KiB"]);
        self.daemon.spawn(&mut command).unwrap();
    }

    /// Waits until the daemon serves.
    pub(crate) fn ready(&mut self) {
        self.daemon.wait_ready(PATIENCE).unwrap();
        self.api = self.daemon.api().to_owned();
    }

    /// Kills the daemon, which must still be running.
    pub(crate) fn kill(&mut self) {
        self.daemon.assert_alive();
        self.daemon.kill();
    }

    /// Waits until the daemon exits by itself; returns its exit code.
    pub(crate) fn ended_by_itself(&mut self) -> Option<i32> {
        self.daemon.wait_exit(PATIENCE).unwrap().code()
    }

    /// Runs a command against this node.
    pub(crate) fn windlass(&self, args: &[&str]) -> CommandOutput {
        CommandOutput(self.home.command(args).env("WINDLASS_NODE", &self.api).output().unwrap())
    }

    pub(crate) fn client(&self) -> RetryingClient {
        RetryingClient::new(&self.api, &self.token())
    }

    /// Stops the node like a user; fails if any process or cgroup remains.
    pub(crate) fn down(mut self) -> Home {
        let shown = self.windlass(&["down"]);
        assert!(shown.0.status.success(), "{shown}");
        self.ended_by_itself();
        find(|| match (self.tasks(), self.supervisors_and_guards(), self.cgroups()) {
            left if left == Default::default() => Ok(()),
            left => Err(format!("tasks, supervisors or cgroups are left: {left:?}")),
        });
        std::mem::replace(&mut self.home, Home::new())
    }
}

impl Deref for Victim {
    type Target = Daemon;

    fn deref(&self) -> &Daemon {
        &self.daemon
    }
}

impl Drop for Victim {
    fn drop(&mut self) {
        let _ = self.daemon.power_off();
    }
}
