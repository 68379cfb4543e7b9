//! Tasks that move between nodes by way of a checkpoint.

use serde_json::{Value, json};
use testkit::{PATIENCE, text, until};

use crate::harness::{Harness, Node};

/// Prints each number with its node, until the file `$0` exists.
const COUNTER: &str =
    "state=$WINDLASS_CHECKPOINT/n; n=$(cat $state 2>/dev/null); trap 'asked=1' USR1
until [ -e $0 ]; do
  n=$((n + 1)); echo $n $WINDLASS_NODE_NAME $WINDLASS_ATTEMPT.
  if [ $asked ]; then echo $n > $state; exit 85; fi
  sleep 0.05
done";

fn done(harness: &Harness, node: &Node, words: &[&str]) -> String {
    let ran = harness.ask(node, words);
    assert!(ran.status.success(), "{words:?}: {}", text(&ran.stderr));
    text(&ran.stdout)
}

fn start_counter(harness: &Harness, node: &Node, flags: &[&str]) {
    let stop = harness.path("stop").display().to_string();
    let command = ["--", "sh", "-c", COUNTER, &stop];
    done(harness, node, &[&["run", "-d", "--checkpoint", "USR1"], flags, &command].concat());
}

/// Waits until this attempt has printed something, and returns its first number and its node.
fn first_line(harness: &Harness, node: &Node, attempt: u32) -> (u64, String) {
    until("the attempt counts", || {
        let printed = harness.ask(node, &["logs", "--raw", &format!("1/main#{attempt}")]).stdout;
        let printed = text(&printed);
        let mut words = printed.lines().find(|line| line.ends_with('.'))?.split(' ');
        Some((words.next()?.parse().ok()?, words.next()?.to_owned()))
    })
}

fn until_ready(harness: &Harness, node: &Node, count: usize) {
    until("all nodes are ready", || {
        let nodes = harness.json(node, &["node", "ls"])?;
        let ready = nodes["nodes"].as_array()?.iter().filter(|node| node["state"] == "ready");
        (ready.count() == count).then_some(())
    });
}

#[test]
pub(crate) fn a_counter_is_moved_ten_times_and_prints_every_number_once() {
    let harness = Harness::with_lease(PATIENCE);
    let a = harness.start_first("a");
    let _worker = harness.join("w", &a, "worker");
    until_ready(&harness, &a, 2);
    start_counter(&harness, &a, &["--losses-max", "0"]);
    let mut on = first_line(&harness, &a, 1).1;
    for attempt in 2..=11 {
        let to = if on == "a" { "w" } else { "a" };
        let answer: Value = match attempt % 2 {
            0 => harness.json(&a, &["move", "1", "--to", to]).unwrap(),
            _ => a.rest("POST", "/v1/runs/1/move", Some(json!({ "select": "main", "to": to }))),
        };
        let mut expected = json!({ "run": 1, "moving": 1, "staying": 0 });
        if attempt % 2 == 1 {
            // Only the command line tells the node that its user is ann.
            expected["other_owners"] = json!([{ "run": 1, "owner": "ann" }]);
        }
        assert_eq!(answer, expected);
        on = first_line(&harness, &a, attempt).1;
        assert_eq!(on, to);
    }
    let other = if on == "a" { "w" } else { "a" };
    done(&harness, &a, &["run", "-d", "--on", other, "--cpus", "2", "--", "sleep", "600"]);
    until("it fills the other node", || {
        harness.json(&a, &["status", "2"]).filter(|run| run["run"]["state"] == "running")
    });
    let refused = text(&harness.ask(&a, &["move", "1", "--to", other]).stderr);
    assert!(refused.contains("has no room for it now"), "{refused}");
    std::fs::write(harness.path("stop"), "").unwrap();
    done(&harness, &a, &["wait", "1"]);
    let printed: String = (1..=11)
        .map(|attempt| done(&harness, &a, &["logs", "--raw", &format!("1/main#{attempt}")]))
        .collect();
    let numbers =
        printed.lines().map(|line| line.split(' ').next().unwrap().parse::<usize>().unwrap());
    assert!(numbers.eq(1..=printed.lines().count()), "{printed}");
    let status = done(&harness, &a, &["status", "1"]);
    assert_eq!(status.lines().filter(|line| line.starts_with("moved")).count(), 10, "{status}");
}

#[test]
pub(crate) fn a_checkpoint_outlives_the_leader_that_has_stored_it_and_run_its_task() {
    let harness = Harness::new();
    let [mut leader, b, c] = harness.three();
    until_ready(&harness, &b, 3);
    done(&harness, &b, &["node", "drain", c.name]);
    start_counter(&harness, &b, &["--on", leader.name, "--on", c.name]);
    first_line(&harness, &b, 1);
    // No other node may run it, so it starts again where it was.
    done(&harness, &b, &["move", "1"]);
    let (resumed_at, _) = first_line(&harness, &b, 2);
    assert!(resumed_at > 1);
    done(&harness, &b, &["node", "resume", c.name]);
    harness.leader(&b, 3);
    leader.end();
    assert_eq!(first_line(&harness, &b, 3), (resumed_at, c.name.to_owned()));
}
