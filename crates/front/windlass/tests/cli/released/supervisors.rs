//! Supervisors from before the previous release: an idle one is replaced, and a busy one is left alone.

use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStdout, Stdio};

use crate::node::Home;

/// Behaves like a supervisor of 0.2.0, which exits when requested. With `busy` it holds an attempt.
const SUPERVISOR: &str = r#"
import os, socket, struct, sys
server = socket.socket(socket.AF_UNIX)
server.bind(sys.argv[1])
server.listen()
print("listens", flush=True)
VERSION, ID, CONTAINMENT = b"\x08\x02", b"\x12\x10" + b"\x07" * 16, b"\x2a\x04weak"
LEVEL, HELD = b"\x58\x06", b"\x42\x02\x08\x01"
hello = VERSION + ID + CONTAINMENT + LEVEL + (HELD if sys.argv[2] == "busy" else b"")
hello = b"\x0a" + bytes([len(hello)]) + hello
SHUTDOWN = 5 << 3 | 2
def serve(daemon):
    """Whether it is told to leave; a daemon that is interrupted connects again."""
    daemon.sendall(struct.pack("<I", len(hello)) + hello)
    while length := daemon.recv(4, socket.MSG_WAITALL):
        if daemon.recv(*struct.unpack("<I", length), socket.MSG_WAITALL)[0] == SHUTDOWN:
            os.unlink(sys.argv[1])
            print("leaves", flush=True)  # Its process is killed as soon as the connection ends.
            return True
def is_left():
    try:
        return serve(server.accept()[0])
    except ConnectionError:
        return False
while not is_left():
    pass
"#;

/// The directory of a stopped node with such a supervisor, its process, and what it prints.
fn with_old_supervisor(load: &str) -> (Home, Child, Lines<BufReader<ChildStdout>>) {
    let mut node = Home::new().up();
    node.windlass(&["down"]);
    node.ended();
    let home = node.into_home();

    let socket = home.path().join("data/supervisor.sock");
    let mut older = testkit::needs::command("python3");
    older.args(["-c", SUPERVISOR]).arg(socket).arg(load).stdout(Stdio::piped());
    let mut older = older.spawn().unwrap();
    let mut says = BufReader::new(older.stdout.take().unwrap()).lines();
    assert_eq!(says.next().unwrap().unwrap(), "listens");
    (home, older, says)
}

#[test]
fn an_idle_supervisor_of_0_2_0_is_replaced() {
    let (home, mut older, mut says) = with_old_supervisor("idle");
    let node = home.up();
    assert_eq!(
        node.windlass(&["run", "--", "echo", "by another one"]).stdout(),
        "by another one\n"
    );
    assert_eq!(says.next().unwrap().unwrap(), "leaves");
    older.wait().unwrap();
}

#[test]
fn a_busy_supervisor_of_0_2_0_keeps_the_node_from_starting() {
    let (home, mut older, _says) = with_old_supervisor("busy");
    let starts = || std::fs::read(home.path().join("data/life")).unwrap();
    let starts_before = starts();

    let up = ["up", "--data-dir", "data", "--api", "127.0.0.1:0", "--peer", "127.0.0.1:0"];
    let refused = home.windlass(&up);
    let is_alive = older.try_wait().unwrap().is_none();
    older.kill().unwrap();
    older.wait().unwrap();

    let said = refused.to_string();
    assert!(!refused.0.status.success() && is_alive, "{said}");
    assert!(said.contains("has version 0.2.0") && said.contains("node drain"), "{said}");
    assert_eq!(starts(), starts_before, "nothing of the node has started");
}
