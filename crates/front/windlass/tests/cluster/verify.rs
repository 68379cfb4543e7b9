//! The comparison of the states of the control nodes.

use testkit::{text, until};

use crate::harness::Harness;

#[test]
pub(crate) fn control_nodes_agree_while_they_work_and_one_that_is_gone_is_named() {
    let harness = Harness::new();
    let [leader, follower, mut third] = harness.three();
    harness.json(&leader, &["quota", "set", "--default", "--cpus", "5"]).unwrap();
    harness.json(&leader, &["run", "-d", "--array", "1-100000", "--", "sleep", "0.1"]).unwrap();
    third.stop();
    third.restart(&harness);
    for node in [&leader, &follower, &third] {
        let verified = until("all answer", || harness.json(node, &["cluster", "verify"]));
        let nodes = verified["nodes"].as_array().unwrap();
        assert!(
            nodes.len() == 3 && nodes.iter().all(|one| one["result"] == "agrees"),
            "{verified}"
        );
    }
    third.end();
    until("it is named", || {
        let answer = harness.ask(&leader, &["cluster", "verify"]);
        let is_named =
            text(&answer.stderr).contains(&format!("the state of {} is not known", third.name));
        is_named && answer.status.code() == Some(1)
    });
}
