//! Stale reads: without a leader, and without asking the leader.

use std::time::{Duration, Instant};

use serde_json::Value;
use testkit::{Signal, text, until};

use crate::harness::Harness;

#[test]
fn an_isolated_node_serves_stale_reads_with_their_age() {
    let harness = Harness::new();
    let mut a = harness.start_first("a");
    let mut b = harness.join("b", &a, "control");
    let mut c = harness.join("c", &a, "control");
    harness.leader(&a, 3);
    assert!(harness.ask(&b, &["run", "--name", "known", "--", "true"]).status.success());
    let listed = harness.ask(&b, &["ps", "--all", "--stale"]);
    assert!(text(&listed.stderr).contains("as of "), "{listed:?}");
    until("it is known there, too", || {
        let listed = harness.ask(&a, &["ps", "--all", "--stale"]);
        text(&listed.stdout).contains("known").then_some(())
    });
    assert!(harness.ask(&b, &["run", "--detach", "--", "sleep", "600"]).status.success());
    until("it runs", || {
        (harness.json(&b, &["node", "status", "a"])?["node"]["running"] == 1).then_some(())
    });
    b.kill();
    c.kill();
    let left_alone = Instant::now();
    // A submission would be retried for half a minute.
    let [refused, canceled] =
        harness.ask_at_once(&a, [&["ps", "--all"], &["cancel", "2", "--stale"]]);
    assert!(!refused.status.success(), "the result may be incomplete: {refused:?}");
    assert!(!canceled.status.success(), "writes are never stale: {canceled:?}");
    let listed = harness.ask(&a, &["ps", "--all", "--stale"]);
    assert!(text(&listed.stdout).contains("known"), "{listed:?}");
    // Without a leader the age keeps growing.
    let old = until("it says that it is seconds old", || {
        let stderr = text(&harness.ask(&a, &["ps", "--stale"]).stderr);
        stderr.contains("s ago").then_some(stderr).filter(|stderr| !stderr.contains("ms ago"))
    });
    assert!(old.contains("as of "), "{old}");
    let version = harness.ask(&a, &["version"]);
    assert!(text(&version.stdout).contains("node a"), "{version:?}");
    // The node can be stopped without the others, although they cannot learn what happened to its task.
    a.rest("POST", "/v1/node/down", Some(serde_json::json!({})));
    assert!(a.exits_cleanly());
    a.restart(&harness);
    let alone = left_alone.elapsed();
    let (age, _) = a.stale_runs();
    assert!(age + Duration::from_secs(1) >= alone, "{age:?}: a start makes nothing new");
    let listed = harness.ask(&a, &["ps", "--all", "--stale"]);
    assert!(listed.status.success(), "the first node of a cluster can start alone: {listed:?}");
}

/// After a pause of the leader, messages that arrived before or during the pause are outdated.
#[test]
pub(crate) fn a_resumed_leader_does_not_treat_old_data_as_current() {
    let harness = Harness::with_lease(Duration::from_secs(30));
    let [leader, other, _third] = harness.three();
    leader.signal(Signal::STOP);
    let run = harness.ask(&other, &["run", "-d", "--json", "--name", "since", "--", "true"]);
    assert!(run.status.success(), "{run:?}");
    let run = serde_json::from_slice(&run.stdout).unwrap();
    let acknowledged = Instant::now();
    until("it has stood still for long", || {
        (acknowledged.elapsed() > Duration::from_secs(3)).then_some(())
    });
    std::thread::scope(|scope| {
        // Requests sent during the pause are answered before the leader receives anything from the other nodes.
        let requests =
            (0..4).map(|_| scope.spawn(|| (acknowledged.elapsed(), leader.stale_runs())));
        let requests: Vec<_> = requests.collect();
        let answers = requests.into_iter().map(|requests| requests.join().unwrap());
        leader.signal(Signal::CONT);
        answers.for_each(|(since, answer)| _ = covers(&run, since, &answer));
    });
    until("it knows what it has missed", || {
        let since = acknowledged.elapsed();
        covers(&run, since, &leader.stale_runs()).then_some(())
    });
}

/// Whether the response contains this run, which was acknowledged `since` before the request. Otherwise the reported
/// age must be higher.
fn covers(run: &Value, since: Duration, (age, runs): &(Duration, Value)) -> bool {
    let is_there = runs["runs"].as_array().unwrap().iter().any(|one| one["run"] == run["run"]);
    assert!(
        is_there || *age >= since,
        "age {age:?}, but a run from {since:?} ago is missing: {runs}"
    );
    is_there
}
