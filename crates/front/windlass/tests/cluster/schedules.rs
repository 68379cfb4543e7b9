//! Schedules under the changes of a leader and of the clocks.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use serde_json::Value;
use testkit::{PATIENCE, text, until};

use crate::harness::{Harness, Node};

/// For how many ticks a leader leads before it is killed.
const LEADING: usize = 3;

fn unix_seconds(time: &str) -> i64 {
    (model::instant::parse_ms(time).unwrap() / 1_000) as i64
}

fn ledger(harness: &Harness, node: &Node, job: &str) -> Option<Vec<Value>> {
    let ledger = harness.json(node, &["schedule", "history", job, "-n", "1000"])?;
    ledger["ticks"].as_array().cloned()
}

/// The times of the ticks that have run, in order.
fn ran(ledger: &[Value]) -> Vec<String> {
    let ran = ledger.iter().filter(|tick| tick["outcome"] == "ran");
    let mut times: Vec<String> = ran.map(|tick| tick["at"].as_str().unwrap().to_owned()).collect();
    times.sort();
    times
}

#[test]
pub(crate) fn no_tick_is_lost_or_doubled_while_leaders_are_killed() {
    kill_leaders(Duration::from_secs(15));
}

#[test]
fn for_two_minutes_no_tick_is_lost_or_doubled() {
    kill_leaders(Duration::from_secs(120));
}

fn kill_leaders(killing: Duration) {
    // A task that is lost with its lease would rightly run again.
    let harness = Harness::with_lease(PATIENCE);
    let mut nodes = harness.three();
    let notes = harness.path("notes");
    let register =
        ["run", "--cron", "* * * * * *", "--seconds", "--overlap", "allow", "--name", "t"];
    let task = ["--", "sh", "-c", "echo $WINDLASS_TICK >> $0", notes.to_str().unwrap()];
    harness.json(&nodes[0], &[&register[..], &task].concat()).unwrap();

    let begun = Instant::now();
    while begun.elapsed() < killing {
        let count = || std::fs::read_to_string(&notes).unwrap_or_default().lines().count();
        let before = count();
        until("more ticks have run", || (count() >= before + LEADING).then_some(()));
        let leader = harness.leader(&nodes[0], 3);
        nodes.sort_by_key(|node| node.name != leader);
        nodes[0].kill();
        until("another one leads", || (harness.leader(&nodes[1], 3) != leader).then_some(()));
        nodes[0].restart(&harness);
        until("all follow the leader", || {
            let status = harness.json(&nodes[0], &["cluster", "status"])?;
            let is_well =
                |member: &Value| member["state"] == "leads" || member["state"] == "follows";
            status["members"].as_array()?.iter().all(is_well).then_some(())
        });
    }
    harness.json(&nodes[0], &["job", "rm", "t"]).unwrap();
    until("all runs have ended", || {
        harness.json(&nodes[0], &["ps"])?["runs"].as_array()?.is_empty().then_some(())
    });

    let noted = std::fs::read_to_string(notes).unwrap();
    let mut noted: Vec<&str> = noted.lines().collect();
    noted.sort_unstable();
    assert!(noted.len() as u64 >= killing.as_secs() - 1, "{noted:?}");
    assert!(
        noted.windows(2).all(|pair| unix_seconds(pair[0]) + 1 == unix_seconds(pair[1])),
        "{noted:?}"
    );
    for node in &nodes {
        let ledger = until("it shows the ledger", || ledger(&harness, node, "t"));
        assert_eq!(ran(&ledger), noted, "at {}", node.name);
        assert_eq!(ledger.len(), noted.len());
        // An election may fit between two ticks, but not all of two minutes.
        let has_failed_over = ledger.iter().any(|tick| tick["trigger"] == "failover");
        assert!(has_failed_over || killing.as_secs() < 120);
    }
}

/// Lives through a day in Berlin: a node is up just before it, at the change of the clocks, and in its last hour.
/// Returns the ticks of an hourly and of a nightly schedule that have run.
fn live_through(times: [&str; 3]) -> [Vec<String>; 2] {
    let harness = Harness::new();
    let start_at = |time: &str, early_seconds: i64| {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() as i64;
        harness
            .start_first_with_clock("a", &format!("{:+}", unix_seconds(time) - early_seconds - now))
    };
    let stop = |mut node: Node| {
        assert!(harness.ask(&node, &["down"]).status.success());
        node.exits_cleanly();
    };
    let wait_for_tick = |node: &Node, time: &str| {
        until(&format!("the tick of {time} has run and ended"), || {
            let has_run = ran(&ledger(&harness, node, "hourly")?).iter().any(|tick| tick == time);
            (has_run && harness.json(node, &["ps"])?["runs"].as_array()?.is_empty()).then_some(())
        });
    };
    let [first, change, last] = times;

    let node = start_at(first, 1_800);
    for (name, cron) in [("hourly", "0 * * * *"), ("nightly", "30 2 * * *")] {
        let schedule = ["run", "--cron", cron, "--zone", "Europe/Berlin", "--catch-up", "all"];
        let job = ["--overlap", "queue_all", "--name", name, "--", "true"];
        let registered = harness.ask(&node, &[&schedule[..], &job].concat());
        assert!(registered.status.success(), "{}", text(&registered.stderr));
    }
    stop(node);
    let node = start_at(change, 3);
    wait_for_tick(&node, change);
    stop(node);
    let node = start_at(last, -1_800);
    wait_for_tick(&node, last);
    let ticks = ["hourly", "nightly"].map(|job| ran(&ledger(&harness, &node, job).unwrap()));
    stop(node);
    ticks
}

#[test]
fn a_day_of_23_hours_has_23_hourly_ticks_and_one_nightly() {
    let [hourly, nightly] =
        live_through(["2037-03-28T23:00:00Z", "2037-03-29T01:00:00Z", "2037-03-29T21:00:00Z"]);
    assert_eq!((hourly.len(), nightly), (23, vec!["2037-03-29T01:00:00Z".to_owned()]));
}

#[test]
fn a_day_of_25_hours_has_25_hourly_ticks_and_one_nightly() {
    let [hourly, nightly] =
        live_through(["2037-10-24T22:00:00Z", "2037-10-25T01:00:00Z", "2037-10-25T22:00:00Z"]);
    assert_eq!((hourly.len(), nightly), (25, vec!["2037-10-25T00:30:00Z".to_owned()]));
}
