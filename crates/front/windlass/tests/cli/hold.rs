//! Holding runs, releasing them and changing their priority.

use crate::node::Home;

#[test]
fn a_held_run_waits_until_it_is_released() {
    let node = Home::new().up();
    node.windlass(&["run", "-d", "--cpus", "4", "--", "sleep", "600"]);
    node.until(&["status", "--json", "1"], |status| status["run"]["state"] == "running");
    let next = ["run", "-d", "--name", "next", "--cpus", "4", "--array", "1-2", "--", "true"];
    node.windlass(&next);
    check!(node, ["release", "next"], @r"
    exit code: 0
    --- stdout ---
    2: was not held
    ");
    check!(node, ["hold", "1", "next", "--reason", "the disk is full"], @r"
    exit code: 0
    --- stdout ---
    1: held, 1 still running
    2: held, 2 waiting
    ");
    node.until(&["status", "--json", "2"], |status| status["run"]["counts"]["queued"] == 2);
    let runs = node.windlass(&["ps"]).stdout();
    let states: Vec<_> =
        runs.lines().skip(1).filter_map(|line| line.split_whitespace().nth(2)).collect();
    assert_eq!(states, ["held", "running"], "{runs}");
    let run = &node.windlass(&["ps", "--json"]).json()["runs"][0];
    assert_eq!((&run["state"], &run["held"]["actor"]), (&"queued".into(), &"user:ann".into()));
    let status = node.windlass(&["status", "2"]).stdout();
    assert!(status.contains("held       by user:ann: the disk is full\n"), "{status}");

    node.windlass(&["cancel", "1"]);
    node.windlass(&["wait", "1"]);
    // The node is free now, so that a later run starts at once.
    assert_eq!(node.windlass(&["run", "--cpus", "4", "--", "echo", "hi"]).stdout(), "hi\n");
    let held = node.windlass(&["hold", "2", "--json"]).json();
    let expected = serde_json::json!({ "held": [{ "run": 2, "waiting": 2, "running": 0 }] });
    assert_eq!(held, expected);
    check!(node, ["release", "2"], @r"
    exit code: 0
    --- stdout ---
    2: released
    ");
    check!(node, ["wait", "2"], @r"
    exit code: 0
    --- stdout ---
    2: succeeded
    ");
    let audit = node.windlass(&["audit"]).stdout();
    assert!(audit.contains("hold") && audit.contains("release"), "{audit}");
}

#[test]
fn a_run_with_a_higher_priority_starts_first() {
    // Tasks that reserve a license are never assigned to the node before it is free.
    let node = Home::new().up_with(&["--resource", "license=1"]);
    let run = |command: &[&str]| {
        node.windlass(&[&["run", "-d", "--reserve", "license=1", "--"][..], command].concat())
    };
    run(&["sleep", "600"]);
    node.until(&["status", "--json", "1"], |status| status["run"]["state"] == "running");
    run(&["sh", "-c", "echo second >> order"]);
    run(&["sh", "-c", "echo first >> order"]);
    check!(node, ["priority", "80", "3"], @r"
    exit code: 0
    --- stdout ---
    3: the priority is 80
    ");
    node.windlass(&["cancel", "1"]);
    node.windlass(&["wait", "2", "3"]);
    let order = std::fs::read_to_string(node.home().path().join("order")).unwrap();
    assert_eq!(order, "first\nsecond\n");
    assert_eq!(node.windlass(&["priority", "101", "3"]).0.status.code(), Some(2));
    let ended = node.windlass(&["priority", "7", "3"]);
    assert!(ended.to_string().contains("it has ended"), "{ended}");
}
