//! The metrics of followers, and of a node without a leader.

use testkit::until;

use crate::harness::{Harness, Node};

/// Waits until the metrics have a line with each of these beginnings, and returns them.
fn until_shown(node: &Node, starts: &[&str]) -> String {
    until(&format!("{} shows {starts:?}", node.name), || {
        let text = node.call("GET", "/metrics", None, &[]).body_mut().read_to_string().unwrap();
        let has_all = starts.iter().all(|start| text.contains(&format!("\nwindlass_{start}")));
        has_all.then_some(text)
    })
}

#[test]
fn all_control_nodes_show_the_same_cluster() {
    let harness = Harness::with_lease(std::time::Duration::from_secs(30));
    let [mut first, mut second, last] = harness.three();
    assert!(harness.ask(&first, &["run", "-d", "--", "sleep", "600"]).status.success());

    let of_cluster = [
        "nodes{state=\"ready\"} 3",
        "elements{state=\"running\"} 1",
        "has_leader 1",
        "election_term ",
        "clock_offset_seconds ",
    ];
    for node in [&first, &second, &last] {
        until_shown(node, &of_cluster);
    }

    first.kill();
    second.kill();
    let alone = until_shown(&last, &["has_leader 0", "is_leader 0"]);
    assert!(!alone.contains("\nwindlass_nodes{"), "{alone}");
}
