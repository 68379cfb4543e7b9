//! A node for tests: a supervisor process in a directory of its own, and the daemon's end of the
//! socket.

use std::collections::HashMap;
use std::io::{ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use model::{Attempt, Element, NodeId, Outcome, Resources, RunId, StopCause, TaskSpec};
use proto::job::{AssignedElement, StopAttempts};
use proto::supervisor::{
    Forget, FromSupervisor, Greeting, Hello, Shutdown, Start, Started, ToSupervisor,
    from_supervisor::Kind as Event, to_supervisor::Kind as Request,
};
use runner::args::{GUARD, SUPERVISOR};
use runner::client::{self, Decoder};
use runner::containment::{Kind, cgroup_dirs};
use tempfile::TempDir;

/// Longer than anything here takes on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(40);

pub(crate) const BINARY: &str = env!("CARGO_BIN_EXE_runner-test-supervisor");

/// Waits for a condition, and panics with `what` if it does not come true.
#[track_caller]
pub(crate) fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !condition() {
        assert!(Instant::now() < deadline, "never: {what}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// Whether a process exists and has a running thread. Its first thread may have ended.
pub(crate) fn is_alive(pid: u32) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let mut stats = threads.map(|thread| std::fs::read_to_string(thread.path().join("stat")));
    stats.any(|stat| {
        let stat = stat.unwrap_or_default();
        stat.rsplit_once(") ").is_some_and(|(_, rest)| !rest.starts_with(['Z', 'X']))
    })
}

pub(crate) fn attempt(index: u32) -> Attempt {
    Attempt { element: Element { run: RunId(7), task: 0, index }, number: 1 }
}

pub(crate) fn task(command: &[&str]) -> TaskSpec {
    let mut task = TaskSpec::new(command.iter().map(|word| (*word).to_owned()).collect());
    task.resources = Resources { cpu_milli: 1000, memory_bytes: 0 };
    task
}

pub(crate) fn shell(script: &str) -> TaskSpec {
    task(&["/bin/sh", "-c", script])
}

pub(crate) struct Node {
    pub(crate) dir: TempDir,
    pub(crate) id: NodeId,
    /// The hidden command that launches the supervisor.
    name: &'static str,
    pub(crate) kind: Option<Kind>,
    pub(crate) supervisor: Child,
    pub(crate) hello: Hello,
    stream: UnixStream,
    decoder: Decoder,
    seq: u64,
    epoch: u64,
    pub(crate) started: HashMap<Attempt, Started>,
    pub(crate) ended: HashMap<Attempt, Outcome>,
    pub(crate) received: Vec<Event>,
    /// Whether dropping the node checks that nothing is left.
    pub(crate) checks_leftovers: bool,
}

pub(crate) fn greeting(cpu_milli: u64) -> Request {
    let capacity = Resources { cpu_milli, memory_bytes: 1 << 40 };
    Request::Greeting(Greeting {
        version: proto::SUPERVISOR_VERSION,
        capacity: Some(capacity.into()),
    })
}

/// Launches a supervisor: under its guard, as a daemon does, or alone.
fn launch(name: &str, dir: &Path, id: NodeId, kind: Option<Kind>) -> Child {
    launch_by(Command::new(BINARY), name, dir, id, kind)
}

fn launch_by(
    mut command: Command,
    name: &str,
    dir: &Path,
    id: NodeId,
    kind: Option<Kind>,
) -> Child {
    kind.into_iter().for_each(super::kinds::need);
    command.arg(name).arg("--dir").arg(dir).arg("--node-id").arg(id.to_string());
    if let Some(kind) = kind {
        command.arg("--containment").arg(kind.to_string());
    }
    client::detach(&mut command);
    command
        .stderr(std::fs::File::options().append(true).create(true).open(dir.join("log")).unwrap());
    command.spawn().unwrap()
}

pub(crate) fn connect(dir: &Path) -> UnixStream {
    let mut stream = None;
    wait_until("the supervisor listens", || {
        stream = client::connect(dir).ok();
        stream.is_some()
    });
    let stream = stream.unwrap();
    stream.set_nonblocking(false).unwrap();
    stream.set_read_timeout(Some(Duration::from_millis(5))).unwrap();
    stream
}

impl Node {
    /// A node with the best containment, and room for four tasks.
    pub(crate) fn new() -> Node {
        Node::with(None, 4000)
    }

    pub(crate) fn with(kind: Option<Kind>, cpu_milli: u64) -> Node {
        Node::start_by(SUPERVISOR, kind, cpu_milli)
    }

    /// A node with this data directory.
    pub(crate) fn in_dir(dir: TempDir) -> Node {
        let id = NodeId(uuid::Uuid::new_v4());
        let supervisor = launch(SUPERVISOR, dir.path(), id, None);
        Node::greet(dir, id, SUPERVISOR, None, supervisor, 8000)
    }

    /// A node whose supervisor has a guard. [`Node::supervisor`] is then the guard.
    pub(crate) fn guarded(kind: Kind) -> Node {
        Node::start_by(GUARD, Some(kind), 4000)
    }

    /// A node on a machine whose systemd reports `state`. Skips the test if that cannot be faked.
    pub(crate) fn with_systemd_state(state: &str, kind: Kind) -> Option<Node> {
        if !Path::new("/usr/bin/systemctl").exists() || !rustix::process::getuid().is_root() {
            testkit::skip("needs `/usr/bin/systemctl`, and root to mount a fake over it");
            return None;
        }
        let dir = tempfile::tempdir().unwrap();
        let script = dir.path().join("systemctl");
        testkit::write_script(&script, &format!("echo {state}"));
        let set_up = "mount -t tmpfs tmpfs /run && mkdir -p /run/systemd/system && \
                    mount --bind \"$0\" /usr/bin/systemctl && exec \"$@\"";
        let mut command = Command::new("/usr/bin/unshare");
        command.args(["--mount", "--propagation", "private", "/bin/sh", "-c", set_up]);
        command.arg(script).arg(BINARY);
        let id = NodeId(uuid::Uuid::new_v4());
        let supervisor = launch_by(command, SUPERVISOR, dir.path(), id, Some(kind));
        Some(Node::greet(dir, id, SUPERVISOR, Some(kind), supervisor, 4000))
    }

    /// A node in a mount namespace of its own, with room for 100 tasks.
    pub(crate) fn with_own_mounts() -> Node {
        testkit::needs::root();
        let dir = tempfile::tempdir().unwrap();
        let mut command = Command::new("/usr/bin/unshare");
        command.args(["--mount", "--propagation", "private", BINARY]);
        let id = NodeId(uuid::Uuid::new_v4());
        let supervisor = launch_by(command, SUPERVISOR, dir.path(), id, None);
        Node::greet(dir, id, SUPERVISOR, None, supervisor, 100_000)
    }

    fn start_by(name: &'static str, kind: Option<Kind>, cpu_milli: u64) -> Node {
        let dir = tempfile::tempdir().unwrap();
        let id = NodeId(uuid::Uuid::new_v4());
        let supervisor = launch(name, dir.path(), id, kind);
        Node::greet(dir, id, name, kind, supervisor, cpu_milli)
    }

    fn greet(
        dir: TempDir,
        id: NodeId,
        name: &'static str,
        kind: Option<Kind>,
        supervisor: Child,
        cpu_milli: u64,
    ) -> Node {
        let stream = connect(dir.path());
        let mut node = Node {
            dir,
            id,
            name,
            kind,
            supervisor,
            hello: Hello::default(),
            stream,
            decoder: Decoder::new(),
            seq: 1,
            epoch: 1,
            started: HashMap::new(),
            ended: HashMap::new(),
            received: Vec::new(),
            checks_leftovers: true,
        };
        node.send(greeting(cpu_milli));
        node.receive_until("hello", |node| node.hello.version != 0);
        node
    }

    /// Replaces the daemon by a new one.
    pub(crate) fn reconnect(&mut self, cpu_milli: u64) {
        // A child that has not executed its program yet keeps a dead supervisor's socket open for a
        // moment, so a connection may lead nowhere.
        let deadline = Instant::now() + PATIENCE;
        loop {
            assert!(Instant::now() < deadline, "nobody answers:\n{}", self.log());
            self.stream = connect(self.dir.path());
            self.decoder = Decoder::new();
            self.started.clear();
            self.ended.clear();
            self.received.clear();
            self.hello = Hello::default();
            let greeting = client::encode(&ToSupervisor { kind: Some(greeting(cpu_milli)) });
            let _ = self.stream.write_all(&greeting);
            while self.hello.version == 0 && Instant::now() < deadline && self.receive() {}
            if self.hello.version != 0 {
                return;
            }
        }
    }

    /// Launches another supervisor after the first has died.
    pub(crate) fn launch_again(&mut self) {
        self.supervisor = launch(self.name, self.dir.path(), self.id, self.kind);
    }

    /// Closes the daemon's connection.
    pub(crate) fn hang_up(&mut self) {
        self.stream.shutdown(std::net::Shutdown::Both).unwrap();
    }

    pub(crate) fn send(&mut self, kind: Request) {
        let frame = client::encode(&ToSupervisor { kind: Some(kind) });
        self.stream.write_all(&frame).unwrap();
    }

    /// The path of a file in the node's directory, which tasks can write.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(crate) fn start_message(&mut self, spec: &TaskSpec, indices: &[u32]) -> Start {
        let seq = self.seq;
        self.seq += indices.len() as u64;
        Start {
            closed: None,
            user: None,
            epoch: self.epoch,
            seq,
            run: 7,
            task: 0,
            items: indices
                .iter()
                .map(|index| AssignedElement { index: *index, attempt: 1, item: None })
                .collect(),
            fence: 99,
            spec: Some(spec.into()),
            env: Vec::new(),
            run_as: String::new(),
            stdin: None,
        }
    }

    pub(crate) fn start(&mut self, spec: &TaskSpec, indices: &[u32]) {
        let start = self.start_message(spec, indices);
        self.send(Request::Start(start));
    }

    /// Starts an attempt, and waits for its process. Returns the pid.
    pub(crate) fn started(&mut self, spec: &TaskSpec, index: u32) -> u32 {
        self.start(spec, &[index]);
        self.receive_until("it is started", |node| node.started.contains_key(&attempt(index)));
        self.started[&attempt(index)].pid
    }

    pub(crate) fn stop(&mut self, index: u32, cause: StopCause) {
        let cause = proto::job::StopCause::from(Some(cause)) as i32;
        self.send(Request::Stop(StopAttempts { attempts: vec![attempt(index).into()], cause }));
    }

    pub(crate) fn forget(&mut self, indices: &[u32]) {
        let attempts = indices.iter().map(|index| attempt(*index).into()).collect();
        self.send(Request::Forget(Forget { attempts }));
    }

    #[track_caller]
    pub(crate) fn end(&mut self, index: u32) -> Outcome {
        let attempt = attempt(index);
        self.receive_until("it has ended", |node| node.ended.contains_key(&attempt));
        self.ended[&attempt].clone()
    }

    /// Runs an attempt to its end.
    #[track_caller]
    pub(crate) fn run(&mut self, spec: &TaskSpec, index: u32) -> Outcome {
        self.start(spec, &[index]);
        self.end(index)
    }

    /// Receives messages until a condition holds.
    #[track_caller]
    pub(crate) fn receive_until(&mut self, what: &str, condition: impl Fn(&Node) -> bool) {
        let deadline = Instant::now() + PATIENCE;
        while !condition(self) {
            if Instant::now() > deadline {
                panic!("never: {what}; log:\n{}", self.log());
            }
            assert!(
                self.receive(),
                "the supervisor hung up while waiting for: {what}\n{}",
                self.log()
            );
        }
    }

    /// Receives the messages that are there; returns whether the connection is still open.
    pub(crate) fn receive(&mut self) -> bool {
        let mut buffer = [0; 65536];
        match self.stream.read(&mut buffer) {
            Ok(0) => return false,
            Ok(length) => self.decoder.push(&buffer[..length]),
            Err(error) if error.kind() == ErrorKind::ConnectionReset => return false,
            Err(error) => {
                assert_eq!(error.kind(), ErrorKind::WouldBlock);
                return true;
            }
        }
        while let Some(FromSupervisor { kind }) = self.decoder.next_message().unwrap() {
            let event = kind.unwrap();
            match event.clone() {
                Event::Hello(hello) => self.hello = hello,
                Event::Started(started) => {
                    self.started.insert(started.attempt.unwrap().into(), started);
                }
                Event::Ended(ended) => {
                    let outcome = ended.outcome.unwrap().try_into().unwrap();
                    self.ended.insert(ended.attempt.unwrap().into(), outcome);
                }
                Event::Output(_)
                | Event::Condition(_)
                | Event::Lease(_)
                | Event::Stage(_)
                | Event::StalledFiles(_)
                | Event::ExtensionsHeld(_)
                | Event::Description(_) => {}
            }
            self.received.push(event);
        }
        true
    }

    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(self.path("log")).unwrap_or_default()
    }

    /// The directory of the node's cgroups.
    pub(crate) fn base(&self) -> Option<PathBuf> {
        let wanted: Kind = self.hello.containment.parse().unwrap();
        cgroup_dirs(self.id).into_iter().find(|(kind, _)| *kind == wanted).map(|(_, base)| base)
    }

    /// Shuts the node down, as `windlass down` does; fails if anything is left.
    fn shut_down(&mut self) {
        self.send(Request::Shutdown(Shutdown {}));
        let deadline = Instant::now() + PATIENCE;
        loop {
            // The supervisor may have exited already.
            let attempts = self.ended.keys().map(|attempt| (*attempt).into()).collect();
            let forget = Request::Forget(Forget { attempts });
            let _ = self.stream.write_all(&client::encode(&ToSupervisor { kind: Some(forget) }));
            if !self.receive() {
                break;
            }
            assert!(Instant::now() < deadline, "it does not leave:\n{}", self.log());
        }
        let status = self.supervisor.wait().unwrap();
        assert!(status.success(), "{status}: {}", self.log());
        for (_, base) in cgroup_dirs(self.id) {
            assert!(!base.exists(), "`{}` is left", base.display());
        }
        let mark = format!("WINDLASS_NODE_ID={}", self.id);
        let left: Vec<u32> = processes_with(&mark);
        assert!(left.is_empty(), "processes {left:?} are left");
    }
}

/// The supervisor process of a directory, whoever has started it.
pub(crate) fn supervisor_pid(node: &Node) -> u32 {
    let words = [SUPERVISOR, node.dir.path().to_str().unwrap()];
    let serves = |pid: &u32| {
        let line = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        words.iter().all(|word| line.split('\0').any(|found| found == *word))
    };
    pids().find(serves).expect("a supervisor")
}

fn pids() -> impl Iterator<Item = u32> {
    let entries = std::fs::read_dir("/proc").unwrap();
    entries.filter_map(|entry| entry.unwrap().file_name().to_str()?.parse().ok())
}

/// The running processes with this environment variable.
pub(crate) fn processes_with(mark: &str) -> Vec<u32> {
    let has = |pid: &u32| {
        let env = std::fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        env.split(|byte| *byte == 0).any(|variable| variable == mark.as_bytes())
    };
    pids().filter(has).filter(|pid| is_alive(*pid)).collect()
}

impl Drop for Node {
    fn drop(&mut self) {
        if self.checks_leftovers && !std::thread::panicking() {
            self.shut_down();
        } else {
            // On `Shutdown` a supervisor ends all tasks and exits.
            let shutdown =
                client::encode(&ToSupervisor { kind: Some(Request::Shutdown(Shutdown {})) });
            let _ = self.stream.write_all(&shutdown);
            let _ = self.stream.shutdown(std::net::Shutdown::Both);
        }
    }
}
