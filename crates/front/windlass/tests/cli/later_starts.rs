//! Runs that start held or not before a time, and their titles.

use crate::jobs::{apply, done, line, refused, write};
use crate::node::Home;

#[test]
fn a_run_waits_for_its_time_through_a_crash() {
    let node = Home::new().up();
    done(line(&node, "run -d --not-before 2099-01-01T01:00+01:00 -- true"));
    done(line(&node, "run -d --not-before 2s -- true"));
    let node = node.crash().up();
    done(line(&node, "wait 2"));
    let status = line(&node, "status 2 --json").json();
    let time_ms = |field: &str| {
        model::instant::parse_ms(&status["run"][field].as_str().unwrap()[..19]).unwrap()
    };
    assert!(time_ms("started_at") >= time_ms("submitted_at") + 1_000, "{status}");
    assert!(done(line(&node, "why 1")).contains("does not start before 2099-01-01 00:00:00 UTC"));
    done(line(&node, "cancel 1"));
    done(line(&node, "rerun 1"));
    done(line(&node, "wait 3"));
    done(line(&node, "run -d --not-before 9999d -- true"));
}

#[test]
fn relative_start_reaches_the_cluster_as_a_delay() {
    let node = Home::new().up();
    apply(&node, "name: nightly\ntasks: [{command: ['true']}]");
    for (run, work) in [("1", "-- true"), ("2", "nightly")] {
        let submit = format!("run -d --not-before 2h --idempotency-key key-{run} {work}");
        done(line(&node, &submit));
        assert_eq!(line(&node, &submit).stdout().trim(), run, "a repetition is the same request");

        let status = line(&node, &format!("status {run} --json")).json();
        assert_eq!(status["job"]["start_delay_ms"], 7_200_000, "{status}");
        let [submitted_ms, not_before_ms] =
            [&status["run"]["submitted_at"], &status["job"]["not_before"]]
                .map(|time| model::instant::parse_ms(&time.as_str().unwrap()[..19]).unwrap());
        assert_eq!(not_before_ms, submitted_ms + 7_200_000, "{status}");
    }

    done(line(&node, "cancel 1"));
    done(line(&node, "rerun 1"));
    done(line(&node, "wait 3"));
}

#[test]
fn a_run_that_is_submitted_held_starts_only_after_its_release() {
    let node = Home::new().up();
    apply(&node, "name: nightly\ntasks: [{command: ['true']}]");
    write(
        &node,
        "held.yaml",
        "name: held\ntitle: 'All of it (again)'\nhold: true\ntasks: [{command: ['true']}]",
    );
    for words in ["--hold -- true", "--hold nightly", "--file held.yaml"] {
        done(line(&node, &format!("run -d {words}")));
    }
    done(line(&node, "run --title a/b -- true"));
    let runs = line(&node, "ps --json").json();
    assert_eq!(
        runs["runs"].as_array().unwrap().iter().filter(|run| run["held"].is_object()).count(),
        3,
        "{runs}"
    );
    assert!(done(line(&node, "ps --all")).contains("All of it"));
    assert!(done(line(&node, "status 4")).contains("(a/b)"));
    done(line(&node, "release 1 2 3"));
    done(line(&node, "wait 1 2 3"));
    refused(line(&node, "apply held.yaml"), "is for one run");
}
