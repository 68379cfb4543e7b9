//! A machine with one node, whose processes can be started, killed, paused and frozen.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use model::NodeId;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::leftovers;
use crate::network::Host;
use crate::polling::{find, find_within};

/// The API address of every node; each machine has its own loopback interface.
const API: &str = "127.0.0.1:7400";
/// The port for other nodes.
pub(crate) const PEER_PORT: u16 = 7401;
/// Long enough for six nodes on two processors, and short enough to expire often.
pub(crate) const LEASE: Duration = Duration::from_secs(10);
/// How long a daemon may take to close its files when it is stopped.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A machine. All its processes are killed on drop.
pub(crate) struct Machine {
    pub(crate) name: &'static str,
    pub(crate) host: Host,
    pub(crate) roles: &'static str,
    dir: PathBuf,
    daemon: Mutex<Option<Child>>,
    /// Known after the first start.
    node: Mutex<Option<NodeId>>,
}

impl Machine {
    /// A machine without a node. The node's files go to a subdirectory of `dir`.
    pub(crate) fn new(name: &'static str, host: Host, roles: &'static str, dir: &Path) -> Machine {
        let dir = dir.join(name);
        std::fs::create_dir(&dir).unwrap();
        Machine { name, host, roles, dir, daemon: Mutex::default(), node: Mutex::default() }
    }

    /// The address for other nodes.
    pub(crate) fn peer(&self) -> String {
        format!("{}:{PEER_PORT}", self.host.addr)
    }

    /// Starts the first node of a cluster.
    pub(crate) fn start_first(&self) {
        self.spawn(&["up", "--roles", self.roles]);
        self.wait_first_start();
    }

    /// Starts a node that joins the cluster of another machine.
    pub(crate) fn join(&self, of: &Machine) {
        let made = of.windlass(&["cluster", "token", "--roles", self.roles]).output().unwrap();
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        let token = String::from_utf8(made.stdout).unwrap();
        self.spawn(&["join", &of.peer(), "--token", token.trim()]);
        self.wait_first_start();
    }

    fn wait_first_start(&self) {
        let ready = self.ready();
        let id = ready["node_id"].as_str().unwrap().parse().unwrap();
        *self.node.lock().unwrap() = Some(NodeId(id));
    }

    /// Starts the daemon again without waiting for it.
    pub(crate) fn start(&self) {
        self.spawn(&["up"]);
    }

    fn spawn(&self, words: &[&str]) {
        let mut daemon = self.daemon.lock().unwrap();
        assert!(daemon.is_none(), "the daemon of {} is already running", self.name);
        let _ = std::fs::remove_file(self.ready_file());
        let log = File::options().create(true).append(true).open(self.log_file()).unwrap();
        let mut command = self.binary();
        command.args(words).args(["--name", self.name, "--api", API, "--cpus", "2"]);
        command.args(["--memory", "1GiB", "--log", "info", "--lease"]);
        command.arg(format!("{}s", LEASE.as_secs()));
        if self.is_control() {
            command.args(["--peer", &self.peer()]);
        }
        command.arg("--data-dir").arg(self.data_dir());
        command.arg("--ready-file").arg(self.ready_file());
        command.stdout(Stdio::null()).stderr(log);
        *daemon = Some(self.host.within(|| command.spawn().unwrap()));
    }

    /// Waits until the daemon serves.
    pub(crate) fn ready(&self) -> Value {
        find(|| {
            self.assert_alive();
            let text = std::fs::read_to_string(self.ready_file()).unwrap_or_default();
            serde_json::from_str(&text).map_err(|_| format!("{} does not serve", self.name))
        })
    }

    /// Whether the daemon serves.
    pub(crate) fn is_ready(&self) -> bool {
        self.ready_file().exists()
    }

    /// The leader, according to this node.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        let status = self.windlass(&["cluster", "status", "--json"]).output().unwrap();
        let status: Value = serde_json::from_slice(&status.stdout).ok()?;
        status["leader"].as_str()?.parse().ok().map(NodeId)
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

    /// Fails if the daemon has exited by itself.
    pub(crate) fn assert_alive(&self) {
        let mut daemon = self.daemon.lock().unwrap();
        let ended = daemon.as_mut().and_then(|daemon| daemon.try_wait().unwrap());
        assert!(ended.is_none(), "the daemon of {} exited by itself: {ended:?}", self.name);
    }

    /// Kills the daemon as in a crash; supervisor and tasks keep running.
    pub(crate) fn kill(&self) {
        self.assert_alive();
        let mut daemon = self.daemon.lock().unwrap().take().unwrap();
        daemon.kill().unwrap();
        daemon.wait().unwrap();
    }

    /// Stops the daemon like a service manager.
    pub(crate) fn end(&self) {
        self.assert_alive();
        let mut daemon = self.daemon.lock().unwrap().take().unwrap();
        signal(u64::from(daemon.id()), Signal::TERM);
        let status = find_within(EXIT_TIMEOUT, || {
            let ended = daemon.try_wait().unwrap();
            ended.ok_or_else(|| format!("the daemon of {} goes on after SIGTERM", self.name))
        });
        assert_eq!(status.code(), Some(0), "the exit status of the daemon of {}", self.name);
    }

    /// Kills all processes on the machine, as a power failure would. The disk is kept.
    pub(crate) fn power_off(&self) {
        self.kill_supervisor_and_guard();
        self.kill();
        // The daemon may just have started another supervisor.
        find(|| {
            self.kill_supervisor_and_guard();
            self.tasks().into_iter().for_each(|pid| signal(pid, Signal::KILL));
            let leftovers = self.supervisors().len() + self.tasks().len();
            if leftovers == 0 {
                Ok(())
            } else {
                Err(format!("{leftovers} processes on {}", self.name))
            }
        });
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
        let old = self.node().unwrap().to_string();
        find(|| {
            let removed =
                through.windlass(&["node", "rm", &old, "--force", "-y"]).output().unwrap();
            let said = String::from_utf8_lossy(&removed.stderr).into_owned();
            // An answer may have been lost.
            let is_gone = removed.status.success() || said.contains("there is no node");
            is_gone.then_some(()).ok_or(said)
        });
        self.join(through);
    }

    /// Kills the supervisor; its guard ends the remaining processes.
    pub(crate) fn kill_supervisor(&self) {
        let supervisors = self.node().map(leftovers::unguarded).unwrap_or_default();
        supervisors.into_iter().for_each(|pid| signal(pid, Signal::KILL));
    }

    fn kill_supervisor_and_guard(&self) {
        self.supervisors().into_iter().for_each(|pid| signal(pid, Signal::KILL));
    }

    /// Suspends only the daemon.
    pub(crate) fn pause(&self) {
        self.signal_daemon(Signal::STOP);
    }

    pub(crate) fn resume(&self) {
        self.signal_daemon(Signal::CONT);
    }

    /// Suspends all processes on the machine.
    pub(crate) fn freeze(&self) {
        self.pause();
        self.supervisors().into_iter().for_each(|pid| signal(pid, Signal::STOP));
        // The second pass finds processes that were just being started.
        for _ in 0..2 {
            self.tasks().into_iter().for_each(|pid| signal(pid, Signal::STOP));
        }
    }

    /// Resumes the processes, tasks first: a test must notice if they run in parallel to their replacements.
    pub(crate) fn thaw(&self) {
        self.tasks().into_iter().for_each(|pid| signal(pid, Signal::CONT));
        self.supervisors().into_iter().for_each(|pid| signal(pid, Signal::CONT));
        self.resume();
    }

    fn signal_daemon(&self, with: Signal) {
        let daemon = self.daemon.lock().unwrap();
        daemon.iter().for_each(|daemon| signal(u64::from(daemon.id()), with));
    }

    pub(crate) fn is_control(&self) -> bool {
        self.roles.contains("control")
    }

    pub(crate) fn is_worker(&self) -> bool {
        self.roles.contains("worker")
    }

    pub(crate) fn node(&self) -> Option<NodeId> {
        *self.node.lock().unwrap()
    }

    fn supervisors(&self) -> Vec<u64> {
        self.node().map(leftovers::supervisors).unwrap_or_default()
    }

    fn tasks(&self) -> Vec<u64> {
        self.node().map(leftovers::task_processes).unwrap_or_default()
    }

    /// The binary, with a clean environment.
    fn binary(&self) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_windlass"));
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap());
        command.env("XDG_STATE_HOME", self.dir.join("state")).env("USER", "ann");
        command.stdin(Stdio::null()).current_dir(&self.dir);
        command
    }

    /// A command to this node that has to be run on this machine.
    pub(crate) fn windlass(&self, words: &[&str]) -> OnMachine<'_> {
        let mut command = self.binary();
        command.args(words).env("WINDLASS_NODE", API);
        OnMachine { machine: self, command }
    }

    /// The address of the API on this machine.
    pub(crate) fn api(&self) -> &'static str {
        API
    }

    pub(crate) fn token(&self) -> String {
        std::fs::read_to_string(self.data_dir().join("token")).unwrap().trim().to_owned()
    }

    fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    fn ready_file(&self) -> PathBuf {
        self.dir.join("ready")
    }

    fn log_file(&self) -> PathBuf {
        self.dir.join("daemon.log")
    }

    /// The last lines logged by daemon and supervisor.
    pub(crate) fn log_tail(&self) -> String {
        let logs = [self.log_file(), self.data_dir().join("supervisor.log")];
        let logs = logs.iter().map(|log| {
            let text = std::fs::read_to_string(log).unwrap_or_default();
            let lines: Vec<&str> = text.lines().collect();
            let last = lines[lines.len().saturating_sub(25)..].join("\n");
            format!("--- {} ---\n{last}\n", log.display())
        });
        logs.collect()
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

    pub(crate) fn output(mut self) -> std::io::Result<std::process::Output> {
        self.machine.host.within(|| self.command.output())
    }
}

/// Signals a process that may already have exited.
fn signal(pid: u64, signal: Signal) {
    let _ = Pid::from_raw(pid as i32).map(|pid| kill_process(pid, signal));
}

impl Drop for Machine {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.log_tail());
        }
        if let Some(mut daemon) = self.daemon.lock().unwrap().take() {
            let _ = daemon.kill();
            let _ = daemon.wait();
        }
        self.kill_supervisor_and_guard();
        self.tasks().into_iter().for_each(|pid| signal(pid, Signal::KILL));
    }
}
