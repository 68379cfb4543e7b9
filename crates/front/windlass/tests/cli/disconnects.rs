//! How waiting commands react to a lost connection and to Ctrl-C.

use std::io::Read;
use std::net::SocketAddr;
use std::process::{Child, ChildStderr, ChildStdout, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use proto::api::*;
use rustix::process::{Pid, Signal, kill_process};

use crate::node::{unique_addr, without_retry_notice};
use crate::scripted::{RecordedCalls, Script, ScriptedServer};

/// A client and the scripted server it calls.
struct ClientTest {
    server: Option<ScriptedServer>,
    addr: SocketAddr,
    recorded: Arc<Mutex<RecordedCalls>>,
    calls: Receiver<()>,
    child: Child,
    stdout: ChildStdout,
    stderr: ChildStderr,
    shown: String,
}

impl ClientTest {
    fn begin(script: Script, args: &[&str]) -> ClientTest {
        let (notify, calls) = mpsc::channel();
        let recorded = Arc::new(Mutex::new(RecordedCalls {
            notify: Some(notify),
            ..RecordedCalls::default()
        }));
        let server = ScriptedServer::begin(unique_addr(), script, &recorded);
        let (verb, rest) = args.split_first().unwrap();
        let mut child = Command::new(env!("CARGO_BIN_EXE_windlass"))
            .args([verb, "-N", &server.addr.to_string()])
            .args(rest)
            .env("WINDLASS_TOKEN", "any")
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let stdout = child.stdout.take().unwrap();
        let stderr = child.stderr.take().unwrap();
        ClientTest {
            addr: server.addr,
            server: Some(server),
            recorded,
            calls,
            child,
            stdout,
            stderr,
            shown: String::new(),
        }
    }

    /// Reads stdout until it contains `text`.
    fn shows(mut self, text: &str) -> ClientTest {
        while !self.shown.contains(text) {
            let mut byte = [0];
            assert_eq!(
                self.stdout.read(&mut byte).unwrap(),
                1,
                "stdout ended after {:?}",
                self.shown
            );
            self.shown.push(byte[0] as char);
        }
        self
    }

    /// Reads stderr until a line contains `text`.
    fn notes(mut self, text: &str) -> ClientTest {
        let mut noted = String::new();
        while !(noted.contains(text) && noted.ends_with('\n')) {
            let mut byte = [0];
            assert_eq!(self.stderr.read(&mut byte).unwrap(), 1, "stderr ended after {noted:?}");
            noted.push(byte[0] as char);
        }
        self
    }

    /// Waits until the server was called.
    fn wait_called(self) -> ClientTest {
        self.calls.recv_timeout(Duration::from_secs(10)).unwrap();
        self
    }

    fn node_dies(mut self) -> ClientTest {
        self.server = None;
        self
    }

    fn node_is_back(mut self, script: Script) -> ClientTest {
        self.server = Some(ScriptedServer::begin(self.addr, script, &self.recorded));
        self
    }

    fn ctrl_c(self) -> ClientTest {
        let pid = Pid::from_raw(self.child.id() as i32).unwrap();
        kill_process(pid, Signal::INT).unwrap();
        self
    }

    /// Checks all of stdout, the rest of stderr and the exit code.
    fn ends(mut self, code: i32, stdout: &str, stderr: &str) -> Arc<Mutex<RecordedCalls>> {
        let mut text = self.shown.clone();
        self.stdout.read_to_string(&mut text).unwrap();
        let mut noted = String::new();
        self.stderr.read_to_string(&mut noted).unwrap();
        assert_eq!((text.as_str(), without_retry_notice(&noted).as_str()), (stdout, stderr));
        assert_eq!(self.child.wait().unwrap().code(), Some(code));
        self.recorded
    }
}

fn submitted() -> RunEvent {
    let kind = run_event::Kind::Submitted(SubmitResponse { run: 7, ..SubmitResponse::default() });
    RunEvent { kind: Some(kind) }
}

fn chunk(offset: u64, text: &str) -> OutputChunk {
    OutputChunk { attempt: 1, stream: 1, offset, data: text.into(), ..Default::default() }
}

fn output(offset: u64, text: &str) -> RunEvent {
    RunEvent { kind: Some(run_event::Kind::Output(chunk(offset, text))) }
}

fn end(exit_code: i32) -> RunEnd {
    let run = RunSummary { run: 7, state: "failed".into(), elements: 1, ..Default::default() };
    RunEnd { exit_code, summary: format!("failed: exit code {exit_code}"), run: Some(run) }
}

fn ended(exit_code: i32) -> RunEvent {
    RunEvent { kind: Some(run_event::Kind::Ended(end(exit_code))) }
}

fn run(events: Vec<RunEvent>) -> Script {
    Script { run: events, ..Script::default() }
}

#[test]
fn run_resumes_after_a_disconnect() {
    let recorded =
        ClientTest::begin(run(vec![submitted(), output(0, "one\ntw")]), &["run", "--", "x"])
            .shows("tw")
            .node_dies()
            .node_is_back(run(vec![submitted(), output(0, "one\n"), output(4, "two\n"), ended(3)]))
            .ends(3, "one\ntwo\n", "");
    let recorded = recorded.lock().unwrap();
    assert_eq!(recorded.runs.len(), 2);
    assert_eq!(recorded.runs[0], recorded.runs[1], "the same job with the same key");
    assert!(!recorded.runs[0].idempotency_key.is_empty());
}

#[test]
fn an_overloaded_node_is_called_again() {
    let recorded = ClientTest::begin(
        Script { refuse: 2, ..run(vec![submitted(), output(0, "a"), ended(3)]) },
        &["run", "--", "x"],
    )
    .ends(3, "a", "");
    let recorded = recorded.lock().unwrap();
    assert_eq!(recorded.runs.len(), 3);
    assert!(
        recorded.runs.iter().all(|request| *request == recorded.runs[0]),
        "the same key each time"
    );
}

#[test]
fn the_end_of_a_stream_is_not_the_end_of_the_run() {
    let early = Script { close: true, ..run(vec![submitted(), output(0, "a")]) };
    ClientTest::begin(early, &["run", "--", "x"])
        .shows("a")
        .node_dies()
        .node_is_back(run(vec![submitted(), output(0, "a"), ended(0)]))
        .ends(0, "a", "");
}

#[test]
fn logs_resume_after_a_disconnect() {
    let first = Script { logs: vec![chunk(0, "abc")], ..Script::default() };
    let second =
        Script { logs: vec![chunk(0, "ab"), chunk(2, "cd\n")], close: true, ..Script::default() };
    ClientTest::begin(first, &["logs", "-f", "7"])
        .shows("abc")
        .node_dies()
        .node_is_back(second)
        .ends(0, "abcd\n", "");
}

#[test]
fn wait_survives_a_short_disconnect() {
    let event = WaitEvent { kind: Some(wait_event::Kind::Ended(end(4))) };
    let first = Script { wait: vec![], close: true, ..Script::default() };
    ClientTest::begin(first, &["wait", "7"])
        .wait_called()
        .node_dies()
        .node_is_back(Script { wait: vec![event], ..Script::default() })
        .ends(4, "7: failed: exit code 4\n", "");
}

#[test]
fn the_first_ctrl_c_cancels_and_the_second_detaches() {
    let recorded = ClientTest::begin(run(vec![submitted(), output(0, "a")]), &["run", "--", "x"])
        .shows("a")
        .ctrl_c()
        .notes("canceling run 7; press Ctrl-C again to exit without waiting")
        .ctrl_c()
        .ends(
            130,
            "a",
            "windlass: no longer following run 7; follow it with `windlass logs -f 7`, end it with `windlass cancel 7`\n",
        );
    let recorded = recorded.lock().unwrap();
    assert!(recorded.cancels.iter().all(|cancel| cancel.ids == ["7"]));
}
