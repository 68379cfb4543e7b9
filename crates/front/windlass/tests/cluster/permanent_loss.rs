//! Permanent losses: a machine, a voter, a journal, a majority.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use model::{LEASE_MARGIN_MS, lease_term_ms};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use testkit::{text, until};

use crate::drain_and_remove::{member, spare};
use crate::harness::{Harness, LEASE, Node};

const LEASE_MS: u64 = LEASE.as_millis() as u64;
/// How long after lease and margin a task must have started on another node.
const ELSEWHERE_WITHIN: Duration = Duration::from_secs(1);

/// The time of day, like `date +%s%N`.
fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap()
}

#[test]
pub(crate) fn tasks_of_a_dead_machine_restart_right_after_its_lease() {
    let least = Duration::from_millis(LEASE_MS - lease_term_ms(LEASE_MS) + LEASE_MARGIN_MS);
    let most = LEASE + Duration::from_millis(LEASE_MARGIN_MS) + ELSEWHERE_WITHIN;
    // A busy machine can make a restart late, but never early.
    let mut times = std::iter::repeat_with(time_to_restart).take(3);
    let is_in_time = times.any(|took| {
        // The last heartbeat before the death was acknowledged recently, since the task was running.
        assert!(took >= least, "{took:?} is less than {least:?}");
        took < most
    });
    assert!(is_in_time, "it never restarted within {most:?}");
}

/// Kills a worker with its task, and measures the time until the task runs on another node.
fn time_to_restart() -> Duration {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let mut w = harness.join("w", &a, "worker");
    let notes = harness.path("notes");
    let started = |node: &str| {
        let notes = std::fs::read_to_string(&notes).ok()?;
        let note = notes.lines().rfind(|line| line.starts_with(node))?;
        let mut words = note.split(' ').skip(1).map(|word| word.parse::<u64>().unwrap());
        Some((words.next()? as i32, Duration::from_nanos(words.next()?)))
    };
    let script = "echo $WINDLASS_NODE_NAME $$ $(date +%s%N) >> $0
        test $WINDLASS_NODE_NAME = a || exec sleep 600";
    let run = ["run", "-d", "--", "sh", "-c", script, notes.to_str().unwrap()];
    for words in [&["node", "drain", "a"][..], &run] {
        let done = harness.ask(&a, words);
        assert!(done.status.success(), "{}", text(&done.stderr));
    }
    let (task, _) = until("it runs on the worker", || started("w"));
    assert!(harness.ask(&a, &["node", "resume", "a"]).status.success());

    let died = now();
    w.end();
    // Kill the task last, or its end would be reported. The guard may already have killed it.
    let _ = kill_process(Pid::from_raw(task).unwrap(), Signal::KILL);
    let (_, again) = until("it starts elsewhere", || started("a"));
    again.checked_sub(died).expect("it was started while the first attempt was running")
}

#[test]
fn an_absent_voter_is_replaced() {
    let harness = Harness::new();
    let away = ["--peer", "127.0.0.1:0", "--voter-away", "3s"];
    let a = harness.start("a", &[&["up"], &away[..]].concat());
    let token = harness.token(&a, &["--uses", "3"]);
    let join = ["join", a.ready["peer"].as_str().unwrap(), "--token", &token];
    let join = |name| harness.start(name, &[&join[..], &away].concat());
    let (b, c) = (join("b"), join("c"));
    let leader = harness.leader(&a, 3);
    let spare = join("spare");
    let [mut dies, stays] = if leader == "b" { [c, b] } else { [b, c] };
    dies.kill();
    until("the spare one votes in its place", || {
        let votes = |name| Some(member(&harness, &stays, name)?["vote"] == "voter");
        (votes("spare")? && !votes(dies.name)?).then_some(())
    });
    harness.leader(&spare, 3);
}

#[test]
fn a_dead_leader_is_reported_and_keeps_its_vote_for_a_minute() {
    let harness = Harness::new();
    let [mut led, stays, _other] = harness.three();
    let _spare = spare(&harness, "spare", &stays);
    led.kill();
    let died = until("it is missed", || {
        member(&harness, &stays, led.name).filter(|member| member["state"] == "silent")
    });
    assert_eq!(died["vote"], "voter", "it may be back soon");
    until("no other voter is missed", || {
        let status = harness.json(&stays, &["cluster", "status"]).unwrap_or_default();
        status["survives"] == "no other loss: 1 of 3 voters does not answer"
    });
}

#[test]
fn a_founder_without_its_journal_rejoins_as_a_new_node() {
    let harness = Harness::new();
    let mut a = harness.start_first("a");
    let b = harness.join("b", &a, "control");
    let _c = harness.join("c", &a, "control");
    harness.leader(&a, 3);
    assert!(harness.ask(&a, &["run", "--name", "before", "--", "true"]).status.success());
    let cluster = harness.json(&b, &["cluster", "status"]).unwrap();
    a.end();
    std::fs::remove_dir_all(a.dir().join("journal")).unwrap();
    a.restart(&harness);
    let listed = text(&harness.ask(&a, &["ps", "--all"]).stdout);
    assert!(listed.contains("before"), "it has created a new cluster: {listed}");
    assert_eq!(harness.json(&a, &["cluster", "status"]).unwrap()["cluster"], cluster["cluster"]);
    harness.leader(&b, 3);
}

#[test]
fn an_operator_can_recover_from_a_lost_majority() {
    let harness = Harness::new();
    let [mut leads, mut other, mut left] = harness.three();
    assert!(harness.ask(&leads, &["run", "--name", "before", "--", "true"]).status.success());
    assert!(
        harness.ask(&left, &["status", "1"]).status.success(),
        "the remaining node knows it, too"
    );
    [&mut leads, &mut other, &mut left].into_iter().for_each(Node::end);

    let mut recover = harness.windlass();
    recover.args(["cluster", "recover", "--reason", "rack 7", "--yes", "--data-dir"]);
    let recovered = recover.arg(left.dir()).output().unwrap();
    let (shown, stderr) = (text(&recovered.stdout), text(&recovered.stderr));
    assert!(stderr.contains("Anything that only other voters had is lost"), "{stderr}");
    assert!(shown.contains("incarnation  2") && shown.contains("voters lost  2"), "{shown}");
    // The address that the other nodes know.
    let peer = left.ready["peer"].as_str().unwrap().to_owned();
    left.replace_daemon(harness.start(left.name, &["up", "--peer", &peer]));
    let listed = text(&harness.ask(&left, &["ps", "--all"]).stdout);
    assert!(listed.contains("before"), "{listed}");
    let new = harness.join("new", &left, "control,worker");
    let ran = harness.ask(&new, &["run", "--", "echo", "goes on"]);
    assert_eq!(text(&ran.stdout), "goes on\n", "{}", text(&ran.stderr));
    let cluster = harness.json(&new, &["cluster", "status"]).unwrap();
    assert_eq!(cluster["incarnation"], 2, "the incarnation has changed");
    assert_eq!(
        cluster["members"].as_array().unwrap().len(),
        2,
        "the lost nodes are no longer members"
    );
    // The former majority must not continue in parallel.
    let stderr = leads.fails_to_start(&harness);
    assert!(
        stderr.contains("the cluster continues in incarnation 2, without this node"),
        "{stderr}"
    );
    assert!(!stderr.contains("panicked"), "{stderr}");
}

#[test]
pub(crate) fn moved_nodes_find_each_other_through_the_remaining_one() {
    let harness = Harness::new();
    let mut nodes = harness.three();
    let stays = nodes[0].ready["peer"].as_str().unwrap().to_owned();
    for node in &mut nodes {
        node.kill();
    }
    std::thread::scope(|scope| {
        for (node, peer) in nodes.iter_mut().zip([stays.as_str(), "127.0.0.1:0", "127.0.0.1:0"]) {
            let harness = &harness;
            scope.spawn(move || {
                node.replace_daemon(harness.start(node.name, &["up", "--peer", peer]))
            });
        }
    });
    until("each leads or follows", || {
        let cluster = harness.json(&nodes[0], &["cluster", "status"])?;
        let members = cluster["members"].as_array()?;
        let is_there = |member: &Value| match member["state"].as_str() {
            Some("leads") => true,
            Some("follows") => member["behind"] == 0,
            _ => false,
        };
        (members.len() == 3 && members.iter().all(is_there)).then_some(())
    });
}

#[test]
fn a_worker_whose_new_token_got_no_answer_stops_so_that_it_is_started_again() {
    let harness = Harness::with_lease(Duration::from_secs(600));
    let mut a = harness.start_first("a");
    // A worker that is not in the snapshot needs a token.
    assert!(harness.ask(&a, &["cluster", "snapshot", "save", "cluster.snap"]).status.success());
    let mut w = harness.join("w", &a, "worker");
    let token = harness.token(&a, &["--roles", "worker"]);
    [&mut a, &mut w].into_iter().for_each(Node::end);
    let peer = a.ready["peer"].as_str().unwrap().to_owned();
    w.replace_daemon(harness.start(w.name, &["join", &peer, "--token", &token]));

    let mut restore = harness.windlass();
    restore.args(["cluster", "snapshot", "restore", "cluster.snap", "--replace", "--data-dir"]);
    assert!(restore.arg(a.dir()).output().unwrap().status.success());
    a.replace_daemon(harness.start(a.name, &["up", "--peer", &peer]));
    assert!(!w.exits_cleanly());
    assert!(w.log().contains("start it again"), "{}", w.log());

    let found = text(&harness.ask(&a, &["doctor", "--json"]).stdout);
    assert!(found.contains("recovering"), "{found}");
}
