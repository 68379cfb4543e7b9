//! A node with a wrong clock must not determine the time of the cluster.

use testkit::{text, until};

use crate::harness::Harness;

#[test]
pub(crate) fn a_leader_with_a_wrong_clock_steps_down() {
    let harness = Harness::new();
    let wrong = harness.start_first_with_clock("wrong", "+60s");
    let b = harness.join("b", &wrong, "control,worker");
    let c = harness.join("c", &wrong, "control");
    let leader = until("another one leads", || {
        let leader = harness.leader(&b, 3);
        (leader != "wrong").then_some(leader)
    });
    let named = "wrong is 1m 0s ahead of the others and does not lead";
    until("it is named", || {
        let status = text(&harness.ask(&c, &["cluster", "status"]).stdout);
        status.contains(named).then_some(())
    });

    // This node may be needed for a majority, so it votes but does not lead.
    let mut nodes = [b, c];
    nodes.sort_by_key(|node| node.name != leader);
    let [mut leads, other] = nodes;
    leads.kill();
    until("the other one leads", || {
        harness.ask(&other, &["run", "-d", "--", "true"]).status.success().then_some(())
    });
    assert_eq!(harness.leader(&other, 3), other.name);
}
