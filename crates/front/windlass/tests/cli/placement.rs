//! Placement options on a single node.

use crate::node::Home;

#[test]
fn when_full_and_headroom_are_respected() {
    let node = Home::new().up();
    node.windlass(&["run", "-d", "--cpus", "3", "--", "sleep", "600"]);
    check!(node, ["run", "--cpus", "2", "--when-full", "fail", "--", "true"], @r"
    exit code: 125
    --- stderr ---
    windlass: run 2 dead: no node had room for it
    ");
    node.windlass(&["run", "-d", "--placement", "spread,headroom=25%", "--", "true"]);
    check!(node, ["run", "--placement", "pack", "--", "echo", "packed"], @r"
    exit code: 0
    --- stdout ---
    packed
    ");
    let why = node.windlass(&["why", "3", "--json"]).json();
    assert_eq!(why["groups"][0]["reasons"][0]["code"], "headroom", "{why}");
    let status = node.windlass(&["status", "3", "--json"]).json();
    let expected = serde_json::json!({
        "policy": "spread", "headroom_percent": 25, "when_full": "wait",
    });
    assert_eq!(status["job"]["tasks"][0]["placement"], expected);
    node.windlass(&["cancel", "1"]);
    check!(node, ["wait", "3"], @r"
    exit code: 0
    --- stdout ---
    3: succeeded
    ");
}

#[test]
fn invalid_placements_are_rejected() {
    let node = Home::new().up();
    check!(node, ["run", "--cpus", "4", "--placement", "spread,headroom=25%", "--", "true"], @r"
    exit code: 125
    --- stderr ---
    error: cannot submit: the job is not valid: --placement: no node can hold cpus 4 and keep 25% free; the maximum on any node: cpus 4, memory 1 GiB
    hint: ask for less; `windlass node ls` shows what nodes have
    ");
    check!(node, ["run", "--placement", "pack,headroom=25%", "--", "true"], @r"
    exit code: 2
    --- stderr ---
    error: placement.headroom: is for `spread`; `pack` keeps nothing free
    ");
}

#[test]
fn a_task_that_counts_disk_waits_until_enough_of_it_is_free() {
    let node = Home::new().up();
    let placement = "spread,headroom=99%,count=disk";
    node.windlass(&["run", "-d", "--cpus", "0.01", "--placement", placement, "--", "true"]);
    // On a disk that is all but empty it runs, and then the report of the node has to agree.
    testkit::find(|| {
        let why = node.windlass(&["why", "1", "--json"]).json()["groups"][0].clone();
        let load = node.windlass(&["node", "ls", "--json"]).json()["nodes"][0]["load"].clone();
        let [free, all] = ["free_disk_bytes", "disk_bytes"].map(|name| load[name].as_u64());
        let text = why["reasons"][0]["text"].as_str().unwrap_or_default();
        let is_right = match free.zip(all) {
            Some((free, all)) if free * 100 >= all * 99 => why["state"] == "succeeded",
            _ => text.ends_with("of its disk is free, not 99%"),
        };
        is_right.then_some(()).ok_or(format!("{why} {load}"))
    });
    check!(node, ["run", "--placement", "spread,count=disk", "--", "true"], @r"
    exit code: 2
    --- stderr ---
    error: placement.count_disk: is for `spread` with a headroom or by measured load
    ");
}
