//! Forwarding output to real receivers, and reading it back.

pub(crate) mod directory;
mod otlp;
mod s3;
mod server;
mod syslog;

use std::fs;

use serde_json::Value;
use testkit::{Rng, Signal, text, until};

use crate::harness::{Harness, Node};
use server::Server;

/// Starts a node of its own, or starts it again.
fn start(harness: &Harness, url: &str) -> Node {
    harness.start("a", &["up", "--peer", "127.0.0.1:0", "--forward", url])
}

/// Starts the worker `w`, which tasks ask for with [`ON_WORKER`].
fn join(harness: &Harness, first: &Node, url: &str) -> Node {
    let token = harness.token(first, &["--roles", "worker"]);
    let peer = first.ready["peer"].as_str().unwrap();
    harness.start("w", &["join", peer, "--token", &token, "--forward", url])
}

const ON_WORKER: [&str; 2] = ["--on", "w"];

/// Submits a script whose `$0` is the directory of the test; returns its run.
fn submit(harness: &Harness, node: &Node, flags: &[&str], script: &str) -> String {
    let dir = harness.path("");
    let words = [&["run", "-d"], flags, &["--", "sh", "-c", script, dir.to_str().unwrap()]];
    harness.json(node, &words.concat()).unwrap()["run"].to_string()
}

/// The same, and waits until it has succeeded.
fn run(harness: &Harness, node: &Node, flags: &[&str], script: &str) -> String {
    let run = submit(harness, node, flags, script);
    assert!(harness.ask(node, &["wait", &run]).status.success());
    run
}

/// Waits until the status of the node's only destination is as wanted, and returns it.
#[track_caller]
fn status(harness: &Harness, node: &Node, name: &str, wanted: impl Fn(&Value) -> bool) -> Value {
    until("the forwarding is as wanted", || {
        let status = harness.json(node, &["node", "status", name]).unwrap_or_default();
        let found = status["node"]["forwarding"][0].clone();
        if found.is_object() && wanted(&found) { Ok(found) } else { Err(status.to_string()) }
    })
}

fn is_up_to_date(status: &Value) -> bool {
    status["behind_bytes"] == 0 && status["failure"].is_null()
}

/// Waits until node `a` is up to date, for as long as its backlog keeps getting smaller.
fn caught_up(harness: &Harness, node: &Node) -> Value {
    let (behind, mut least) = (|status: &Value| status["behind_bytes"].as_u64().unwrap(), u64::MAX);
    loop {
        let now = status(harness, node, "a", |now| is_up_to_date(now) || behind(now) < least);
        if is_up_to_date(&now) {
            return now;
        }
        least = behind(&now);
    }
}

fn is_failing(status: &Value) -> bool {
    status["behind_bytes"] != 0 && status["failure"].is_string()
}

/// What `logs` prints on stdout and on stderr.
fn logs(harness: &Harness, node: &Node, words: &[&str]) -> (String, String) {
    let shown = harness.ask(node, &[&["logs"], words].concat());
    assert!(shown.status.success(), "{}", text(&shown.stderr));
    (text(&shown.stdout), text(&shown.stderr))
}

/// What `seq` prints.
fn numbers(last: u64) -> String {
    (1..=last).map(|number| format!("{number}\n")).collect()
}

/// Has a task on `node` print the numbers up to `last`, in ten parts. During each the receiver is
/// frozen, stopped or killed, or the daemon is. Returns the run, once everything is forwarded.
fn print_under_disruptions(
    harness: &Harness,
    (node, url): (&mut Node, &str),
    receiver: &mut Server,
    last: u64,
) -> String {
    let script = format!(
        "for n in 0 1 2 3 4 5 6 7 8 9; do until [ -e $0/go$n ]; do sleep 0.02; done; \
         seq $((n * {part} + 1)) $((n * {part} + {part})); touch $0/done$n; done",
        part = last / 10
    );
    let (run, mut rng) = (submit(harness, node, &[], &script), Rng::new());
    for part in 0..10 {
        let print = || {
            fs::write(harness.path(&format!("go{part}")), "").unwrap();
            until("the task has printed", || harness.path(&format!("done{part}")).exists());
        };
        if part % 5 == 0 {
            // The task goes on, and what it prints lies unread in a connection when the receiver dies.
            receiver.signal(Signal::STOP);
        }
        print();
        testkit::pause(rng.ms(0, 400));
        match part % 5 {
            0 | 1 => receiver.restart_after(Signal::KILL),
            2 => receiver.restart_after(Signal::TERM),
            3 => {
                node.kill();
                node.replace_daemon(start(harness, url));
            }
            _ => drop(caught_up(harness, node)),
        }
    }
    assert!(harness.ask(node, &["wait", &run]).status.success());
    assert_eq!(caught_up(harness, node)["gaps"], 0);
    run
}
