//! Quotas, and what owners have used.

use super::*;
use crate::jobs::{refused, write};
use crate::node::Home;

#[test]
fn a_quota_lets_tasks_wait_and_refuses_what_could_never_run() {
    let node = Home::new().up();
    let [ann, bob] = ["ann", "bob"].map(|name| Owner::new(&node, name));
    refused(ann.line("quota set ann --cpus 9"), "the role operator is required");
    refused(line(&node, "quota set ann"), "nothing is to be changed");
    done(line(&node, "quota set --default --cpus 1 --priority 60"));
    done(line(&node, "quota set ann --cpus 2 --tasks 3 --runs 1 --resource gpu=1"));
    refused(ann.line("run --cpus 3 -- true"), "the quota of `ann` allows 2 cpus");
    refused(ann.line("run --priority 61 -- true"), "a priority of at most 60");
    done(ann.line("run -d --array 1-3 -- sleep 600"));
    refused(ann.line("run -- true"), "1 queued or running run(s)");
    refused(ann.line("priority 61 1"), "a priority of at most 60");
    until_running(&node, "1", 2);
    assert!(
        reason(&node, "1", "quota")
            .starts_with("the quota of `ann` allows 2 cpus; its tasks use 2 cpus")
    );
    done(bob.line("run -- true"));
    done(line(&node, "quota set ann --bind-memory on"));
    let node = node.crash().up();
    check!(node, ["quota", "ls"], @r"
    exit code: 0
    --- stdout ---
    OWNER  CPUS  MEMORY  TASKS  RUNS  MAX TIME  PRIORITY  PREEMPT  COUNTED
    (default)  1  -  -  -  -  60  on
    ann  2 of 2  0 B (binding)  2 of 3  1 of 1  -  60  on  gpu 0 of 1
    ");
    done(line(&node, "quota set ann --cpus unlimited"));
    until_running(&node, "1", 3);
}

#[test]
fn a_name_that_resembles_another_owner_gets_a_warning() {
    let node = Home::new().up();
    for name in ["maria", "mario"] {
        done(Owner::new(&node, name).line("run -- true"));
    }
    for (command, setting) in [("quota", "--cpus 1"), ("share", "2")] {
        let set = |owner: &str| line(&node, &format!("{command} set {owner} {setting}"));
        until(|| {
            let (slip, exact) = (set("mraio").to_string(), set("mario").to_string());
            let is_right = slip.contains("did you mean `mario`?") && !exact.contains("warning");
            is_right.then_some(()).ok_or(slip + &exact)
        });
        let newcomer = set("bob");
        assert!(!newcomer.to_string().contains("warning"), "{newcomer}");
        assert!(done(newcomer).contains("mraio"), "the change is made all the same");
        let subject = set("user:bob");
        assert!(!subject.0.status.success() && subject.to_string().contains("is a subject"));
    }
}

#[test]
fn children_use_the_cpus_of_their_waiting_parent() {
    let node = Home::new().up();
    done(line(&node, "quota set --default --cpus 1"));
    let child = testkit::binary().display().to_string();
    write(
        &node,
        "job.yaml",
        &format!(
            "name: parent\ntasks: [{{name: a, children: true, script: {child} run -- echo child}}]\n"
        ),
    );
    assert_eq!(done(line(&node, "run --file job.yaml")), "child\n");
}

#[test]
fn a_child_that_needs_the_quota_of_its_parent_cannot_be_awaited_but_runs_after_it() {
    let node = Home::new().up();
    done(line(&node, "quota set --default --memory 30MiB"));
    let child = format!("{} run --memory 20MiB", testkit::binary().display());
    let parent = format!("run --children --memory 20MiB -- {child}");

    let waited = line(&node, &format!("{parent} -- true")).to_string();
    assert!(waited.contains("run 2 cannot start while this task waits for it"), "{waited}");
    done(line(&node, &format!("{parent} -d -- true")));
    done(line(&node, "wait 4"));
}

#[test]
fn a_tick_over_the_quota_is_refused() {
    let node = Home::new().up();
    // A run from just before the quota would wait for good, and with `skip` hide all later ticks.
    done(line(&node, "run --name often --every 1s --overlap allow --cpus 2 -- true"));
    done(line(&node, "quota set --default --cpus 1"));
    until(|| {
        let ledger = line(&node, "schedule history often --json").json();
        let tick = ledger["ticks"][0].to_string();
        (tick.contains("\"refused\"") && tick.contains("allows 1 cpu")).then_some(()).ok_or(tick)
    });
}

#[test]
fn usage_has_what_was_reserved_beside_what_was_used() {
    let node = Home::new().up();
    let task = "{name: a, resources: {cpus: 2, memory: 512MiB}, command: [sleep, '1']}";
    write(&node, "job.yaml", &format!("name: nap\nnamespace: lab\ntasks: [{task}]\n"));
    done(Owner::new(&node, "ann").line("run --file job.yaml"));
    let outcome = status(&node, "1")["elements"][0]["attempts"][0]["outcome"].clone();
    for (by, name) in [("owner", "ann"), ("namespace", "lab"), ("job", "lab/nap")] {
        let row = line(&node, &format!("usage --by {by} --json")).json()["rows"][0].clone();
        let seconds = |field: &str| row[field].as_f64().unwrap() * 3600.0;
        assert_eq!((&row["name"], &row["attempts"]), (&name.into(), &1.into()));
        assert!(seconds("cpu_hours_reserved") >= 2.0, "{row}");
        assert!(
            (seconds("cpu_hours_reserved") / seconds("memory_hours_reserved") - 4.0).abs() < 1e-6
        );
        let used_us = outcome["cpu_us"].as_f64().unwrap();
        assert!((seconds("cpu_hours_used") * 1e6 - used_us).abs() < 1.0, "{row} {outcome}");
    }
    assert_eq!(line(&node, "usage --until 1h --json").json()["rows"], serde_json::json!([]));
    refused(line(&node, "usage --since 1h --until 2h"), "must be before the end");
}
