//! Commands inside of a task on another node.

use testkit::{text, until};

use crate::harness::Harness;

#[test]
pub(crate) fn every_node_reaches_a_task_on_every_other() {
    let harness = Harness::new();
    let [a, b, c] = harness.three();
    let worker = harness.join("w", &a, "worker");
    let token = harness.ask(&a, &["token", "create", "ops", "--role=admin", "--allow-exec"]);
    std::fs::write(harness.path("token"), token.stdout).unwrap();
    let token = format!("--token-file={}", harness.path("token").display());
    for on in ["a", "b", "w"] {
        let run = harness.ask(&a, &["run", "-d", "--on", on, "--", "sleep", "600"]);
        let id = text(&run.stdout).trim().to_owned();
        for node in [&a, &b, &c] {
            until("it runs", || {
                let status = harness.json(node, &["status", &id])?;
                (status["elements"][0]["state"] == "running").then_some(())
            });
        }
        for node in [&a, &b, &c, &worker] {
            let ran =
                harness.ask(node, &["exec", &token, &id, "--", "printenv", "WINDLASS_NODE_NAME"]);
            assert_eq!(text(&ran.stdout), format!("{on}\n"), "{}", text(&ran.stderr));
        }
    }
}
