//! Approvals that name who may give them.

use testkit::until;

use super::*;

const RELEASE: &str = "
tasks:
  - {name: gate, approval: {question: Ship it?, by: [ann, bob], exclude_owner: true}}
  - {name: build, needs: [gate], script: 'echo build >> done'}
  - {name: deploy, needs: [build], script: 'echo deploy >> done; test -e works'}
  - {name: check, needs: [deploy], script: 'echo check >> done'}
";

/// A node on which `ann` has started this job.
fn with_run(job: &str) -> Node {
    let node = Home::new().up();
    for (name, role) in [("ann", "submitter"), ("bob", "submitter --details own"), ("eve", "admin")]
    {
        token(&node, name, &format!("--role {role} --run-as @node"));
    }
    write(&node, "job.yaml", job);
    done(with(&node, "ann", "run -d --file job.yaml", ""));
    node
}

/// Waits until these tasks of a run wait for an approval, and no others.
fn until_asked(node: &Node, run: &str, tasks: &[&str]) {
    node.until(&["status", run, "--json"], |status| {
        status["run"]["awaiting_approval"] == serde_json::json!(tasks)
    });
}

#[test]
fn only_those_who_are_named_approve_and_a_rerun_asks_again() {
    let node = with_run(RELEASE);
    until_asked(&node, "1", &["gate"]);
    assert!(admin(&node, "why 1", "").contains("an approval by `ann` or `bob`"));
    for other in ["ann", "eve", "data/token"] {
        refused(
            with(&node, other, "approve 1", ""),
            "needs an approval by `ann` or `bob`, and not by whoever owns",
        );
    }
    assert!(done(with(&node, "bob", "why 1 --json", "")).contains("Ship it?"));
    token(&node, "dan", "--role submitter --run-as @node --details own");
    assert!(!done(with(&node, "dan", "why 1 --json", "")).contains("Ship it?"));
    let bob = crate::jobs::read(&node, "bob");
    let asked = &crate::dashboard::call(node.api(), &bob, "/v1/overview", None).1["approvals"][0];
    assert_eq!((&asked["question"], &asked["may_approve"]), (&"Ship it?".into(), &true.into()));
    done(with(&node, "bob", "approve 1", ""));
    assert!(!node.windlass(&["wait", "1"]).0.status.success());

    write(&node, "works", "");
    done(with(&node, "ann", "rerun 1 --failed", ""));
    until_asked(&node, "2", &["deploy"]);
    refused(with(&node, "ann", "approve 2", ""), "needs an approval by");
    done(with(&node, "bob", "approve 2", ""));
    admin(&node, "wait 2", "");
    assert_eq!(crate::jobs::read(&node, "done"), "build\ndeploy\ndeploy\ncheck\n");
}

#[test]
fn a_rerun_behind_two_approvals_asks_for_both() {
    let node = with_run(
        "tasks: [{name: a, approval: {by: [bob]}}, {name: b, approval: {by: [eve]}}, {name: c, needs: [a, b], script: 'false'}]",
    );
    until_asked(&node, "1", &["a", "b"]);
    done(with(&node, "bob", "approve 1/a", ""));
    done(with(&node, "eve", "approve 1/b", ""));
    assert!(!node.windlass(&["wait", "1"]).0.status.success());
    done(with(&node, "ann", "rerun 1 --failed", ""));
    until_asked(&node, "2", &["a", "b"]);
}

#[test]
fn an_approver_turns_down_her_task_and_cancels_nothing_else() {
    let node = with_run(RELEASE);
    until_asked(&node, "1", &["gate"]);
    for line in ["cancel 1", "cancel 1/build"] {
        refused(with(&node, "bob", line, ""), "another user's run");
    }
    done(with(&node, "bob", "cancel 1/gate", ""));
    until("it has ended", || !admin(&node, "ps", "").contains("approv"));
}

#[test]
fn a_name_that_can_mean_nobody_is_refused() {
    let node = Home::new().up();
    for (approval, text) in [
        ("{by: ['grup:ops']}", "neither an owner"),
        ("{bye: [ann]}", "did you mean `by`"),
        ("{by: ann}", "must be a list"),
    ] {
        write(&node, "job.yaml", &format!("tasks: [{{name: gate, approval: {approval}}}]"));
        refused(node.windlass(&words("run -d --file job.yaml", "")), text);
    }
}
