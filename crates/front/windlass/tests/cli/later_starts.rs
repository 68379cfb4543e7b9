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
    assert!(
        status["run"]["started_at"].as_str()
            >= status["job"]["not_before"].as_str().map(|at| &at[..19]),
        "{status}"
    );
    assert!(done(line(&node, "why 1")).contains("does not start before 2099-01-01 00:00:00 UTC"));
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
