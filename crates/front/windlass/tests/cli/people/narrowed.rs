//! Tokens that are narrowed to some jobs, or to the details of their own.

use super::*;

const RESTART: &str = "
name: restart
params: {service: {default: app}}
tasks:
  - {name: main, script: 'echo \"$service $KEY\" # private', env: {service: '${params.service}'}, secrets: [KEY=key]}
";

fn with_restart() -> Node {
    let node = Home::new().up();
    crate::jobs::set_secret(&node, "key", "sesame");
    apply_with(&node, "data/token", &RESTART.replace("echo", "echo old"));
    apply_with(&node, "data/token", RESTART);
    apply_with(&node, "data/token", &nightly("other"));
    token(&node, "support", "--role submitter --job restart");
    node
}

#[test]
fn a_token_for_a_job_starts_it_with_its_secrets_and_does_nothing_else() {
    let node = with_restart();
    let support = |line| with(&node, "support", line, "");
    assert_eq!(crate::jobs::masked(support("run restart --param service=db")), "db ***\n");
    let others = admin(&node, "run -d restart", "");
    assert_eq!(done(support("logs last")), "db ***\n");
    assert_eq!(support("ps --all --json").json()["runs"].as_array().unwrap().len(), 1);
    for line in ["status last --json", "job show restart", "job ls", "ps --all"] {
        let shown = done(support(line));
        assert!(
            shown.contains("restart") && !shown.contains("private") && !shown.contains("other"),
            "{shown}"
        );
    }
    refused(support("run restart@1"), "only the current version");
    refused(support("run restart --param user=root"), "user");
    refused(support("run restart --hold"), "nothing but parameters");
    let (cancel, logs) = (format!("cancel {others}"), format!("logs {others}"));
    for line in [
        "run other",
        "run -- id",
        "rerun last",
        "apply job.yaml",
        "job show restart@1",
        "node ls",
        &cancel,
        &logs,
    ] {
        refused(with(&node, "support", line, ""), "may only start `restart`");
    }
}

#[test]
fn its_run_can_be_canceled_but_not_changed_by_its_owner() {
    let node = Home::new().up();
    apply_with(&node, "data/token", "{name: deploy, tasks: [{approval: true, script: 'true'}]}");
    token(&node, "support", "--role submitter --job deploy");
    token(&node, "wider", "--role submitter --run-as @node --owner support --allow-exec");
    done(with(&node, "support", "run -d deploy", ""));
    refused(with(&node, "support", "approve last", ""), "may only start");
    for line in ["approve 1", "hold 1", "exec 1 -- id"] {
        refused(with(&node, "wider", line, ""), "can only follow and cancel");
    }
    done(with(&node, "support", "cancel last", ""));
    refused(with(&node, "wider", "rerun 1", ""), "can only follow and cancel");
}

#[test]
fn a_job_whose_author_has_lost_its_rights_is_not_started_for_others() {
    let node = Home::new().up();
    token(&node, "ci", "--role submitter --run-as @node");
    apply_with(&node, "ci", &nightly("backup"));
    token(&node, "support", "--role submitter --job backup");
    admin(&node, "token revoke ci", "");
    refused(with(&node, "support", "run backup", ""), "no longer has permission");
}

#[test]
fn the_right_to_start_a_job_does_not_pass_to_the_next_owner_of_its_name() {
    let node = Home::new().up();
    token(&node, "ci", "--role submitter --run-as @node");
    token(&node, "bob", "--role submitter --run-as @node");
    let apply_as = |who: &str, name: &str| {
        write(&node, "job.yaml", &nightly(name));
        with(&node, who, "apply job.yaml", "")
    };
    done(apply_as("ci", "report"));
    token(&node, "support", "--role submitter --job report");

    done(with(&node, "ci", "job rm report", ""));
    refused(apply_as("bob", "report"), "is reserved by a token or a rule");
    refused(with(&node, "bob", "apply job.yaml --owner ci", ""), "is reserved");
    refused(apply_as("data/token", "report"), "`windlass apply --owner ci`");
    done(apply_as("ci", "report"));
    done(with(&node, "support", "run -d report", ""));

    done(apply_as("ci", "load"));
    admin(&node, "access allow user:root --role submitter --job load --job ahead", "");
    apply_with(&node, "ci", &nightly("ingest, renamed_from: load"));
    refused(apply_as("bob", "load"), "is reserved");
    admin(&node, "apply job.yaml --owner ci", "");

    refused(apply_as("bob", "ahead"), "is reserved");
    assert!(with(&node, "data/token", "plan job.yaml", "").stdout().contains("ahead"));
    admin(&node, "access rm user:root", "");
    done(apply_as("bob", "ahead"));
}

#[test]
fn last_is_ones_own_and_tasks_inherit_the_narrowing() {
    let node = Home::new().up();
    token(&node, "bob", "--role submitter --run-as @node");
    refused(with(&node, "bob", "logs last", ""), "`bob` has no run yet");
    done(with(&node, "bob", "run --name train", "echo mine"));
    let other = admin(&node, "run -d --name train", "echo private");
    for id in ["last", "train"] {
        assert_eq!(done(with(&node, "bob", &format!("logs {id}"), "")), "mine\n");
    }
    let read = format!("windlass logs {other}");
    refused(with(&node, "bob", "run --children", &read), "only the details of its own");
    let printed = |run: String| {
        said(node.windlass(&["logs", "--follow", run.split_whitespace().next().unwrap()]))
    };
    assert!(printed(admin(&node, "rerun 3", "")).contains("only the details of its own"));
    apply_with(
        &node,
        "bob",
        &format!(
            "{{name: peek, schedule: '@yearly', tasks: [{{script: {read}, children: true}}]}}"
        ),
    );
    assert!(printed(admin(&node, "schedule run peek", "")).contains("only the details of its own"));

    apply_with(&node, "data/token", &nightly("theirs"));
    refused(with(&node, "bob", "run theirs", ""), "--job theirs");
}

#[test]
fn a_narrowing_that_does_not_fit_is_refused() {
    let node = Home::new().up();
    for (flags, why) in [
        ("--role operator --details own", "for viewers and submitters"),
        ("--role viewer --job a", "needs the role submitter"),
        ("--role submitter --job a --allow-exec", "allow_exec"),
        ("--role submitter --job a --run-as nobody", "their own users"),
        ("--role submitter --job a", "there is no job `a`"),
        ("--role viewer --expires 0", "must be above 0"),
    ] {
        refused(node.windlass(&words(&format!("token create t {flags}"), "")), why);
    }
}

#[test]
fn all_variables_are_passed_on_sealed() {
    let node = Home::new().up();
    let run = |flags: &str| {
        let mut run = node.command(&words(flags, "echo $KEY $SIZE ${WINDLASS_ENVIRONMENT-none}"));
        CommandOutput(run.env("KEY", "made-up").env("SIZE", "1").output().unwrap())
    };
    for flag in ["--env-all", "--secret-env-all"] {
        assert_eq!(done(run(&format!("run {flag} --env SIZE=2"))), "made-up 2 none\n");
        assert!(!admin(&node, "status last --json", "").contains("made-up"));
    }
}

#[test]
fn lists_show_owners_if_there_are_several_and_me_selects_ones_own() {
    let node = Home::new().up();
    for (name, run) in [("ann", "1"), ("bob", "2")] {
        token(&node, name, "--role submitter --run-as @node");
        done(with(&node, name, "run -d --cpus 0.1", "sleep 600"));
        let has_started =
            || admin(&node, "tasks --state running", "").contains(&format!("{run}/main"));
        testkit::until("its start is committed", has_started);
    }
    for list in ["ps", "tasks", "tasks --state running", "node status"] {
        let all = done(with(&node, "ann", list, ""));
        assert!(["OWNER", " ann ", " bob "].iter().all(|text| all.contains(text)), "{all}");
        let own = done(with(&node, "ann", &format!("{list} --me"), ""));
        assert!(
            !own.contains("OWNER") && own.lines().last().unwrap().trim().starts_with('1'),
            "{own}"
        );
    }
}
