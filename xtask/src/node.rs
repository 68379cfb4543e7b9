//! Starts a node for the benchmarks and the soak test, in an empty directory.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use serde_json::Value;

use crate::programs::Programs;

const START_MAX: Duration = Duration::from_secs(60);
const STOP_MAX: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
const ANY_PORT: &str = "127.0.0.1:0";

/// A running node.
pub(crate) struct Node {
    programs: Programs,
    directory: PathBuf,
    /// Additional flags of `up`.
    args: Vec<String>,
    daemon: Child,
    api: String,
    /// The peer address; empty if there is none.
    peer: String,
    supervisor_pid: u32,
    guard_pid: u32,
    /// How long a start may take.
    start_max: Duration,
}

impl Node {
    /// Starts a node with its data in `directory`, and waits until it serves.
    pub(crate) fn start(programs: &Programs, directory: &Path, args: &[&str]) -> Result<Self> {
        fs::create_dir_all(directory).with_context(|| format!("making {}", directory.display()))?;
        let args: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();
        Self::spawn(programs.clone(), directory.to_owned(), args, &["up"])
    }

    /// Starts a node that joins the cluster of `first`, which must have a peer listener.
    pub(crate) fn join(first: &Node, directory: &Path, args: &[&str]) -> Result<Self> {
        fs::create_dir_all(directory).with_context(|| format!("making {}", directory.display()))?;
        let token = first.ask(&["cluster", "token"])?;
        let verb = ["join", &first.peer, "--token", token.trim()];
        let args = args.iter().map(|arg| (*arg).to_owned()).collect();
        Self::spawn(first.programs.clone(), directory.to_owned(), args, &verb)
    }

    fn spawn(
        programs: Programs,
        directory: PathBuf,
        args: Vec<String>,
        verb: &[&str],
    ) -> Result<Self> {
        let daemon = spawn(&programs.windlass, &directory, verb, ANY_PORT, &args)?;
        let (api, peer) = (String::new(), String::new());
        let (supervisor_pid, guard_pid, start_max) = (0, 0, START_MAX);
        let mut node = Self {
            programs,
            directory,
            args,
            daemon,
            api,
            peer,
            supervisor_pid,
            guard_pid,
            start_max,
        };
        node.wait_until_ready()?;
        Ok(node)
    }

    /// Lets a restart take this many times as long as usual, as a debug build needs for its journal.
    pub(crate) fn allow_slow_starts(&mut self, slow: u32) {
        self.start_max = START_MAX * slow.max(1);
    }

    /// Restarts a daemon that has exited; returns the time until it served.
    pub(crate) fn start_again(&mut self) -> Result<Duration> {
        let start = Instant::now();
        self.daemon =
            spawn(&self.programs.windlass, &self.directory, &["up"], &self.api, &self.args)?;
        self.wait_until_ready()?;
        Ok(start.elapsed())
    }

    /// A client for other threads. It stays valid across restarts, which keep the address.
    pub(crate) fn node_client(&self) -> NodeClient {
        NodeClient { binary: self.programs.windlass.clone(), api: self.api.clone() }
    }

    /// Runs a client command to its end. An error contains the output of the command.
    pub(crate) fn run(&self, args: &[&str]) -> Result<()> {
        self.ask(args).map(drop)
    }

    /// Runs a client command to its end; returns its output.
    pub(crate) fn ask(&self, args: &[&str]) -> Result<String> {
        self.node_client().ask(args)
    }

    /// The load generator for this node, without output: `load -N ADDR …`.
    pub(crate) fn load_command(&self, args: &[&str]) -> Command {
        client(&self.programs.load, &self.api, &[&["-N", &self.api], args].concat())
    }

    /// Runs the load generator to its end; returns its line of results.
    pub(crate) fn load(&self, args: &[&str]) -> Result<Value> {
        let what = format!("`load {}`", args.join(" "));
        let answer = output(self.load_command(args), &what)?;
        serde_json::from_str(&answer).with_context(|| format!("understanding what {what} says"))
    }

    /// The processes of an idle node: daemon, supervisor and guard.
    pub(crate) fn pids(&self) -> [u32; 3] {
        [self.daemon.id(), self.supervisor_pid, self.guard_pid]
    }

    /// The address of its API.
    pub(crate) fn api(&self) -> &str {
        &self.api
    }

    /// The data directory.
    pub(crate) fn data(&self) -> PathBuf {
        data_of(&self.directory)
    }

    /// Whether the daemon is running.
    pub(crate) fn is_alive(&mut self) -> Result<bool> {
        Ok(self.daemon.try_wait().context("looking at the daemon")?.is_none())
    }

    /// The last lines of the daemon's log.
    pub(crate) fn log_tail(&self) -> String {
        let log = fs::read(log_of(&self.directory)).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<&str> = log.trim().lines().collect();
        lines[lines.len().saturating_sub(5)..].join("\n")
    }

    /// Kills the daemon as in a crash; supervisor and tasks keep running.
    pub(crate) fn kill(&mut self) -> Result<()> {
        self.daemon.kill().context("killing the daemon")?;
        self.daemon.wait().context("waiting for the daemon's end")?;
        Ok(())
    }

    /// Stops the node like a user.
    pub(crate) fn stop(&mut self) -> Result<()> {
        self.run(&["down"])?;
        let deadline = Instant::now() + STOP_MAX;
        while self.daemon.try_wait().context("waiting for the node to end")?.is_none() {
            if Instant::now() > deadline {
                bail!("the node did not end within {STOP_MAX:?} of `windlass down`");
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn wait_until_ready(&mut self) -> Result<()> {
        let ready = self.wait_for(&ready_file_of(&self.directory))?;
        self.api = ready["api"].as_str().context("the ready file has no `api`")?.to_owned();
        self.peer = ready["peer"].as_str().unwrap_or_default().to_owned();
        let supervisor =
            ready["supervisor_pid"].as_u64().context("the ready file has no `supervisor_pid`")?;
        self.supervisor_pid =
            u32::try_from(supervisor).context("`supervisor_pid` is no process id")?;
        self.guard_pid = crate::proc::parent(self.supervisor_pid)?;
        Ok(())
    }

    fn wait_for(&mut self, ready_file: &Path) -> Result<Value> {
        let deadline = Instant::now() + self.start_max;
        loop {
            // A partially written file is not valid JSON.
            if let Some(ready) =
                fs::read(ready_file).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok())
            {
                return Ok(ready);
            }
            let ended = self.daemon.try_wait().context("waiting for the node to serve")?;
            if ended.is_some() || Instant::now() > deadline {
                bail!("the node does not serve ({ended:?}):\n{}", self.log_tail());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

/// How to reach a node with client commands.
#[derive(Clone)]
pub(crate) struct NodeClient {
    binary: PathBuf,
    api: String,
}

impl NodeClient {
    /// A client command without output: `windlass -N ADDR …`.
    pub(crate) fn client(&self, args: &[&str]) -> Command {
        client(&self.binary, &self.api, args)
    }

    /// Runs a client command to its end; returns its output.
    pub(crate) fn ask(&self, args: &[&str]) -> Result<String> {
        output(self.client(args), &format!("`windlass {}`", args.join(" ")))
    }
}

/// A program that calls the node at `api`, without output.
fn client(program: &Path, api: &str, args: &[&str]) -> Command {
    let mut client = Command::new(program);
    client.args(args);
    // Ignore the environment that the user has set for other nodes.
    client.env_remove("WINDLASS_TOKEN").env("WINDLASS_NODE", api);
    client.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    client
}

/// Runs a command to its end, and returns its output. An error contains what it printed on stderr.
fn output(mut command: Command, what: &str) -> Result<String> {
    let done = command.stdout(Stdio::piped()).stderr(Stdio::piped()).output();
    let done = done.with_context(|| format!("starting {what}"))?;
    if !done.status.success() {
        let errors = String::from_utf8_lossy(&done.stderr);
        bail!("{what} failed: {}\n{}", done.status, errors.trim());
    }
    Ok(String::from_utf8_lossy(&done.stdout).into_owned())
}

impl Drop for Node {
    /// After a failure, tries to stop the node with its tasks, because a supervisor keeps running as long as it has
    /// any.
    fn drop(&mut self) {
        if self.is_alive().is_ok_and(|alive| alive) && !self.api.is_empty() {
            let _ = self.stop();
        }
        let _ = self.daemon.kill();
        let _ = self.daemon.wait();
    }
}

fn spawn(
    binary: &Path,
    directory: &Path,
    verb: &[&str],
    api: &str,
    args: &[String],
) -> Result<Child> {
    let ready_file = ready_file_of(directory);
    // A file from an earlier start would be misleading.
    let _ = fs::remove_file(&ready_file);
    let log = File::options().create(true).append(true).open(log_of(directory));
    let log = log.context("making the log of the node")?;
    let mut up = Command::new(binary);
    up.args(verb).arg("--data-dir").arg(data_of(directory)).args(["--api", api]);
    up.args(args).arg("--ready-file").arg(&ready_file).stdin(Stdio::null());
    up.stdout(log.try_clone().context("sharing the log of the node")?).stderr(log);
    up.spawn().with_context(|| format!("starting {}", binary.display()))
}

fn data_of(directory: &Path) -> PathBuf {
    directory.join("data")
}

fn log_of(directory: &Path) -> PathBuf {
    directory.join("up.log")
}

fn ready_file_of(directory: &Path) -> PathBuf {
    directory.join("ready.json")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A script from the repository. Executing a file that was just written could fail.
    fn fake() -> Programs {
        programs(&crate::workspace::root().join("xtask/src/testdata/fake-node"))
    }

    fn programs(program: &Path) -> Programs {
        Programs { windlass: program.to_owned(), load: program.to_owned() }
    }

    fn directory(name: &str) -> PathBuf {
        std::env::temp_dir().join(format!("xtask-{name}-{}", std::process::id()))
    }

    #[test]
    fn a_node_starts_responds_and_stops() {
        let directory = directory("node");
        let mut node = Node::start(&fake(), &directory, &[]).unwrap();
        assert_eq!(node.api, node.daemon.id().to_string());
        assert_eq!(node.pids(), [node.daemon.id(), node.daemon.id(), std::process::id()]);
        node.run(&["run", "--", "/bin/true"]).unwrap();
        node.stop().unwrap();
        fs::remove_dir_all(directory).unwrap();
    }

    #[test]
    fn errors_of_clients_are_included() {
        let directory = directory("client");
        let node = Node::start(&fake(), &directory, &[]).unwrap();
        let error = node.run(&["sing"]).unwrap_err().to_string();
        assert!(
            error.contains("`windlass sing` failed")
                && error.ends_with("error: no such command as sing")
        );
        fs::remove_dir_all(directory).unwrap();
    }

    #[test]
    fn a_node_that_exits_at_once_is_reported() {
        let directory = directory("end");
        let ends = programs(Path::new("/bin/true"));
        let error = Node::start(&ends, &directory, &[]).err().unwrap();
        assert!(error.to_string().starts_with("the node does not serve"), "{error}");
        fs::remove_dir_all(directory).unwrap();
    }
}
