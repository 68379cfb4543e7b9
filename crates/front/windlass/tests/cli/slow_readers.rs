//! Clients that do not read their output block only themselves, and do not cost the node any memory.

use std::process::{Child, Stdio};

use crate::node::{Home, Node, peak_mib};

/// A command whose output is never read.
struct UnreadCommand(Child);

impl UnreadCommand {
    fn start(node: &Node, args: &[&str]) -> UnreadCommand {
        let mut command = node.command(args);
        UnreadCommand(command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for UnreadCommand {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn blocked_readers_affect_neither_tasks_nor_memory() {
    let node = Home::new().up();
    let pid = node.pid();
    let supervisor = node.supervisor_pid();
    let before = (peak_mib(pid), peak_mib(supervisor));
    let writes = ["run", "--", "head", "-c", "1G", "/dev/zero"];
    let mut stuck = vec![UnreadCommand::start(&node, &writes)];
    node.until(&["ps", "--json", "--all"], |ps| ps["runs"][0]["run"] == 1);
    stuck.extend((0..4).map(|_| UnreadCommand::start(&node, &["logs", "-f", "1"])));
    let other = node.windlass(&["run", "--", "echo", "fine"]);
    assert_eq!((other.0.status.code(), other.stdout().as_str()), (Some(0), "fine\n"), "{other}");
    // The task does not wait for its readers.
    assert_eq!(node.windlass(&["wait", "1"]).0.status.code(), Some(0));
    let status = node.windlass(&["status", "--json", "1"]).json();
    let outcome = &status["elements"][0]["attempts"][0]["outcome"];
    assert_eq!(outcome["output_bytes"], 1 << 30, "{outcome:#}");
    assert!(
        stuck.iter_mut().all(|stuck| stuck.0.try_wait().unwrap().is_none()),
        "they are blocked"
    );
    let after = (peak_mib(pid), peak_mib(supervisor));
    assert!(after.0 < before.0 + 64, "the node: {before:?} MiB before, {after:?} MiB after");
    assert!(after.1 < before.1 + 128, "the supervisor: {before:?} MiB before, {after:?} MiB after");
}
