//! Schedules do not stop unnoticed when a token is replaced.

use testkit::until;

use super::*;

#[test]
fn a_rotation_keeps_the_schedules_and_ends_the_old_text_in_time() {
    let node = Home::new().up();
    token(&node, "ci", "--role submitter --run-as @node");
    apply_with(&node, "ci", &nightly("backup"));
    let works = |file| with(&node, file, "ps", "").0.status.success();

    write(&node, "second", &admin(&node, "token rotate ci", ""));
    assert!(works("ci") && works("second"));
    let node = node.crash().up();
    let works = |file| with(&node, file, "ps", "").0.status.success();
    assert!(works("ci") && works("second"));

    let mut stream = node.command(&["--token-file=second", "events", "--follow"]).spawn().unwrap();
    write(&node, "third", &admin(&node, "token rotate ci --overlap 2s", ""));
    assert!(!works("ci"), "only one old text works");
    until("the old text and its stream end", || {
        !works("second") && stream.try_wait().unwrap().is_some()
    });
    assert_eq!(pause_of(&node, "backup"), None);
    done(with(&node, "third", "schedule run backup", ""));
    assert!(admin(&node, "audit", "").contains("rotate-token"));
}

#[test]
fn apply_and_revoke_name_what_hangs_on_a_token() {
    let node = Home::new().up();
    for name in ["old", "new"] {
        token(&node, name, "--role submitter --run-as @node --owner ops");
    }
    assert!(!apply_with(&node, "old", &nightly("backup")).contains("warning"));
    assert!(!apply_with(&node, "old", &nightly("backup")).contains("warning"));
    let unchanged = apply_with(&node, "new", &nightly("backup"));
    assert!(
        unchanged.contains("unchanged, version 1") && unchanged.contains("token `old`"),
        "{unchanged}"
    );

    assert!(
        said(node.windlass(&words("token revoke old --dry-run", "")))
            .contains("would pause the schedules of backup")
    );
    assert_eq!(pause_of(&node, "backup"), None);
    assert!(
        said(node.windlass(&words("token revoke old", "")))
            .contains("has paused the schedules of backup")
    );
    assert!(pause_of(&node, "backup").is_some());
}

#[test]
fn apply_and_revoke_name_the_jobs_that_alerts_start() {
    let node = Home::new().up();
    for name in ["old", "new"] {
        token(&node, name, "--role submitter --run-as @node --owner ops");
    }
    let tasks = "tasks: [{script: echo, cwd: /}]";
    let publish = format!("{{name: publish, {tasks}}}");
    apply_with(&node, "old", &publish);
    apply_with(
        &node,
        "new",
        &format!("{{name: load, on: {{succeeded: {{job: publish}}}}, {tasks}}}"),
    );

    let unchanged = apply_with(&node, "new", &publish);
    assert!(unchanged.contains("alerts can no longer start it when that token"), "{unchanged}");
    let revoked = said(node.windlass(&words("token revoke old", "")));
    assert!(revoked.contains("alerts can no longer start publish"), "{revoked}");
}

#[test]
fn a_token_that_expires_soon_under_a_schedule_needs_a_person() {
    let node = Home::new().up();
    token(&node, "ci", "--role submitter --run-as @node --expires 3d");
    apply_with(&node, "ci", &nightly("backup"));
    assert!(admin(&node, "schedule ls", "").contains("when the token `ci` expires"));
    assert!(said(node.windlass(&["token", "ls"])).contains("the schedules of backup pause"));
    let overview = || crate::rest::client::Call::get(&node, "/v1/overview").answer().with(200);
    assert_eq!(overview()["expiring"][0]["expiring_token"], "ci");
    admin(&node, "token rotate ci --expires 90d", "");
    assert_eq!(overview()["expiring"], serde_json::json!([]));
}

#[test]
fn an_admin_cannot_get_at_other_users_by_a_rotation() {
    let node = Home::new().up();
    token(&node, "limited", "--role admin --run-as nobody");
    token(&node, "mighty", "--role submitter --run-as root");
    token(&node, "local", "--role submitter --run-as @node");
    for line in [
        "token rotate mighty",
        "token rotate local",
        "token create new --role admin --run-as @node",
    ] {
        refused(with(&node, "limited", line, ""), "no more than the users");
    }
}

#[test]
fn a_rotation_says_if_it_ends_an_earlier_overlap() {
    let node = Home::new().up();
    token(&node, "ci", "--role viewer");
    let warns = || {
        said(node.windlass(&["token", "rotate", "ci"]))
            .contains("only two values of a token are valid")
    };
    assert_eq!([warns(), warns()], [false, true]);
}
