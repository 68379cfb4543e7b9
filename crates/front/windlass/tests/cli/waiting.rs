//! Waiting commands explain what they are waiting for, even if their node does not respond.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};

use testkit::{Daemon, PATIENCE, Signal};

use crate::node::{Home, Node, until};
use crate::rest::client::Call;
use crate::terminal::Terminal;

/// A command whose stderr is read as it appears.
struct WaitingCommand {
    child: Child,
    lines: Receiver<String>,
    all: String,
}

impl WaitingCommand {
    fn start(command: &mut Command) -> WaitingCommand {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let stderr = BufReader::new(child.stderr.take().unwrap());
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            // The receiver is gone if the test has failed.
            stderr.lines().map_while(Result::ok).all(|line| sender.send(line).is_ok())
        });
        WaitingCommand { child, lines, all: String::new() }
    }

    /// The next line on stderr, or `None` at the end.
    fn line(&mut self) -> Option<String> {
        match self.lines.recv_timeout(PATIENCE) {
            Ok(line) => {
                self.all += &format!("{line}\n");
                Some(line)
            }
            Err(RecvTimeoutError::Disconnected) => None,
            Err(RecvTimeoutError::Timeout) => panic!("no more output after {:?}", self.all),
        }
    }

    fn until_printed(&mut self, text: &str) {
        while !self.line().unwrap_or_else(|| panic!("not {text}: {}", self.all)).contains(text) {}
    }

    /// Its exit code, stdout and stderr.
    fn ended(mut self) -> (Option<i32>, String, String) {
        while self.line().is_some() {}
        let mut stdout = String::new();
        self.child.stdout.take().unwrap().read_to_string(&mut stdout).unwrap();
        (self.child.wait().unwrap().code(), stdout, std::mem::take(&mut self.all))
    }
}

impl Drop for WaitingCommand {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A node whose daemon is suspended until this is dropped.
pub(crate) struct Frozen<'a>(&'a Node);

impl Frozen<'_> {
    pub(crate) fn of(node: &Node) -> Frozen<'_> {
        node.signal(Signal::STOP);
        Frozen(node)
    }
}

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        self.0.signal(Signal::CONT);
    }
}

#[test]
fn an_unresponsive_node_is_reported() {
    let node = Home::new().up();
    let frozen = Frozen::of(&node);
    let (code, stdout, stderr) = WaitingCommand::start(&mut node.command(&["ps"])).ended();
    drop(frozen);
    assert_eq!((code, stdout.as_str()), (Some(3), ""), "{stderr}");
    let addr = node.api();
    assert!(
        stderr.starts_with(&format!("windlass: the node at {addr} does not answer\n")),
        "{stderr}"
    );
    let error = format!("\nerror: the node at {addr} accepts connections, but does not answer\n");
    assert!(stderr.contains(&error), "{stderr}");
    assert!(node.windlass(&["ps"]).0.status.success());
}

/// Exits once the file `go` exists.
const UNTIL_GO: &str = "echo begun; while ! test -e go; do sleep 0.05; done; echo gone; exit 7";

#[test]
fn a_run_continues_when_its_node_responds_again() {
    let node = Home::new().up();
    let mut run = WaitingCommand::start(&mut node.command(&["run", "--", "sh", "-c", UNTIL_GO]));
    node.until(&["ps", "--json"], |ps| ps["runs"][0]["state"] == "running");
    let frozen = Frozen::of(&node);
    run.until_printed("does not answer");
    drop(frozen);
    std::fs::write(node.home().path().join("go"), "").unwrap();
    let (code, stdout, stderr) = run.ended();
    assert_eq!((code, stdout.as_str()), (Some(7), "begun\ngone\n"), "{stderr}");
}

/// A second node of the same user, reachable by the first one.
struct Second(Daemon);

impl Second {
    fn join(first: &Node) -> Second {
        let token = first.windlass(&["cluster", "token"]).stdout();
        let peer = first.ready["peer"].as_str().unwrap();
        let mut command = first.command(&["join", peer, "--token", token.trim()]);
        command.args(["--name", "beta", "--cpus", "1", "--memory", "1GiB"]);
        command.args(["--peer", "127.0.0.1:0", "--api", "127.0.0.1:0"]);
        Second(Daemon::start(first.home().path().join("second"), &mut command))
    }

    /// Waits until a client has made this call, which every command does after a second to learn about other nodes.
    fn until_asked_for(&self, call: &str) {
        let metrics = || {
            let metrics = ureq::get(format!("http://{}/metrics", self.0.api()));
            let metrics =
                metrics.header("authorization", format!("Bearer {}", self.0.token().trim()));
            metrics.call().unwrap().body_mut().read_to_string().unwrap()
        };
        let answered = format!("/{call}\",method=\"gRPC\",status=\"0\"");
        testkit::until(call, || metrics().contains(&answered));
        // A call is counted before it is answered, so the thread that has counted it must finish its work.
        for thread in std::fs::read_dir(format!("/proc/{}/task", self.0.pid())).unwrap() {
            let stat = thread.unwrap().path().join("stat");
            let runs = || std::fs::read_to_string(&stat).is_ok_and(|stat| stat.contains(") R "));
            until(|| (!runs()).then_some(()));
        }
    }
}

#[test]
fn a_run_continues_at_another_node_of_the_cluster() {
    // Nodes only announce an API that is not on loopback, so use a name that resolves to loopback.
    let beyond = ["--peer", "127.0.0.1:0", "--api-name", "localhost"];
    let first = Home::new().up_listening_at("0.0.0.0:0", &beyond);
    let second = Second::join(&first);
    let script = format!("until test -e asked; do sleep 0.05; done; echo later >&2; {UNTIL_GO}");
    let args = ["run", "-N", second.0.api(), "--cpus", "2", "--", "sh", "-c", &script];
    let mut run = WaitingCommand::start(&mut first.command(&args));
    first.until(&["ps", "--json"], |ps| ps["runs"][0]["state"] == "running");
    second.until_asked_for("GetCluster");
    // Later output follows the answer on the same connection.
    std::fs::write(first.home().path().join("asked"), "").unwrap();
    run.until_printed("later");
    second.0.signal(Signal::STOP);
    run.until_printed(&format!("the node at {} does not answer", second.0.api()));
    run.until_printed("continuing at 127.0.0.1:");
    std::fs::write(first.home().path().join("go"), "").unwrap();
    let (code, stdout, stderr) = run.ended();
    assert_eq!((code, stdout.as_str()), (Some(7), "begun\ngone\n"), "{stderr}");
}

#[test]
fn a_run_waits_for_its_turn_while_its_owner_has_too_many_clients() {
    let alpha = Home::new().up_with(&["--peer", "127.0.0.1:0"]);
    // With so few files, an owner may have 77 waiting clients.
    let beta = crate::node::join(&alpha, "ulimit -n 256", "worker", &[]);
    let [ann, bob] = ["ann", "bob"].map(|name| {
        let create =
            ["token", "create", name, "--role", "submitter", "--run-as=@node", "--owner", name];
        alpha.windlass(&create).stdout().trim().to_owned()
    });
    let api = beta.api();
    let run = |token: &str| {
        let mut run = alpha.command(&["run", "-N", api, "--", "true"]);
        WaitingCommand::start(run.env("WINDLASS_TOKEN", token))
    };
    assert_eq!(run(&ann).ended().0, Some(0));

    let mut clients = Vec::new();
    for _ in 0..200 {
        let mut client = std::net::TcpStream::connect(api).unwrap();
        client.set_read_timeout(Some(PATIENCE)).unwrap();
        let headers = format!("host: {api}\r\nauthorization: Bearer {ann}");
        write!(client, "GET /v1/changes HTTP/1.1\r\n{headers}\r\n\r\n").unwrap();
        client.read_exact(&mut [0]).unwrap();
        clients.push(client);
    }
    assert_eq!(run(&bob).ended().0, Some(0));

    let mut withdrawn = run(&ann);
    withdrawn.until_printed("too many waiting clients");
    let pid = rustix::process::Pid::from_child(&withdrawn.child);
    rustix::process::kill_process(pid, Signal::INT).unwrap();
    withdrawn.until_printed("nothing was submitted");

    let mut patient = run(&ann);
    patient.until_printed("too many waiting clients");
    drop(clients);
    assert_eq!(patient.ended().0, Some(0));
}

#[test]
fn on_a_terminal_a_queued_run_explains_itself() {
    let node = Home::new().up();
    node.windlass(&["run", "-d", "--name", "hold", "--cpus", "4", "--", "sleep", "600"]);
    node.until(&["ps", "--json"], |ps| ps["runs"][0]["state"] == "running");
    let run = Terminal::start(&node.command(&["run", "--", "echo", "at last"]));
    run.until_shown("run 2 is queued: node alpha has too few free resources: cpus", 1);
    run.until_shown("held by run 1 (hold)", 1);
    for args in [&["logs", "-f", "2"][..], &["wait", "2/main"]] {
        Terminal::start(&node.command(args))
            .until_shown(" is queued: node alpha has too few free", 1);
    }
    node.windlass(&["cancel", "1"]);
    let (code, shown) = run.ended();
    assert!(code == Some(0) && shown.contains("at last"), "{shown}");

    let retried = ["run", "--retries", "1", "--retry-backoff", "1h", "--", "false"];
    let run = Terminal::start(&node.command(&retried));
    run.until_shown("before attempt 2: the first failed on node alpha", 1);
    node.windlass(&["cancel", "3"]);
    let (code, shown) = run.ended();
    assert!(code != Some(0) && shown.contains("run 3 canceled"), "{shown}");
}

#[test]
fn all_unfinished_runs_are_waited_for() {
    let node = Home::new().up();
    assert_eq!(node.windlass(&["wait", "--all"]).stdout(), "");
    node.windlass(&["run", "--", "true"]);
    for _ in 0..2 {
        node.windlass(&["run", "-d", "--", "sh", "-c", "until test -e go; do sleep 0.05; done"]);
    }
    let all = WaitingCommand::start(&mut node.command(&["wait", "--all"]));
    // It calls `Wait` only after it has listed the runs.
    until(|| {
        let metrics = String::from_utf8(Call::get(&node, "/metrics").answer().body).unwrap();
        metrics.contains(r#"/Wait",method="gRPC""#).then_some(())
    });
    std::fs::write(node.home().path().join("go"), "").unwrap();
    assert_eq!(all.ended().1, "2: succeeded\n3: succeeded\n");
}
