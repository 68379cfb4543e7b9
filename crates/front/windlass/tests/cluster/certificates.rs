//! Node certificates, which are valid for seconds here: renewed while a node runs, and expired after a longer absence.

use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use peer::files::{IdentityFiles, OwnCertificate};
use peer::renew::{RemoteCertifier, RenewalOutcome, Renewer};
use peer::{Clock, Credentials, Dialer, JoinToken, Trust};
use testkit::{find, text, until};

use crate::harness::{Harness, Node};

#[test]
pub(crate) fn certificates_are_renewed_without_affecting_tasks() {
    let harness = Harness::new();
    let place = ["up", "--peer", "127.0.0.1:0", "--roles", "control", "--certificate-life", "8s"];
    let a = harness.start("a", &place);
    let _w = harness.join("w", &a, "worker");
    // Longer than two certificate lifetimes.
    let script = "echo $WINDLASS_FENCE >> $0; sleep 17";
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

/// A cluster whose certificates are valid for seconds.
fn start_first(harness: &Harness, flags: &[&str]) -> Node {
    harness.start(
        "a",
        &[&["up", "--peer", "127.0.0.1:0", "--certificate-life", "12s"], flags].concat(),
    )
}

/// Ends a node, and waits until its certificate has expired.
fn switch_off(node: &mut Node) {
    node.end();
    let ended = std::time::Instant::now();
    until("its certificate has expired", || (ended.elapsed().as_secs() > 12).then_some(()));
}

#[test]
pub(crate) fn a_worker_with_an_expired_certificate_returns_unless_it_is_a_copy_or_was_removed() {
    let harness = Harness::new();
    let a = start_first(&harness, &[]);
    let mut w = harness.join("w", &a, "worker");
    switch_off(&mut w);
    let files = IdentityFiles::open(w.dir()).unwrap();
    let copy = IdentityFiles::open(&harness.path("copy")).unwrap();
    copy.save_certificate(&files.certificate().unwrap().unwrap()).unwrap();
    copy.save_own(&files.own().unwrap().unwrap()).unwrap();

    let id = w.ready["node_id"].clone();
    w.replace_daemon(harness.start("w", &["up"]));
    assert_eq!(w.ready["node_id"], id);
    assert!(harness.ask(&a, &["run", "--on", "w", "--", "true"]).status.success());

    let token = harness.token(&a, &["--roles", "worker"]);
    let check_refused = |token: Option<&str>, expected: &str| {
        find(|| match renew(&copy, &a, token) {
            RenewalOutcome::Refused(why) if why.contains(expected) => Ok(()),
            RenewalOutcome::Renewed => panic!("the copy got a certificate"),
            other => Err(format!("{other:?}")),
        });
    };
    check_refused(Some(&token), "a node with this id is connected");
    w.end();
    check_refused(None, "has had a newer key");
    until("it is removed once it is lost", || {
        harness.ask(&a, &["node", "rm", "w"]).status.success().then_some(())
    });
    check_refused(Some(&token), "was removed from the cluster");
}

/// A worker gets such a certificate while all clocks are ahead. If that is brief, its session outlasts it on a
/// connection that was opened with the previous one.
#[test]
pub(crate) fn a_connected_worker_can_replace_a_certificate_from_the_future() {
    let harness = Harness::new();
    let a = harness.start("a", &["up", "--peer", "127.0.0.1:0"]);
    let w = harness.join("w", &a, "worker");
    assert!(harness.ask(&a, &["run", "--on", "w", "--", "true"]).status.success());

    let files = IdentityFiles::open(w.dir()).unwrap();
    let OwnCertificate { key, certified, .. } = files.own().unwrap().unwrap();
    let of_a = IdentityFiles::open(a.dir()).unwrap();
    let authority = of_a.authority(certified.identity.cluster).unwrap().unwrap();
    let day = Duration::from_secs(24 * 3600);
    let tomorrow_s = Clock::wall().now_s() + day.as_secs();
    let early = authority.certify(&certified.identity, &key.public(), day, tomorrow_s).unwrap();
    let ahead = IdentityFiles::open(&harness.path("ahead")).unwrap();
    ahead.save_certificate(&files.certificate().unwrap().unwrap()).unwrap();
    ahead.save_own(&OwnCertificate::new(early, key).unwrap()).unwrap();

    assert_eq!(renew(&ahead, &a, None), RenewalOutcome::Renewed);
    assert!(harness.ask(&a, &["run", "--on", "w", "--", "true"]).status.success());
}

/// Asks a control node for a certificate, as a worker with these files would.
fn renew(files: &IdentityFiles, at: &Node, token: Option<&str>) -> RenewalOutcome {
    let own = files.own().unwrap().unwrap();
    let (identity, authority) = (own.certified.identity, files.certificate().unwrap().unwrap());
    let trust = Trust::new(identity.cluster, identity.incarnation, authority);
    let credentials = Credentials::new(trust, &own, Clock::wall()).unwrap();
    let certify = RemoteCertifier {
        dialer: Dialer::new(credentials.clone()),
        credentials: credentials.clone(),
        seeds: vec![at.ready["peer"].as_str().unwrap().to_owned()],
        token: token.map(|token| JoinToken::parse(token).unwrap()),
    };
    let renewer = Renewer { credentials, files: files.clone(), certify: Arc::new(certify) };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(renewer.check())
}

#[test]
pub(crate) fn without_a_grace_an_expired_worker_needs_a_token_and_keeps_its_data() {
    let harness = Harness::new();
    let a = start_first(&harness, &["--certificate-grace", "0"]);
    let mut w = harness.join("w", &a, "worker");
    assert!(harness.ask(&a, &["run", "--on", "w", "--", "seq", "100000"]).status.success());
    switch_off(&mut w);
    let error = w.fails_to_start(&harness);
    assert!(error.contains("`--certificate-grace`") && error.contains("windlass join"), "{error}");

    let id = w.ready["node_id"].clone();
    w.replace_daemon(harness.join("w", &a, "worker"));
    assert_eq!(w.ready["node_id"], id);
    assert_eq!(text(&harness.ask(&a, &["logs", "--raw", "1"]).stdout).lines().count(), 100_000);
}

#[test]
fn a_worker_that_starts_before_its_cluster_logs_that_it_needs_a_token() {
    let harness = Harness::new();
    let clock = SetClock::new(&harness, "+35d");
    let mut a = harness.start_first("a");
    let mut w = harness.join("w", &a, "worker");
    w.end();
    a.end();

    let start_weeks_later = |name, words: &[&str]| {
        let mut command = clock.command(&harness);
        command.args(words).args(["--name", name, "--api", "127.0.0.1:0"]);
        harness.start_command(command, name)
    };
    let until_logged = |text| until(text, || harness.log("w").contains(text).then_some(()));
    let _w = start_weeks_later("w", &["up"]);
    until_logged("certificate cannot be renewed");
    let peer = a.ready["peer"].as_str().unwrap();
    let _a = start_weeks_later("a", &["up", "--peer", peer, "--certificate-grace", "0"]);
    until_logged("`--certificate-grace`");
}

#[test]
fn nodes_recover_from_wrong_clocks_without_a_restart() {
    let harness = Harness::new();
    let clock = SetClock::new(&harness, "@1970-01-02 00:00:00");
    let start = |name, words: &[&str]| {
        let mut command = clock.command(&harness);
        command.args(words).args(["--name", name, "--api", "127.0.0.1:0", "--log", "info"]);
        harness.start_command(command, name)
    };
    let a = std::thread::scope(|scope| {
        let a = scope.spawn(|| start("a", &["up", "--peer", "127.0.0.1:0"]));
        until("it waits", || harness.log("a").contains("the node waits until").then_some(()));
        assert!(!harness.path("a/peer/authority.crt").exists());
        clock.set("+365d");
        a.join().unwrap()
    });
    let token = harness.token(&a, &["--roles", "worker"]);
    let w = start("w", &["join", a.ready["peer"].as_str().unwrap(), "--token", &token]);

    clock.set("+0");
    for node in [&a, &w] {
        let files = IdentityFiles::open(node.dir()).unwrap();
        until(&format!("the certificate of {} is valid", node.name), || {
            let certified = files.own().unwrap()?.certified;
            (!certified.is_out_of_date(system::now_s())).then_some(())
        });
    }
    assert!(harness.ask(&a, &["run", "--on", "w", "--", "true"]).status.success());
}

#[test]
fn voters_that_all_boot_in_1970_name_the_clock_and_recover_when_it_is_set() {
    let harness = Harness::new();
    let clock = SetClock::new(&harness, "@1970-01-02 00:00:00");
    let mut voters = harness.three();
    for voter in &mut voters {
        voter.end();
    }

    let boot = |name, peer: &str| {
        let mut command = clock.command(&harness);
        command.args(["up", "--peer", peer, "--name", name, "--api", "127.0.0.1:0"]);
        harness.start_command(command, name)
    };
    // Each start waits some seconds for a leader, and calls the others meanwhile.
    let booted = std::thread::scope(|scope| {
        let starts = voters.each_ref().map(|voter| {
            let name = voter.name;
            let peer = voter.ready["peer"].as_str().unwrap();
            scope.spawn(move || boot(name, peer))
        });
        starts.map(|start| start.join().unwrap())
    });

    let node = &booted[0];
    // On a busy machine, the first call to a node can take longer than a client waits.
    let status = until("the node answers", || {
        let answer = harness.ask(node, &["cluster", "status"]);
        answer.status.success().then(|| text(&answer.stdout))
    });
    assert!(status.contains("set the clocks of all nodes"), "{status}");
    let error = text(&harness.ask(node, &["token", "ls"]).stderr);
    assert!(error.contains("set the clocks of all nodes"), "{error}");
    let log = harness.log(node.name);
    assert!(log.matches("a peer is refused").count() < 10, "{log}");

    clock.set("+0");
    until("a job is accepted", || {
        harness.ask(node, &["run", "-d", "--", "true"]).status.success().then_some(())
    });
}

/// A clock for nodes, which can be set while they run.
struct SetClock(PathBuf);

impl SetClock {
    fn new(harness: &Harness, time: &str) -> SetClock {
        testkit::needs::programs(&["faketime"]);
        let clock = SetClock(harness.path("clock"));
        clock.set(time);
        clock
    }

    fn set(&self, time: &str) {
        system::durable::write(&self.0, time.as_bytes()).unwrap();
    }

    /// The binary. `faketime` loads its library, which reads the file if the variable with the time is unset.
    fn command(&self, harness: &Harness) -> Command {
        let wrapper =
            ["faketime", "-m", "--exclude-monotonic", "-f", "+0", "env", "-u", "FAKETIME"];
        let mut command = testkit::wrap(&wrapper, &harness.windlass());
        command.env("FAKETIME_TIMESTAMP_FILE", &self.0).env("FAKETIME_CACHE_DURATION", "1");
        command
    }
}

#[test]
pub(crate) fn a_control_node_with_an_expired_certificate_rejoins_by_join() {
    let harness = Harness::new();
    let a = start_first(&harness, &[]);
    let token = harness.token(&a, &["--roles", "control"]);
    let peer = a.ready["peer"].as_str().unwrap();
    let words = ["join", peer, "--token", &token, "--peer", "127.0.0.1:0"];
    let mut b = harness.start("b", &words);
    switch_off(&mut b);
    let again = harness.start("b", &words);
    assert_eq!(again.ready["node_id"], b.ready["node_id"]);
    assert!(harness.ask(&again, &["run", "--", "true"]).status.success());
}
