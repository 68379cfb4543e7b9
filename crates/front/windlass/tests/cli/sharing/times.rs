//! The longest time that a quota allows, and timeouts that change.

use crate::jobs::{done, refused};
use crate::node::{CommandOutput, Home};

#[test]
fn a_quota_gives_its_time_to_tasks_without_a_timeout_and_refuses_a_longer_one() {
    let node = Home::new().up();
    done(node.windlass(&["quota", "set", "--default", "--max-time", "1s"]));
    assert_eq!(node.windlass(&["run", "--", "sleep", "600"]).0.status.code(), Some(124));
    refused(node.windlass(&["run", "--timeout", "2s", "--", "true"]), "a timeout of at most 1");
    done(node.windlass(&["run", "--every", "1h", "--name", "tick", "--", "sleep", "600"]));
    node.windlass(&["schedule", "run", "tick"]);
    node.until(&["status", "tick", "--json"], |status| status["run"]["state"] == "timed_out");
    let applied =
        node.windlass(&["run", "--every=1h", "--name=long", "--timeout=2s", "--", "true"]);
    assert!(applied.to_string().contains("every run of `long` will be refused"), "{applied}");
    done(node.windlass(&["quota", "set", "ann", "--max-time", "unlimited"]));
    done(node.windlass(&["run", "--timeout", "2h", "--", "true"]));
}

#[test]
fn a_rerun_gets_the_current_time_of_the_quota_unless_it_names_a_timeout() {
    let node = Home::new().up();
    let hours_of_rerun = |max_time: &str, flags: &[&str]| {
        done(node.windlass(&["quota", "set", "--default", "--max-time", max_time]));
        done(node.windlass(&[&["rerun", "last"], flags].concat()));
        done(node.windlass(&["wait", "last"]));
        let status = done(node.windlass(&["status", "last", "--json"]));
        let status: serde_json::Value = serde_json::from_str(&status).unwrap();
        status["job"]["tasks"][0]["timeout_ms"].as_u64().unwrap() / 3_600_000
    };
    done(node.windlass(&["quota", "set", "--default", "--max-time", "1h"]));
    done(node.windlass(&["run", "--", "true"]));
    assert_eq!(hours_of_rerun("48h", &[]), 48);
    assert_eq!(hours_of_rerun("24h", &[]), 24);
    assert_eq!(hours_of_rerun("24h", &["--timeout", "2h"]), 2);
    assert_eq!(hours_of_rerun("48h", &[]), 2);
    refused(node.windlass(&["rerun", "last", "--timeout", "49h"]), "a timeout of at most");
}

#[test]
fn owners_shorten_a_timeout_and_operators_raise_it_also_while_it_runs() {
    let node = Home::new().up();
    let token =
        done(node.windlass(&["token", "create", "bob", "--role=submitter", "--run-as=@node"]));
    let as_bob = |words: &[&str]| {
        CommandOutput(node.command(words).env("WINDLASS_TOKEN", token.trim()).output().unwrap())
    };
    let is_in =
        |state: &'static str| move |status: &serde_json::Value| status["run"]["state"] == state;
    done(as_bob(&["run", "-d", "--timeout", "1h", "--", "sleep", "600"]));
    node.until(&["status", "1", "--json"], is_in("running"));
    refused(as_bob(&["timeout", "2h", "1"]), "only an operator");
    refused(as_bob(&["timeout", "none", "1"]), "only an operator");
    done(as_bob(&["timeout", "1ms", "1"]));
    assert_eq!(node.windlass(&["wait", "1"]).0.status.code(), Some(124));

    done(as_bob(&["run", "-d", "--timeout", "15s", "--", "sleep", "16"]));
    node.until(&["status", "2", "--json"], is_in("running"));
    done(node.windlass(&["timeout", "1h", "2"]));
    done(node.windlass(&["wait", "2"]));
}

#[test]
fn a_long_grace_period_is_no_way_around_a_time_and_sigkill_ends_it() {
    let node = Home::new().up();
    let start = |flags: &[&str]| {
        node.windlass(
            &[
                &["run", "-d", "--grace=1h"],
                flags,
                &[
                    "--",
                    "sh",
                    "-c",
                    "trap 'touch $WINDLASS_RUN' TERM; touch up; while :; do sleep 0.05; done",
                ],
            ]
            .concat(),
        )
    };
    let until_there = |name: &str| {
        crate::node::until(|| std::fs::remove_file(node.home().path().join(name)).ok())
    };
    done(start(&[]));
    until_there("up");
    done(node.windlass(&["cancel", "1"]));
    done(start(&["--timeout=6s"]));
    ["1", "2"].into_iter().for_each(until_there);
    crate::node::until(|| node.windlass(&["timeout", "6s", "2"]).to_string().contains("too late"));
    for (run, code) in [("1", 137), ("2", 124)] {
        done(node.windlass(&["signal", run, "KILL"]));
        assert_eq!(node.windlass(&["wait", run]).0.status.code(), Some(code));
    }
    done(node.windlass(&["quota", "set", "--default", "--max-time=1h"]));
    refused(start(&[]), "a grace period of at most 6m");
}
