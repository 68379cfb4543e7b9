//! Starts a node for the benchmarks and the soak test, in an empty directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use serde_json::Value;
use testkit::{Daemon, PATIENCE};

use crate::programs::Programs;

const STOP_MAX: Duration = Duration::from_secs(30);
const ANY_PORT: &str = "127.0.0.1:0";

/// A running node. Unlike those of the tests, it has the environment of the user, and with it a container engine.
pub(crate) struct Node {
    pub(crate) daemon: Daemon,
    programs: Programs,
    /// Additional flags of `up`.
    args: Vec<String>,
    /// Daemon, supervisor and guard at the last start.
    pids: [u32; 3],
    /// How long a start may take.
    start_max: Duration,
}

impl Node {
    /// Starts a node with its data in `directory`, and waits until it serves.
    pub(crate) fn start(programs: &Programs, directory: &Path, args: &[&str]) -> Result<Self> {
        Self::new(programs, directory, &["up"], args)
    }

    /// Starts a node that joins the cluster of `first`, which must have a peer listener.
    pub(crate) fn join(first: &Node, directory: &Path, args: &[&str]) -> Result<Self> {
        Self::join_with(&first.ask(&["cluster", "token"])?, first, directory, args)
    }

    /// The same with a token that was made before.
    pub(crate) fn join_with(
        token: &str,
        first: &Node,
        directory: &Path,
        args: &[&str],
    ) -> Result<Self> {
        let peer = first.daemon.ready["peer"].as_str().unwrap_or_default();
        Self::new(&first.programs, directory, &["join", peer, "--token", token.trim()], args)
    }

    fn new(programs: &Programs, directory: &Path, verb: &[&str], args: &[&str]) -> Result<Self> {
        fs::create_dir_all(directory).with_context(|| format!("making {}", directory.display()))?;
        let mut node = Self {
            daemon: Daemon::new(directory.join("data")),
            programs: programs.clone(),
            args: args.iter().map(|arg| (*arg).to_owned()).collect(),
            pids: [0; 3],
            start_max: PATIENCE,
        };
        node.serve(verb, ANY_PORT)?;
        Ok(node)
    }

    fn serve(&mut self, verb: &[&str], api: &str) -> Result<()> {
        let mut command = Command::new(&self.programs.windlass);
        command.env("AWS_EC2_METADATA_DISABLED", "true");
        self.daemon.spawn(command.args(verb).args(["--api", api]).args(&self.args))?;
        self.daemon.wait_ready(self.start_max)?;
        let supervisor = self.daemon.supervisor_pid() as u32;
        self.pids = [self.daemon.pid() as u32, supervisor, crate::proc::parent(supervisor)?];
        Ok(())
    }

    /// Lets a restart take this many times as long as usual, as a debug build needs for its journal.
    pub(crate) fn allow_slow_starts(&mut self, slow: u32) {
        self.start_max = PATIENCE * slow.max(1);
    }

    /// Restarts a daemon that has exited; returns the time until it served.
    pub(crate) fn start_again(&mut self) -> Result<Duration> {
        // One that has exited by itself has not been waited for.
        self.daemon.kill();
        let (start, api) = (Instant::now(), self.api().to_owned());
        self.serve(&["up"], &api)?;
        Ok(start.elapsed())
    }

    /// A client for other threads. It stays valid across restarts, which keep the address.
    pub(crate) fn node_client(&self) -> NodeClient {
        NodeClient { binary: self.programs.windlass.clone(), api: self.api().to_owned() }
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
        client(&self.programs.load, self.api(), &[&["-N", self.api()], args].concat())
    }

    /// Runs the load generator to its end; returns its line of results.
    pub(crate) fn load(&self, args: &[&str]) -> Result<Value> {
        let what = format!("`load {}`", args.join(" "));
        let answer = output(self.load_command(args), &what)?;
        serde_json::from_str(&answer).with_context(|| format!("understanding what {what} says"))
    }

    /// The processes of an idle node: daemon, supervisor and guard.
    pub(crate) fn pids(&self) -> [u32; 3] {
        self.pids
    }

    /// The address of its API.
    pub(crate) fn api(&self) -> &str {
        self.daemon.api()
    }

    /// The data directory.
    pub(crate) fn data(&self) -> PathBuf {
        self.daemon.dir().to_owned()
    }

    /// Stops the node like a user.
    pub(crate) fn stop(&mut self) -> Result<()> {
        self.run(&["down"])?;
        self.daemon.wait_exit(STOP_MAX).context("waiting for `windlass down`").map(drop)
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
    /// After a failure, gives the node the chance to remove its containers and cgroups.
    fn drop(&mut self) {
        if self.daemon.is_running() && !self.daemon.ready.is_null() {
            let _ = self.stop();
        }
    }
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
        let pid = node.daemon.pid() as u32;
        assert_eq!(node.api(), pid.to_string());
        assert_eq!(node.pids(), [pid, pid, std::process::id()]);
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
