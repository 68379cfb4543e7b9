//! A key is added to `secrets.key` on one control node after the other.

use testkit::{text, until};

use crate::harness::{Harness, Node};

fn add_key(node: &Node) {
    let path = node.dir().join("secrets.key");
    let keys = std::fs::read_to_string(&path).unwrap();
    std::fs::write(path, format!("{keys}2 {}\n", "ab".repeat(32))).unwrap();
}

#[test]
fn runs_with_secrets_succeed_at_every_step_of_a_rotation() {
    let harness = Harness::new();
    let leader = harness.start_first("a");
    let mut other = harness.join("b", &leader, "control,worker");
    let run_at = |node: &Node| {
        let run = ["run", "--on", "a", "--secret-env", "HOME", "--", "true"];
        let ended = until("the run is accepted", || {
            Some(harness.ask(node, &run)).filter(|ended| !text(&ended.stderr).contains("leader"))
        });
        assert!(ended.status.success(), "{ended:?}");
    };

    add_key(&other);
    other.stop();
    other.restart(&harness);
    run_at(&other);

    add_key(&leader);
    other.stop();
    other.restart(&harness);
    run_at(&other);
}
