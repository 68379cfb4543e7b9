//! A machine with one node, whose processes can be started, killed, paused and frozen.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use checker::{API, Node};
use serde_json::Value;
use testkit::processes::signal;
use testkit::{Daemon, Mount, PATIENCE, Signal, find, text};

use crate::network::Host;

/// The port for other nodes.
pub(crate) const PEER_PORT: u16 = 7401;
/// Long enough for six nodes on two CPUs, and short enough to expire often.
pub(crate) const LEASE: Duration = Duration::from_secs(10);
/// How long a daemon may take to close its files when it is stopped.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A machine. All its processes are killed on drop.
pub(crate) struct Machine {
    pub(crate) name: &'static str,
    pub(crate) host: Host,
    pub(crate) roles: &'static str,
    /// Whether other nodes can call its node, as they can every control node.
    pub(crate) listens: bool,
    dir: PathBuf,
    /// Where its journal is, unless that is the built-in one.
    pub(crate) journal: Option<String>,
    /// More flags for its node.
    pub(crate) flags: Vec<String>,
    daemon: Mutex<Daemon>,
    /// The data directory, if it is a disk of its own.
    disk: Option<Mount>,
}

impl Machine {
    /// A machine without a node. The node's files go to a subdirectory of `dir`.
    pub(crate) fn new(name: &'static str, host: Host, roles: &'static str, dir: &Path) -> Machine {
        let dir = dir.join(name);
        std::fs::create_dir(&dir).unwrap();
        let daemon = Mutex::new(Daemon::new(dir.join("data")));
        let listens = roles.contains("control");
        Machine {
            name,
            host,
            roles,
            listens,
            dir,
            journal: None,
            flags: Vec::new(),
            daemon,
            disk: None,
        }
    }

    /// Gives it a disk that drops what was not synced when the power is lost.
    pub(crate) fn with_own_disk(mut self) -> Machine {
        self.disk = Some(Mount::ext4(&self.data_dir(), 2_048));
        self
    }

    /// The address for other nodes.
    pub(crate) fn peer(&self) -> String {
        format!("{}:{PEER_PORT}", self.host.addr)
    }

    /// Starts the first node of a cluster.
    pub(crate) fn start_first(&self) {
        self.spawn(&["up", "--roles", self.roles]);
        self.ready();
    }

    /// Starts a node that joins the cluster of another machine.
    pub(crate) fn join(&self, of: &Machine) {
        let made = find(|| {
            let made = of.windlass(&["cluster", "token", "--roles", self.roles]).output().unwrap();
            // A disruption may swallow the answer.
            (!text(&made.stderr).contains("the outcome is unknown")).then_some(made)
        });
        assert!(made.status.success(), "{}", text(&made.stderr));
        let token = String::from_utf8(made.stdout).unwrap();
        self.spawn(&["join", &of.peer(), "--token", token.trim()]);
        self.ready();
    }

    /// Starts the daemon again without waiting for it.
    pub(crate) fn start(&self) {
        self.spawn(&["up"]);
    }

    /// Starts the daemon with these words, without waiting for it.
    pub(crate) fn spawn(&self, words: &[&str]) {
        let mut command = self.binary();
        command.args(words).args(["--name", self.name, "--api", API, "--cpus", "2"]);
        command.args(["--memory", "1GiB", "--log", "info", "--lease"]);
        command.arg(format!("{}s", LEASE.as_secs()));
        if self.listens {
            command.args(["--peer", &self.peer()]);
        }
        command.args(self.journal.iter().flat_map(|journal| ["--journal", journal]));
        command.args(&self.flags);
        self.host.within(|| self.daemon().spawn(&mut command)).unwrap();
    }

    /// Also after a failure in another thread.
    pub(crate) fn daemon(&self) -> MutexGuard<'_, Daemon> {
        self.daemon.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the daemon serves.
    pub(crate) fn ready(&self) -> Value {
        let mut daemon = self.daemon();
        daemon.wait_ready(PATIENCE).unwrap();
        daemon.ready.clone()
    }

    /// The leader, according to this node.
    pub(crate) fn leader(&self) -> Option<String> {
        let status = self.windlass(&["cluster", "status", "--json"]).output().unwrap();
        let status: Value = serde_json::from_slice(&status.stdout).ok()?;
        status["leader"].as_str().map(str::to_owned)
    }

    /// Waits until the cluster has this many voters.
    pub(crate) fn until_voters(&self, wanted: usize) {
        find(|| {
            let status = self.windlass(&["cluster", "status", "--json"]).output().unwrap();
            let status: Value = serde_json::from_slice(&status.stdout).unwrap_or_default();
            let members = status["members"].as_array().cloned().unwrap_or_default();
            let voters = members.iter().filter(|member| member["vote"] == "voter").count();
            if voters == wanted { Ok(()) } else { Err(format!("{voters} of {wanted} vote")) }
        });
    }

    /// Waits until the cluster promises to survive the loss of any machine.
    pub(crate) fn until_a_loss_is_survived(&self) {
        find(|| {
            let status = self.windlass(&["cluster", "status", "--json"]).output().unwrap();
            let status: Value = serde_json::from_slice(&status.stdout).unwrap_or_default();
            let is_promised = status["survives"] == "the loss of any one machine";
            is_promised.then_some(()).ok_or_else(|| format!("{status:#}"))
        });
    }

    /// Kills the daemon as in a crash; supervisor and tasks keep running.
    pub(crate) fn kill(&self) {
        self.assert_alive();
        self.daemon().kill();
    }

    /// Stops the daemon like a service manager.
    pub(crate) fn end(&self) {
        self.assert_alive();
        self.daemon().signal(Signal::TERM);
        let status = self.daemon().wait_exit(EXIT_TIMEOUT).unwrap();
        assert_eq!(status.code(), Some(0), "the exit status of the daemon of {}", self.name);
    }

    /// Kills all processes on the machine, as a power failure would. Only a disk of its own loses anything.
    pub(crate) fn power_off(&self) {
        self.assert_alive();
        let kill_all = || self.daemon().power_off().unwrap();
        let Some(disk) = &self.disk else { return kill_all() };
        self.freeze();
        disk.lose_power(kill_all);
    }

    /// Replaces the machine by an empty one of the same name, which joins the cluster of another. Only the token
    /// of its clients stays.
    pub(crate) fn replace(&self, through: &Machine) {
        self.power_off();
        for entry in std::fs::read_dir(self.data_dir()).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                std::fs::remove_dir_all(path).unwrap();
            } else if !path.ends_with("token") {
                std::fs::remove_file(path).unwrap();
            }
        }
        let old = self.node().unwrap();
        find(|| {
            let removed =
                through.windlass(&["node", "rm", &old, "--force", "-y"]).output().unwrap();
            let said = text(&removed.stderr);
            // An answer may have been lost.
            let is_gone = removed.status.success() || said.contains("there is no node");
            is_gone.then_some(()).ok_or(said)
        });
        self.join(through);
    }

    /// Suspends all processes on the machine.
    pub(crate) fn freeze(&self) {
        let daemon = self.daemon();
        daemon.signal(Signal::STOP);
        daemon.supervisors_and_guards().into_iter().for_each(|pid| signal(pid, Signal::STOP));
        // The second pass finds processes that were just being started.
        for _ in 0..2 {
            daemon.tasks().into_iter().for_each(|pid| signal(pid, Signal::STOP));
        }
    }

    /// Resumes the processes, tasks first: a test must notice if they run in parallel to their replacements.
    pub(crate) fn thaw(&self) {
        let daemon = self.daemon();
        daemon.tasks().into_iter().for_each(|pid| signal(pid, Signal::CONT));
        daemon.supervisors_and_guards().into_iter().for_each(|pid| signal(pid, Signal::CONT));
        daemon.signal(Signal::CONT);
    }

    pub(crate) fn is_worker(&self) -> bool {
        self.roles.contains("worker")
    }

    /// The id of its node, known after the first start.
    pub(crate) fn node(&self) -> Option<String> {
        self.daemon().node_id().map(str::to_owned)
    }

    fn binary(&self) -> Command {
        testkit::command(&testkit::binary(), &self.dir)
    }

    /// A command to this node that has to be run on this machine.
    pub(crate) fn windlass(&self, words: &[&str]) -> OnMachine<'_> {
        let mut command = self.binary();
        command.args(words).env("WINDLASS_NODE", API);
        OnMachine { machine: self, command }
    }

    pub(crate) fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }
}

impl Node for Machine {
    const LEASE: Duration = LEASE;

    fn name(&self) -> &str {
        self.name
    }

    fn is_control(&self) -> bool {
        self.roles.contains("control")
    }

    fn assert_alive(&self) {
        self.daemon().assert_alive();
    }

    fn token(&self) -> Result<String, String> {
        // The disk may be away for a moment.
        let token = find(|| std::fs::read_to_string(self.data_dir().join("token")).ok());
        Ok(token.trim().to_owned())
    }

    fn within<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        self.host.within(work)
    }

    fn output(&self, words: &[&str]) -> Output {
        self.windlass(words).output().unwrap()
    }
}

/// A command to be run on a machine.
pub(crate) struct OnMachine<'a> {
    machine: &'a Machine,
    pub(crate) command: Command,
}

impl OnMachine<'_> {
    pub(crate) fn spawn(mut self) -> std::io::Result<Child> {
        self.machine.host.within(|| self.command.spawn())
    }

    pub(crate) fn output(mut self) -> std::io::Result<Output> {
        self.machine.host.within(|| self.command.output())
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        let _ = self.daemon().power_off();
    }
}
