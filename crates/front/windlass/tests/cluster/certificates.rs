//! Node certificates, which are valid for seconds here: renewed while a node runs, and expired after a longer absence.

use testkit::until;

use crate::harness::Harness;

#[test]
pub(crate) fn certificates_are_renewed_without_affecting_tasks() {
    let harness = Harness::new();
    let place = ["up", "--peer", "127.0.0.1:0", "--roles", "control", "--certificate-life", "4s"];
    let a = harness.start("a", &place);
    let _w = harness.join("w", &a, "worker");
    // Longer than two certificate lifetimes.
    let script = "echo $WINDLASS_FENCE >> $0; sleep 8.5";
    let notes = harness.path("notes");
    let words = ["run", "-d", "--", "sh", "-c", script, notes.to_str().unwrap()];
    assert!(harness.ask(&a, &words).status.success());
    let epoch = || harness.json(&a, &["node", "status", "w"])?["node"]["epoch"].as_u64();
    let before = until("it is registered", || epoch().filter(|epoch| *epoch > 0));
    until("its end is told", || {
        assert_eq!(epoch().unwrap_or(before), before, "it was lost: {}", harness.log("w"));
        let run = harness.json(&a, &["status", "1"])?;
        (run["run"]["state"] == "succeeded").then_some(())
    });
    let starts = std::fs::read_to_string(notes).unwrap();
    assert_eq!(starts.lines().count(), 1, "{starts}");
}

#[test]
pub(crate) fn a_worker_with_an_expired_certificate_explains_how_to_rejoin() {
    let harness = Harness::new();
    let a = harness.start("a", &["up", "--peer", "127.0.0.1:0", "--certificate-life", "6s"]);
    let mut w = harness.join("w", &a, "worker");
    w.end();
    let ended = std::time::Instant::now();
    until("its certificate has expired", || (ended.elapsed().as_secs() > 6).then_some(()));
    let error = w.fails_to_start(&harness);
    assert!(error.contains("expired") && error.contains("windlass node rm"), "{error}");
    until("it is forgotten once it is lost", || {
        harness.ask(&a, &["node", "rm", "w"]).status.success().then_some(())
    });
    std::fs::remove_dir_all(w.dir()).unwrap();
    let again = harness.join("w", &a, "worker");
    assert_ne!(again.ready["node_id"], w.ready["node_id"]);
}

#[test]
pub(crate) fn a_control_node_with_an_expired_certificate_rejoins_by_join() {
    let harness = Harness::new();
    let a = harness.start("a", &["up", "--peer", "127.0.0.1:0", "--certificate-life", "6s"]);
    let token = harness.token(&a, &["--roles", "control"]);
    let peer = a.ready["peer"].as_str().unwrap();
    let words = ["join", peer, "--token", &token, "--peer", "127.0.0.1:0"];
    let mut b = harness.start("b", &words);
    b.end();
    let ended = std::time::Instant::now();
    until("its certificate has expired", || (ended.elapsed().as_secs() > 6).then_some(()));
    let again = harness.start("b", &words);
    assert_eq!(again.ready["node_id"], b.ready["node_id"]);
    assert!(harness.ask(&again, &["run", "--", "true"]).status.success());
}
