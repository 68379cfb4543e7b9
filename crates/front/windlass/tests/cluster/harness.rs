//! Starts nodes as processes on loopback, each with its own directory, and runs commands against them.

use std::cell::Cell;
use std::io::{BufRead, BufReader};
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use serde_json::Value;
use testkit::etcd::Etcd;
use testkit::{Daemon, Home, PATIENCE, Signal, text, unique_addr, until};

/// The default lease of the nodes. Tasks may be stopped after a third of it without a leader, so that has to be longer
/// than an election on a busy machine.
pub(crate) const LEASE: Duration = Duration::from_secs(12);

thread_local! {
    static IS_ON_ETCD: Cell<bool> = const { Cell::new(false) };
}

/// Runs a test with the journals of its clusters in etcd.
pub(crate) fn all_on_etcd(test: fn()) {
    IS_ON_ETCD.set(true);
    test();
    IS_ON_ETCD.set(false);
}

/// A value for `--peer` at which a node can return to its port. At 127.0.0.1, another test may take the port meanwhile.
fn own_address() -> String {
    unique_addr().to_string()
}

/// The directory and the settings for a cluster.
pub(crate) struct Harness {
    home: Home,
    lease: Duration,
    /// The binary for nodes and commands.
    binary: PathBuf,
    /// Where new control nodes have their journal; `None` for the built-in one.
    etcd: Option<Mutex<Etcd>>,
    /// The join tokens for nodes without a journal.
    worker_tokens: Mutex<Vec<String>>,
}

/// A node of a cluster. It is killed with its tasks on drop.
pub(crate) struct Node {
    pub(crate) name: &'static str,
    daemon: Daemon,
}

impl Harness {
    pub(crate) fn new() -> Harness {
        Harness::with_lease(LEASE)
    }

    /// Uses another lease, such as a long one for a test in which none may expire.
    pub(crate) fn with_lease(lease: Duration) -> Harness {
        let etcd = IS_ON_ETCD.get().then(|| Mutex::new(Etcd::start(1)));
        let (home, binary) = (Home::new(), testkit::binary());
        Harness { home, lease, binary, etcd, worker_tokens: Mutex::default() }
    }

    pub(crate) fn on_etcd(etcd: Etcd) -> Harness {
        Harness { etcd: Some(Mutex::new(etcd)), ..Harness::new() }
    }

    pub(crate) fn leasing(self, lease: Duration) -> Harness {
        Harness { lease, ..self }
    }

    pub(crate) fn etcd(&self) -> MutexGuard<'_, Etcd> {
        self.etcd.as_ref().unwrap().lock().unwrap()
    }

    /// What `cluster status` says that three control nodes survive, with all copies and without.
    pub(crate) fn survived(&self) -> [String; 2] {
        let (lost, store) = match self.etcd {
            Some(_) => ("control node", "; not the loss of a member of etcd"),
            None => ("machine", ""),
        };
        [
            format!("the loss of any one {lost}{store}"),
            format!("any crash, but not the loss of a {lost} while copies are missing{store}"),
        ]
    }

    /// The address of the cluster's journal in etcd.
    pub(crate) fn journal(&self) -> String {
        self.etcd().address("windlass")
    }

    /// Whether this is the first start of a control node, and the harness has to name its journal.
    fn lacks_journal(&self, name: &str, words: &[&str]) -> bool {
        let is_worker = |word: &&str| {
            let read = word.strip_prefix('@').and_then(|file| std::fs::read_to_string(file).ok());
            let token = read.as_deref().map_or(*word, str::trim);
            *word == "worker" || self.worker_tokens.lock().unwrap().iter().any(|one| one == token)
        };
        let has = |file: &str| self.path(name).join(file).exists();
        let restarts_worker = words.contains(&"up") && has("peer") && !has("secrets.key");
        self.etcd.is_some()
            && !restarts_worker
            && !has("journal")
            && !words.contains(&"--journal")
            && !words.iter().any(is_worker)
    }

    /// Uses another version from now on; returns the previous one.
    pub(crate) fn change_version(&mut self, binary: PathBuf) -> PathBuf {
        std::mem::replace(&mut self.binary, binary)
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// The binary, with a clean environment. It finds providers in `bin`.
    pub(crate) fn windlass(&self) -> Command {
        let mut command = testkit::command(&self.binary, &self.home.path());
        command.env("PATH", testkit::pools::path(&self.path("bin")));
        command.env("AWS_EC2_METADATA_DISABLED", "true");
        command
    }

    /// Starts the first node of a cluster with a clock that is off by `off`.
    pub(crate) fn start_first_with_clock(&self, name: &'static str, off: &str) -> Node {
        self.start_with_clock(name, off, &["up", "--peer", &own_address()])
    }

    /// Starts a node with these arguments and a clock that is off by `off`.
    pub(crate) fn start_with_clock(&self, name: &'static str, off: &str, words: &[&str]) -> Node {
        testkit::needs::programs(&["faketime"]);
        let command =
            testkit::wrap(&["faketime", "--exclude-monotonic", "-f", off], &self.windlass());
        self.start_with(command, name, words)
    }

    /// Starts a node with these arguments and waits until it serves.
    pub(crate) fn start(&self, name: &'static str, words: &[&str]) -> Node {
        self.start_with(self.windlass(), name, words)
    }

    fn start_with(&self, mut command: Command, name: &'static str, words: &[&str]) -> Node {
        command.args(words).args(["--name", name, "--cpus", "2"]);
        if !words.contains(&"--api") {
            command.args(["--api", "127.0.0.1:0"]);
        }
        if self.lacks_journal(name, words) {
            command.args(["--journal", &self.journal(), "--journal-lock", "2s"]);
        }
        command.args(["--lease", &format!("{}s", self.lease.as_secs()), "--log", "info"]);
        self.start_command(command, name)
    }

    /// Starts a node with exactly this command and waits until it serves.
    pub(crate) fn start_command(&self, mut command: Command, name: &'static str) -> Node {
        Node { name, daemon: Daemon::start(self.path(name), &mut command) }
    }

    /// Starts the first node of a cluster, which others can join.
    pub(crate) fn start_first(&self, name: &'static str) -> Node {
        self.start(name, &["up", "--peer", &own_address()])
    }

    /// Starts a node that joins the cluster of `first`.
    pub(crate) fn join(&self, name: &'static str, first: &Node, roles: &str) -> Node {
        let token = self.token(first, &["--roles", roles]);
        let peer = first.ready["peer"].as_str().unwrap();
        let address = own_address();
        let listens: &[&str] = if roles == "worker" { &[] } else { &["--peer", &address] };
        self.start(name, &[&["join", peer, "--token", &token], listens].concat())
    }

    /// Three voters, the leader first.
    pub(crate) fn three(&self) -> [Node; 3] {
        let a = self.start_first("a");
        let b = self.join("b", &a, "control,worker");
        let c = self.join("c", &a, "control,worker");
        let leader = self.leader(&a, 3);
        let mut nodes = [a, b, c];
        nodes.sort_by_key(|node| node.name != leader);
        nodes
    }

    pub(crate) fn token(&self, node: &Node, words: &[&str]) -> String {
        let words = [&["cluster", "token"], words].concat();
        // The leader may be handing over, as it does after a voter was removed.
        let made = until("a leader answers", || {
            let made = self.ask(node, &words);
            (!text(&made.stderr).contains("the outcome is unknown")).then_some(made)
        });
        assert!(made.status.success(), "{}", text(&made.stderr));
        let token = text(&made.stdout).trim().to_owned();
        if words.contains(&"worker") {
            self.worker_tokens.lock().unwrap().push(token.clone());
        }
        token
    }

    /// Runs a command against the node.
    pub(crate) fn ask(&self, node: &Node, words: &[&str]) -> Output {
        self.command_for(node, words).output().unwrap()
    }

    /// Asks several things at once, each of which may take as long as a client tries.
    pub(crate) fn ask_at_once<const N: usize>(
        &self,
        node: &Node,
        all: [&[&str]; N],
    ) -> [Output; N] {
        let start = |words| {
            self.command_for(node, words)
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap()
        };
        all.map(start).map(|child| child.wait_with_output().unwrap())
    }

    /// What a client says up to the line with which it begins to try again for half a minute. It is ended there.
    pub(crate) fn first_refusal(&self, node: &Node, words: &[&str]) -> String {
        let mut child = self.command_for(node, words).stderr(Stdio::piped()).spawn().unwrap();
        let mut said = String::new();
        let mut stderr = BufReader::new(child.stderr.take().unwrap());
        while !said.contains("; trying for ") && stderr.read_line(&mut said).unwrap() > 0 {}
        let _ = child.kill();
        child.wait().unwrap();
        said
    }

    pub(crate) fn command_for(&self, node: &Node, words: &[&str]) -> Command {
        let api = node.api();
        // The address has to precede the command of a task.
        let at = words.iter().position(|word| *word == "--").unwrap_or(words.len());
        let (verb, rest) = words.split_at(at);
        let mut command = self.windlass();
        command.args(verb).args(["-N", api]).args(rest);
        command
    }

    /// The same with JSON output. The flag has to precede the command of a task.
    pub(crate) fn json(&self, node: &Node, words: &[&str]) -> Option<Value> {
        let at = words.iter().position(|word| *word == "--").unwrap_or(words.len());
        let words = [&words[..at], &["--json"], &words[at..]].concat();
        let answer = self.ask(node, &words);
        serde_json::from_slice(&answer.stdout).ok().filter(|_| answer.status.success())
    }

    /// Waits until a control node has applied all that is acknowledged. It checks API tokens against its own state, so
    /// until then it may refuse one that was created at another node.
    pub(crate) fn catch_up(&self, node: &Node) {
        until(&format!("{} has caught up", node.name), || self.json(node, &["ps"]).is_some());
    }

    pub(crate) fn log(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(&format!("{name}.log"))).unwrap_or_default()
    }

    /// The name of the leader, once there are this many voters.
    pub(crate) fn leader(&self, node: &Node, voters: usize) -> String {
        until(&format!("{voters} vote"), || {
            let cluster = self.json(node, &["cluster", "status"])?;
            let members = cluster["members"].as_array()?;
            let votes = members.iter().filter(|member| member["vote"] == "voter").count();
            let leads = members.iter().find(|member| member["id"] == cluster["leader"])?;
            // During a membership change the previous voters are still needed.
            let is_so = votes == voters && cluster["changing"] == false;
            is_so.then(|| leads["name"].as_str().unwrap().to_owned())
        })
    }
}

impl Node {
    /// The response of the REST API, also for errors. This avoids the start time of a command.
    pub(crate) fn rest(&self, method: &str, path: &str, body: Option<Value>) -> Value {
        let mut answer = self.call(method, path, body, &[]);
        serde_json::from_str(&answer.body_mut().read_to_string().unwrap()).unwrap()
    }

    /// The runs known to the node without asking the leader, and their maximum age according to the node.
    pub(crate) fn stale_runs(&self) -> (Duration, Value) {
        let path = "/v1/runs?all=true";
        let mut answer = self.call("GET", path, None, &[("windlass-stale", "true")]);
        let age_ms = answer.headers()["windlass-age-ms"].to_str().unwrap().parse();
        let runs = serde_json::from_str(&answer.body_mut().read_to_string().unwrap());
        (Duration::from_millis(age_ms.unwrap()), runs.unwrap())
    }

    pub(crate) fn call(
        &self,
        method: &str,
        path: &str,
        body: Option<Value>,
        hints: &[(&str, &str)],
    ) -> ureq::http::Response<ureq::Body> {
        let (api, token) = (self.api(), self.token());
        let request = ureq::http::Request::builder().method(method);
        let request = request.uri(format!("http://{api}{path}"));
        let request = request.header("authorization", format!("Bearer {}", token.trim()));
        let mut request = request.header("content-type", "application/json");
        for (name, value) in hints {
            request = request.header(*name, *value);
        }
        let body = body.map(|body| body.to_string()).unwrap_or_default();
        let agent = ureq::Agent::config_builder().http_status_as_error(false).build();
        let agent = ureq::Agent::new_with_config(agent);
        agent.run(request.body(body).unwrap()).unwrap()
    }

    /// Kills the node and all its tasks.
    pub(crate) fn end(&mut self) {
        self.kill();
        self.kill_supervisor();
    }

    /// Stops the daemon like a user or a package update; supervisor and tasks keep running.
    pub(crate) fn stop(&mut self) {
        self.signal(Signal::TERM);
        assert!(self.exits_cleanly());
    }

    /// Starts the daemon again on its directory, with new addresses.
    pub(crate) fn restart(&mut self, harness: &Harness) {
        self.replace_daemon(harness.start(self.name, &["up", "--peer", &own_address()]));
    }

    /// Continues with a new daemon for the same node.
    pub(crate) fn replace_daemon(&mut self, again: Node) {
        std::mem::replace(&mut self.daemon, again.daemon).hand_over();
    }

    /// Waits until the daemon has exited; returns whether it did so cleanly.
    pub(crate) fn exits_cleanly(&mut self) -> bool {
        self.wait_exit(PATIENCE).unwrap().success()
    }

    /// Starts the node again and returns its error message; it must exit by itself.
    pub(crate) fn fails_to_start(&self, harness: &Harness) -> String {
        let mut again = Daemon::new(self.dir().to_owned());
        let up = ["up", "--api", "127.0.0.1:0", "--peer", "127.0.0.1:0"];
        again.spawn(harness.windlass().args(up)).unwrap();
        assert!(!again.wait_exit(PATIENCE).unwrap().success());
        let message = again.log();
        again.hand_over();
        message
    }
}

impl Deref for Node {
    type Target = Daemon;

    fn deref(&self) -> &Daemon {
        &self.daemon
    }
}

impl DerefMut for Node {
    fn deref_mut(&mut self) -> &mut Daemon {
        &mut self.daemon
    }
}
