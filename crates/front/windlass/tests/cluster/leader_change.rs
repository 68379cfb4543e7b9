//! What tells the world outside of a cluster who leads: `--on-leader` and `/leaderz`.

use testkit::{text, until};

use crate::harness::{Harness, Node};

fn leaderz(node: &Node) -> u16 {
    node.call("GET", "/leaderz", None, &[]).status().as_u16()
}

/// Three voters with this hook, the leader first.
fn three(harness: &Harness, hook: &str) -> [Node; 3] {
    let flags = ["--peer", "127.0.0.1:0", "--on-leader", hook];
    let a = harness.start("a", &[&["up"], &flags[..]].concat());
    let [b, c] = ["b", "c"].map(|name| {
        let (token, peer) = (harness.token(&a, &[]), a.ready["peer"].as_str().unwrap());
        harness.start(name, &[&["join", peer, "--token", &token], &flags[..]].concat())
    });
    let leader = harness.leader(&a, 3);
    let mut nodes = [a, b, c];
    nodes.sort_by_key(|node| node.name != leader);
    nodes
}

#[test]
pub(crate) fn the_hook_and_the_route_follow_the_leader() {
    let harness = Harness::new();
    let calls = harness.path("calls");
    let told = "$WINDLASS_LEADER_NAME $WINDLASS_LEADER_PEER $WINDLASS_LEADER_INCARNATION $WINDLASS_LEADER_TERM";
    let [first, b, c] = three(&harness, &format!("echo {told} >> {}", calls.display()));
    let worker = harness.join("w", &b, "worker");
    let follow = |nodes: &[&Node]| {
        until("the hook and the route name the leader", || {
            let cluster = harness.json(nodes[0], &["cluster", "status"])?;
            let members = cluster["members"].as_array()?;
            let leader = members.iter().find(|member| member["id"] == cluster["leader"])?;
            let (name, peer) = (leader["name"].as_str()?, leader["address"].as_str()?);
            let call = format!("{name} {peer} 1 {}\n", cluster["term"]);
            let answers = |node: &&Node| leaderz(node) == if node.name == name { 200 } else { 503 };
            let is_there = nodes.iter().any(|node| node.name == name);
            let is_called = std::fs::read_to_string(&calls).ok()?.ends_with(&call);
            (is_there && is_called && nodes.iter().all(answers)).then_some(())
        });
    };
    follow(&[&first, &b, &c, &worker]);
    drop(first);
    follow(&[&b, &c, &worker]);
    let calls = std::fs::read_to_string(&calls).unwrap();
    let mut terms: Vec<_> = calls.lines().collect();
    terms.dedup();
    assert_eq!(terms.len(), calls.lines().count(), "one call for each term: {calls}");
}

#[test]
pub(crate) fn a_failing_hook_is_shown_at_every_control_node_and_repeated_until_it_succeeds() {
    let harness = Harness::new();
    let repaired = harness.path("repaired");
    let hook = format!("test -e {} && exit; echo password >&2; exit 7", repaired.display());
    let nodes = three(&harness, &hook);
    for node in &nodes {
        let shown = until("the failure is shown", || {
            let shown = text(&harness.ask(node, &["cluster", "status"]).stdout);
            shown.contains("ended with exit code 7").then_some(shown)
        });
        assert!(shown.contains("--on-leader") && !shown.contains("password"), "{shown}");
    }
    assert!(nodes.iter().any(|node| harness.log(node.name).contains("output=\"password\"")));
    std::fs::write(repaired, "").unwrap();
    until("the hook has succeeded", || {
        let cluster = harness.json(&nodes[1], &["cluster", "status"])?;
        let has_succeeded = |node: &Node| harness.log(node.name).contains("has succeeded");
        (cluster["on_leader_failure"].is_null() && nodes.iter().any(has_succeeded)).then_some(())
    });
}
