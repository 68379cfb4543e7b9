//! Who may change and start jobs, and whose rights a schedule has.

use super::{FAR, apply, done, line, refused, run_tick, set_secret, write};
use crate::node::{CommandOutput, Home, Node};

/// Creates a token, and returns a function that runs commands with it.
pub(super) fn caller<'a>(node: &'a Node, create: &str) -> impl Fn(&str) -> CommandOutput + use<'a> {
    let create: Vec<&str> = ["token", "create"].into_iter().chain(create.split(' ')).collect();
    let token = done(node.windlass(&create));
    move |line| {
        let mut command = node.command(&line.split(' ').collect::<Vec<_>>());
        CommandOutput(command.env("WINDLASS_TOKEN", token.trim()).output().unwrap())
    }
}

fn job(more: &str) -> String {
    format!("name: j\nschedule: {FAR}\ntasks: [{{command: [id, -un], cwd: /}}]\n{more}")
}

#[test]
fn a_submitter_changes_only_its_own_jobs_and_secrets() {
    let node = Home::new().up();
    let [own, other] = ["own", "other"]
        .map(|name| caller(&node, &format!("{name} --role submitter --run-as @node")));
    let viewer = caller(&node, "viewer --role viewer");
    let operator = caller(&node, "operator --role operator --run-as @node");
    write(&node, "job.yaml", &job(""));
    done(own("apply job.yaml"));
    done(own("secret set key --file job.yaml"));
    write(&node, "job.yaml", &job("labels: {changed: yes}"));

    let changes = [
        "apply job.yaml",
        "schedule pause j",
        "schedule resume j",
        "schedule run j",
        "schedule backfill j --cancel",
        "run --secret KEY=key -- true",
        "secret set key --file job.yaml",
        "secret rm key",
        "job rm j",
    ];
    for read in ["job show j", "schedule ls", "schedule history j", "lock ls"] {
        done(viewer(read));
    }
    for change in changes {
        refused(viewer(change), "is required to");
        refused(other(change), "another user");
        done(own(change));
    }
    refused(own("lock set db 2"), "the role operator is required");
    done(own("apply job.yaml"));
    done(operator("job rm j"));
}

#[test]
fn only_those_who_may_change_a_job_see_its_webhooks() {
    let node = Home::new().up();
    let [own, other] = ["own", "other"].map(|name| {
        caller(&node, &format!("{name} --role submitter --run-as @node --details all"))
    });
    write(&node, "job.yaml", &job("on: {failed: {webhook: 'http://127.0.0.1/credential'}}"));
    done(own("apply job.yaml"));
    assert!(done(own("job show j")).contains("credential"));
    assert!(done(other("job show j")).contains("webhook: hidden"));
}

#[test]
fn starting_a_job_needs_the_right_to_its_user() {
    testkit::needs::root();
    let node = Home::new().up();
    let plain = caller(&node, "plain --role operator --run-as @node");
    let listed = caller(&node, "listed --role submitter --run-as nobody --details all");
    write(&node, "job.yaml", &job("run_as: nobody"));
    refused(plain("apply job.yaml"), "`nobody`");
    apply(&node, &job("run_as: nobody"));
    refused(plain("run j"), "`nobody`");
    assert_eq!(done(listed("run j")), "nobody\n");
    assert_eq!(node.windlass(&["status", "j", "--json"]).json()["job"]["owner"], "listed");
}

#[test]
fn a_schedule_has_the_rights_of_its_author_while_the_token_is_valid() {
    testkit::needs::root();
    let node = Home::new().up();
    let author = caller(&node, "author --role submitter --run-as nobody");
    write(&node, "job.yaml", &job(""));
    done(author("apply job.yaml"));
    done(run_tick(&node, "j"));
    assert_eq!(done(node.windlass(&["logs", "j"])), "nobody\n");

    done(node.windlass(&["token", "revoke", "author"]));
    let listed = done(node.windlass(&["schedule", "ls"]));
    assert!(listed.contains("j is paused (token-revoked)"), "{listed}");
    refused(node.windlass(&["schedule", "resume", "j"]), "apply");
    refused(node.windlass(&["schedule", "run", "j"]), "no longer valid");
    done(line(&node, "apply job.yaml --owner author"));
    assert!(!done(node.windlass(&["schedule", "ls"])).contains("paused"));
    assert_eq!(done(node.windlass(&["run", "j"])), "nobody\n", "it keeps its user");
}

#[test]
fn what_an_admin_adds_to_a_job_is_out_of_its_owners_reach() {
    testkit::needs::root();
    let node = Home::new().up();
    let bob = caller(&node, "bob --role submitter --run-as nobody");
    set_secret(&node, "admins", "hidden");
    let page = |user: &str, secrets: &str| {
        let task = format!("{{command: ['true'], cwd: /, secrets: [{secrets}]}}");
        format!("name: page\nschedule: {FAR}\nrun_as: {user}\ntasks: [{task}]")
    };
    let failing = "on: {failed: {job: page}}\ntasks: [{command: ['false'], cwd: /}]";
    write(&node, "page.yaml", &page("nobody", ""));
    write(&node, "j.yaml", &format!("name: j\nschedule: {FAR}\n{failing}"));
    done(bob("apply page.yaml j.yaml"));

    for (changed, why) in [(page("root", ""), "`root`"), (page("nobody", "A=admins"), "`admins`")] {
        write(&node, "page.yaml", &changed);
        done(line(&node, "apply page.yaml --owner bob"));
        done(run_tick(&node, "page"));
        done(bob("schedule pause page"));
        let ways = ["run page", "rerun page", "schedule run page", "schedule resume page"];
        for way in ways.into_iter().chain(["schedule backfill page --from 1h", "apply j.yaml"]) {
            refused(bob(way), why);
        }
        let run = done(bob("schedule run j"));
        node.windlass(&["wait", run.trim()]);
        assert_eq!(bob("status last --json").json()["job"]["name"], "j");
        let events = done(node.windlass(&["events", "--kind", "alert_undelivered", "--json"]));
        assert!(events.contains(why), "{events}");
    }
}

#[test]
fn waiting_for_a_job_gives_neither_owner_rights_over_the_other() {
    let node = Home::new().up();
    let [ann, bob] = ["ann", "bob"]
        .map(|name| caller(&node, &format!("{name} --role submitter --run-as @node")));
    for (owner, name, awaited) in [(&ann, "load", ""), (&bob, "report", "load")] {
        let schedule = format!("{{cron: '@daily', until: 2026-02-01, wait_for: [{awaited}]}}");
        write(
            &node,
            "job.yaml",
            &format!("name: {name}\nschedule: {schedule}\ntasks: [{{script: 'true'}}]"),
        );
        done(owner("apply job.yaml"));
    }

    refused(ann("schedule backfill load --from 2026-01-01 --downstream"), "job `report`");
    assert!(!done(ann("schedule ticks load")).contains("2026"), "nothing is queued");
    refused(bob("schedule mark load 2026-01-01 --reason done"), "another user's job");
    done(ann("schedule mark load 2026-01-01 --reason done"));
    done(ann("job rm load"));
}

#[test]
fn an_operator_sets_the_secret_of_another_owner_only_by_naming_them() {
    let node = Home::new().up();
    let bob = caller(&node, "bob --role submitter --run-as @node");
    let operator = caller(&node, "operator --role operator --run-as @node");
    write(&node, "value", "sesame");
    let set = "secret set key --file value";
    done(bob(set));

    refused(operator(set), "`key-operator`; to change theirs, add `--owner bob`");
    refused(line(&node, set), "`key-ann`; to change theirs, add `--owner bob`");
    refused(operator(&format!("{set} --owner cy")), "belongs to `bob`");
    done(operator(&format!("{set} --owner bob")));
    assert_eq!(line(&node, "secret ls --json").json()["secrets"][0]["owner"], "bob");
}

#[test]
fn an_operator_replaces_the_job_of_another_owner_only_by_its_owner_or_source() {
    let node = Home::new().up();
    let [bob, cy] =
        ["bob", "cy"].map(|name| caller(&node, &format!("{name} --role submitter --run-as @node")));
    let operator = caller(&node, "operator --role operator --run-as @node");
    write(&node, "job.yaml", &job(""));
    done(bob("apply job.yaml --source repo"));
    write(&node, "job.yaml", &job("labels: {changed: yes}"));

    for change in [
        "apply job.yaml",
        "plan job.yaml",
        "apply job.yaml --owner cy",
        "apply job.yaml --source other",
        "run --cron @yearly --name j -- true",
    ] {
        refused(operator(change), "`name: j-operator` in its file; to replace theirs");
        refused(operator(change), "`--prefix` for a crontab");
        refused(line(&node, change), "`windlass apply --owner bob`");
    }
    refused(cy("apply job.yaml --owner bob --source repo"), "another user");

    assert!(operator("plan job.yaml --owner bob").stdout().contains("would be version 2"));
    assert!(done(operator("apply job.yaml --owner bob")).contains("version 2"));
    write(&node, "job.yaml", &job(""));
    assert!(done(operator("apply job.yaml --source repo")).contains("version 3"));
    assert_eq!(line(&node, "job ls --json").json()["jobs"][0]["owner"], "bob");
}
