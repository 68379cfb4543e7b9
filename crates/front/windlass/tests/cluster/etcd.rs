//! Clusters whose journal is in etcd: what differs from those with the built-in journal.

use std::process::Output;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;
use testkit::etcd::Etcd;
use testkit::{Signal, Wire, text, until};

use crate::harness::{Harness, Node};

/// A new incarnation starts nothing for as long as a lease lasts.
pub(crate) const SHORT_LEASE: Duration = Duration::from_secs(2);

pub(crate) fn succeed(harness: &Harness, node: &Node, words: &[&str]) -> String {
    let done = harness.ask(node, words);
    assert!(done.status.success(), "{words:?}: {}{}", text(&done.stdout), text(&done.stderr));
    text(&done.stdout)
}

/// Runs a command that needs no running node, on the directory of this name.
pub(crate) fn offline(harness: &Harness, name: &str, words: &[&str]) -> Output {
    harness.windlass().args(words).arg("--data-dir").arg(harness.path(name)).output().unwrap()
}

fn refusal(output: Output) -> String {
    assert!(!output.status.success(), "{}", text(&output.stdout));
    text(&output.stderr)
}

/// Waits until `cluster status` has this text, and returns all of it.
pub(crate) fn status_with(harness: &Harness, node: &Node, wanted: &str) -> String {
    until(&format!("the status has `{wanted}`"), || {
        Some(text(&harness.ask(node, &["cluster", "status"]).stdout))
            .filter(|status| status.contains(wanted))
    })
}

/// Two control nodes that may both lead, the leader first.
pub(crate) fn two(harness: &Harness) -> [Node; 2] {
    let a = harness.start_first("a");
    let b = harness.join("b", &a, "control,worker");
    if harness.leader(&b, 2) == "a" { [a, b] } else { [b, a] }
}

/// Registers a job that prints a secret.
pub(crate) fn register_job(harness: &Harness, node: &Node) {
    let mut run = harness.windlass();
    run.args(["run", "-N", node.api(), "--name", "kept", "--cron", "0 0 1 1 *"]);
    run.args(["--secret-env", "KEY", "--", "sh", "-c", "echo $KEY | tr a-z A-Z"])
        .env("KEY", "very-hidden");
    let registered = run.output().unwrap();
    assert!(registered.status.success(), "{}", text(&registered.stderr));
}

pub(crate) fn run_job(harness: &Harness, node: &Node) {
    let run = harness.json(node, &["run", "-d", "kept"]).unwrap()["run"].to_string();
    succeed(harness, node, &["wait", &run]);
    assert_eq!(succeed(harness, node, &["logs", &run]), "VERY-HIDDEN\n");
}

fn copy_keys(harness: &Harness, from: &str, to: &str) {
    std::fs::create_dir_all(harness.path(to).join("peer")).unwrap();
    for file in ["secrets.key", "peer/authority.crt", "peer/authority.key"] {
        std::fs::copy(harness.path(from).join(file), harness.path(to).join(file)).unwrap();
    }
}

#[test]
fn the_last_of_two_control_nodes_goes_on_and_tasks_wait_for_their_files() {
    let harness = Harness::on_etcd(Etcd::start(1));
    let [mut first, mut second] = two(&harness);
    let survives = "the loss of any one control node; not the loss of a member of etcd";
    let status = status_with(&harness, &second, survives);
    assert!(status.contains(&format!("{} leads, version 3.", harness.etcd().endpoints()[0])));

    first.end();
    status_with(&harness, &second, "only the journal survives the loss of its disk (1 of 2");
    std::fs::write(harness.path("in"), "on one node\n").unwrap();
    let file = harness.path("job.yaml").display().to_string();
    std::fs::write(&file, "tasks: [{name: main, approval: Go, files: [in], script: cat in}]")
        .unwrap();
    succeed(&harness, &second, &["run", "-d", "--file", &file]);
    succeed(&harness, &second, &["run", "-d", "--file", &file]);
    std::fs::write(harness.path("list"), "an item\n").unwrap();
    for reads in [
        &["--each-line", "list", "--", "printenv", "WINDLASS_ITEM"][..],
        &["--stdin=in", "--", "cat"],
    ] {
        succeed(&harness, &second, &[&["run", "-d", "--after", "2:all_done"], reads].concat());
    }

    second.end();
    first.restart(&harness);
    let approve = ["approve", "1/main"];
    until("it leads", || harness.ask(&first, &approve).status.success().then_some(()));
    succeed(&harness, &first, &["cancel", "2"]);
    let runs = [("1", "files"), ("3", "list of items"), ("4", "standard input")];
    for (run, what) in runs {
        until("the task waits", || {
            let why = succeed(&harness, &first, &["why", run]);
            why.contains(&format!("it waits for its {what}")).then_some(())
        });
    }
    succeed(&harness, &first, &["run", "--", "true"]);
    second.restart(&harness);
    for (run, output) in [("1", "on one node\n"), ("3", "an item\n"), ("4", "on one node\n")] {
        succeed(&harness, &first, &["wait", run]);
        until("it has read them", || {
            text(&harness.ask(&first, &["logs", run]).stdout).ends_with(output).then_some(())
        });
    }
}

#[test]
fn another_node_may_lead_only_once_the_sole_one_has_a_lease() {
    let harness = Harness::on_etcd(Etcd::start(1));
    let mut a = harness.start_first("a");
    // The lease counts once the supervisor has confirmed it.
    a.signal_guard_and_supervisor(Signal::STOP);
    let b = harness.join("b", &a, "control");
    let status = until("it is announced", || {
        harness
            .json(&b, &["cluster", "status"])
            .filter(|status| status["members"][1]["vote"] != "none")
    });
    assert_eq!(status["members"][1]["vote"], "learner", "{status}");
    a.kill();
    a.signal_guard_and_supervisor(Signal::CONT);
    status_with(&harness, &b, "leader    unknown");
    let refused = refusal(harness.ask(&b, &["cluster", "token"]));
    assert!(refused.contains("lock in etcd"), "{refused}");

    a.restart(&harness);
    harness.leader(&b, 2);
    a.end();
    until("it takes over", || (harness.leader(&b, 2) == "b").then_some(()));
}

#[test]
fn a_node_with_another_journal_than_its_cluster_or_its_directory_is_refused() {
    let harness = Harness::on_etcd(Etcd::start(1));
    let (ours, other) = (harness.journal(), harness.etcd().address("other"));
    let mut a = harness.start_first("a");
    let token = harness.token(&a, &[]);
    let ports = ["--api", "127.0.0.1:0", "--peer", "127.0.0.1:0"];
    let peer = a.ready["peer"].as_str().unwrap().to_owned();
    let join = ["join", &peer, "--token", &token];
    let check = |name, command: &[&str], journal: &[&str], expected: &str| {
        let refused = refusal(offline(&harness, name, &[command, &ports, journal].concat()));
        assert!(refused.contains(expected), "{refused}");
    };
    check("b", &join, &[], "the cluster has its journal in etcd");
    check("b", &join, &["--journal", &other], "is not at");
    check("b", &["up"], &["--journal", &ours], "has the journal of cluster");
    let _b = harness.start("b", &[&join[..], &["--peer", "127.0.0.1:0"]].concat());
    a.stop();
    check("a", &["up"], &["--journal", &other], "has its journal at");
}

#[test]
fn an_outage_of_etcd_is_named_and_the_cluster_goes_on_afterwards() {
    let harness = Harness::on_etcd(Etcd::start(1));
    let a = harness.start_first("a");
    harness.etcd().kill(0);
    let status = status_with(&harness, &a, "\noutage    ");
    assert!(status.contains(" fails: ") && status.contains("\nhint      "), "{status}");
    let job = serde_json::json!({ "tasks": [{ "name": "main", "command": ["true"] }] });
    let refused = a.rest("POST", "/v1/runs", Some(job)).to_string();
    assert!(refused.contains("etcd") && refused.contains("hint"), "{refused}");
    let mut ready = a.call("GET", "/readyz", None, &[]);
    assert!(ready.status() == 503 && ready.body_mut().read_to_string().unwrap().contains("etcd"));
    let metrics = a.call("GET", "/metrics", None, &[]).body_mut().read_to_string().unwrap();
    assert!(metrics.contains("windlass_journal_outage 1"), "{metrics}");

    harness.etcd().restart(0);
    until("a job runs", || harness.ask(&a, &["run", "--", "true"]).status.success().then_some(()));
    until("the outage is over", || {
        harness
            .json(&a, &["cluster", "status"])
            .filter(|status| status["etcd"]["outage"] == Value::Null)
    });
}

#[test]
fn the_dashboard_shows_etcd_and_its_outage() -> anyhow::Result<()> {
    let harness = Harness::on_etcd(Etcd::start(1));
    let (a, browser) = (harness.start_first("a"), browser::Browser::start()?);
    browser.go(succeed(&harness, &a, &["ui"]).trim())?;
    browser.click("Cluster")?;
    browser.until_shown("Endpoint")?;
    harness.etcd().kill(0);
    browser.until("document.querySelector('td [data-state=silent]')")?;
    browser.click("Overview")?;
    browser.until_shown("etcd takes no changes")
}

#[test]
fn a_node_that_was_stopped_while_etcd_was_restored_recovers_from_etcd() {
    let harness = Harness::on_etcd(Etcd::start(1)).leasing(SHORT_LEASE);
    let mut a = harness.start_first("a");
    register_job(&harness, &a);
    let backup = harness.etcd().backup();
    run_job(&harness, &a);
    a.stop();
    harness.etcd().restore(&backup);

    assert!(a.fails_to_start(&harness).contains("windlass cluster recover"));
    let recovered = offline(&harness, "a", &["cluster", "recover", "--yes"]);
    assert!(text(&recovered.stdout).contains("incarnation  2"), "{recovered:?}");
    a.restart(&harness);
    run_job(&harness, &a);
}

#[test]
fn etcd_has_no_keys_and_with_those_it_outlives_the_last_control_node() {
    let harness = Harness::on_etcd(Etcd::start(1)).leasing(SHORT_LEASE);
    let mut a = harness.start_first("a");
    register_job(&harness, &a);
    let authority = succeed(&harness, &a, &["cluster", "ca"]);
    a.end();
    let stored = harness.etcd().ctl(&["get", "--prefix", ""]);
    let key = std::fs::read_to_string(a.dir().join("secrets.key")).unwrap();
    assert!(stored.contains("echo $KEY"), "the job is readable there");
    for hidden in ["very-hidden", key.split_whitespace().last().unwrap(), "PRIVATE KEY"] {
        assert!(!stored.contains(hidden), "{hidden}");
    }

    copy_keys(&harness, "a", "new");
    let recover = ["cluster", "recover", "--yes", "--journal", &harness.journal()];
    let recovered = offline(&harness, "new", &recover);
    assert!(recovered.status.success(), "{}", text(&recovered.stderr));
    let new = harness.start_first("new");
    assert_eq!(succeed(&harness, &new, &["cluster", "ca"]), authority);
    run_job(&harness, &new);
    let b = harness.join("b", &new, "control");
    harness.leader(&b, 2);
    assert!(a.fails_to_start(&harness).contains("incarnation"));
}

#[test]
fn a_cluster_moves_out_of_etcd_and_back() {
    let harness = Harness::on_etcd(Etcd::start(1)).leasing(SHORT_LEASE);
    let mut a = harness.start_first("a");
    register_job(&harness, &a);
    let (file, journal) = (harness.path("snapshot").display().to_string(), harness.journal());
    let restore = ["cluster", "snapshot", "restore", &file];
    for (to, incarnation) in [(&[][..], 2), (&["--journal", &journal], 3)] {
        succeed(&harness, &a, &["cluster", "snapshot", "save", &file]);
        a.end();
        if !to.is_empty() {
            let refused = refusal(offline(&harness, "empty", &[&restore[..], to].concat()));
            assert!(refused.contains("has a journal already"), "{refused}");
        }
        let restored = offline(&harness, "a", &[&restore[..], &["--replace"], to].concat());
        assert!(restored.status.success(), "{}", text(&restored.stderr));
        a.restart(&harness);
        let status = harness.json(&a, &["cluster", "status"]).unwrap();
        assert_eq!(status["incarnation"], incarnation);
        assert_eq!(status["etcd"].is_null(), to.is_empty(), "{status}");
        run_job(&harness, &a);
        std::fs::remove_file(&file).unwrap();
    }
}

#[test]
fn a_node_logs_in_to_etcd_and_shows_its_password_nowhere() {
    let harness = Harness::on_etcd(Etcd::start(1));
    harness.etcd().ctl(&["user", "add", "root:open-sesame"]);
    harness.etcd().ctl(&["auth", "enable"]);
    let (file, journal) = (harness.path("password").display().to_string(), harness.journal());
    let login = ["--journal", &journal, "--journal-user", "root", "--journal-password-file", &file];
    let up = [&["up", "--api", "127.0.0.1:0"], &login[..]].concat();
    std::fs::write(&file, "wrong\n").unwrap();
    assert!(refusal(offline(&harness, "a", &up)).contains("password"));
    std::fs::write(&file, "open-sesame\n").unwrap();
    let mut a = harness.start("a", &up);
    a.stop();
    a.restart(&harness);
    succeed(&harness, &a, &["run", "--", "true"]);
    let remembered = std::fs::read_to_string(a.dir().join("journal")).unwrap();
    let status = succeed(&harness, &a, &["cluster", "status"]);
    assert!(![remembered, status, a.log()].concat().contains("open-sesame"));
}

#[test]
fn a_node_shows_its_certificate_to_etcd_also_after_a_restart() {
    // The member gets one of the next addresses of this process.
    let std::net::IpAddr::V4(host) = testkit::unique_addr().ip() else { unreachable!() };
    let next = (1..=255).map(|step| std::net::Ipv4Addr::from_bits(host.to_bits() + step));
    let hosts: Vec<_> = next.map(|host| host.to_string()).collect();
    let (made, dir) =
        (rcgen::generate_simple_self_signed(hosts).unwrap(), tempfile::tempdir().unwrap());
    let write = |label: &str, der: &[u8]| {
        let (path, text) = (dir.path().join(label), BASE64_STANDARD.encode(der));
        std::fs::write(&path, format!("-----BEGIN {label}-----\n{text}\n-----END {label}-----\n"))
            .unwrap();
        path.display().to_string()
    };
    let cert = write("CERTIFICATE", made.cert.der());
    let key = write("PRIVATE KEY", &made.signing_key.serialize_der());
    let harness = Harness::on_etcd(Etcd::start_tls(
        &[
            "--client-cert-auth",
            "--trusted-ca-file",
            &cert,
            "--cert-file",
            &cert,
            "--key-file",
            &key,
        ],
        &["--cacert", &cert, "--cert", &cert, "--key", &key],
    ));
    let journal = harness.journal();
    let up = ["up", "--api", "127.0.0.1:0", "--journal", &journal];
    let up = [&up[..], &["--journal-cert", &cert, "--journal-key", &key]].concat();
    let refused = refusal(offline(&harness, "a", &up));
    assert!(refused.contains("--journal-ca"), "{refused}");
    let mut a = harness.start("a", &[&up[..], &["--journal-ca", &cert]].concat());
    a.stop();
    a.restart(&harness);
    succeed(&harness, &a, &["run", "--", "true"]);
}

#[test]
fn a_slow_etcd_and_a_silent_one_are_named() {
    let harness = Harness::on_etcd(Etcd::start(1));
    let wire = Wire::to(&harness.etcd().endpoints()[0]);
    let a = harness.start("a", &["up", "--journal", &format!("etcd://{}/windlass", wire.address)]);
    wire.set_delay(Duration::from_millis(550));
    // A commit can also time out, and is then not measured.
    until("a commit is called slow", || {
        harness.ask(&a, &["run", "-d", "--", "true"]);
        let status = text(&harness.ask(&a, &["cluster", "status"]).stdout);
        status.contains("etcd is slow: the last commit took").then_some(())
    });
    wire.set_cut(true);
    status_with(&harness, &a, "\noutage    ");
    wire.set_delay(Duration::ZERO);
    wire.set_cut(false);
    until("a job runs", || harness.ask(&a, &["run", "--", "true"]).status.success().then_some(()));
}
