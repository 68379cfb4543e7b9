//! Alerts reach webhooks and jobs.

use super::hook::{Hook, Request};
use super::{FAR, apply, done, read, refused, run_tick, write};
use crate::node::{Home, unique_addr, until};

fn job_with(alerts: &str) -> String {
    format!("name: check\nschedule: {FAR}\non: {alerts}\ntasks: [{{command: [test, -e, fine]}}]")
}

#[test]
fn webhooks_are_signed_retried_and_in_order() {
    let (node, hook) = (Home::new().up(), Hook::new());
    write(&node, "key", "hidden");
    done(node.windlass(&["secret", "set", "key", "--file", "key"]));
    let target = format!("{{webhook: '{}', secret: key}}", hook.url);
    apply(&node, &job_with(&format!("{{failed: {target}, recovered: {target}}}")));
    run_tick(&node, "check");
    write(&node, "fine", "");
    done(run_tick(&node, "check"));

    let [first, again, recovered] = [503, 200, 200].map(|status| hook.answer(status));
    assert_eq!(
        (&first.body["type"], &first.body["data"]["run"]),
        (&"schedule.failed".into(), &1.into())
    );
    assert_eq!(
        (&again.body, &again.headers["webhook-id"]),
        (&first.body, &first.headers["webhook-id"])
    );
    assert!(first.headers["webhook-signature"].starts_with("v1,"));
    assert_eq!(recovered.body["type"], "schedule.recovered");
    assert_ne!(recovered.headers["webhook-id"], first.headers["webhook-id"]);
}

#[test]
fn a_refused_webhook_is_shown_beside_its_job_until_it_arrives() {
    let (node, hook) = (Home::new().up(), Hook::new());
    apply(&node, &job_with(&format!("{{failed: {{webhook: '{}'}}}}", hook.url)));
    run_tick(&node, "check");
    hook.answer(400);
    // The failure is committed before the next request, which waits for its answer.
    let again = hook.next();
    let said = "check: the alert `failed` has not reached its receiver, and is tried again: \
                the response was 400 Bad Request";
    for command in [&["schedule", "ls"][..], &["job", "ls"], &["job", "show", "check"]] {
        let shown = node.windlass(command).to_string();
        assert!(shown.contains(said), "{shown}");
    }
    assert!(
        node.windlass(&["why", "1"]).to_string().contains("is tried again: the response was 400")
    );
    let listed = || node.windlass(&["schedule", "ls", "--json"]).json()["schedules"][0].take();
    assert_eq!(listed()["undelivered"][0]["retried"], true);
    assert!(!listed().to_string().contains(&hook.url), "a URL may have a credential");
    assert!(done(node.windlass(&["events", "--kind", "webhook_failed"])).contains("400"));
    again.status.send(200).unwrap();
    until(|| listed()["undelivered"].is_null().then_some(()));
}

#[test]
fn a_secret_that_receivers_cannot_verify_gets_a_warning() {
    let node = Home::new().up();
    let warns = |command: &[&str]| node.windlass(command).to_string().contains("padded base64");
    let set = |value: &str| {
        write(&node, "key", value);
        warns(&["secret", "set", "key", "--file", "key"])
    };
    assert_eq!(["text", "more text", "whsec_a2V5cw"].map(set), [false, false, true]);
    write(&node, "job.yaml", &job_with("{failed: {webhook: 'http://127.0.0.1/', secret: key}}"));
    assert!(warns(&["plan", "job.yaml"]) && warns(&["apply", "job.yaml"]));
    assert_eq!(["text", "whsec_a2V5cw=="].map(set), [true, false]);
    assert!(!warns(&["apply", "job.yaml"]));
}

#[test]
fn a_webhook_survives_a_crash() {
    let address = unique_addr();
    let (node, hook) = (Home::new().up_at(address), Hook::new());
    apply(&node, &job_with(&format!("{{failed: {{webhook: '{}'}}}}", hook.url)));
    run_tick(&node, "check");
    let Request { headers, status, .. } = hook.next();
    let home = node.crash();
    drop(status);
    let _node = home.up_at(address);
    assert_eq!(hook.answer(200).headers["webhook-id"], headers["webhook-id"]);
}

#[test]
fn a_submitter_cannot_reach_the_machine_of_the_leader() {
    let (node, hook) = (Home::new().up(), Hook::new());
    let token =
        done(node.windlass(&["token", "create", "ci", "--role", "submitter", "--run-as=@node"]));
    write(&node, "job.yaml", &job_with(&format!("{{failed: {{webhook: '{}'}}}}", hook.url)));
    let applied = node.command(&["apply", "job.yaml"]).env("WINDLASS_TOKEN", token.trim()).output();
    assert!(applied.unwrap().status.success());
    run_tick(&node, "check");
    until(|| done(node.windlass(&["events"])).contains("alert_undelivered").then_some(()));
    assert!(hook.requests.try_recv().is_err());
}

#[test]
fn a_run_that_is_late_starts_another_job() {
    let node = Home::new().up();
    apply(&node, "name: page\ntasks: [{script: echo $ALERT_KIND $ALERT_JOB $ALERT_RUN >> paged}]");
    let schedule = "schedule: {every: 1s, deadline: 1s}\non: {late: {job: page}}";
    apply(&node, &format!("name: slow\n{schedule}\ntasks: [{{command: [sleep, '600']}}]"));
    until(|| read(&node, "paged").lines().any(|line| line == "late slow 1").then_some(()));
    refused(node.windlass(&["job", "rm", "page"]), "an alert of the job `slow` starts it");
    let metrics = crate::rest::client::Call::get(&node, "/metrics").answer().body;
    let metrics = String::from_utf8(metrics).unwrap();
    let late =
        metrics.lines().find_map(|line| line.strip_prefix("windlass_alerts_total{kind=\"late\"} "));
    assert!(late.is_some_and(|count| count != "0"), "{metrics}");
}

#[test]
fn a_message_says_how_much_has_failed_for_what_and_quotes_stdout() {
    let (node, hook) = (Home::new().up(), Hook::new());
    let task = "{each: [a, b, c], artifacts: [out], script: 'echo disk full; test $WINDLASS_ITEM = a && touch out'}";
    write(
        &node,
        "job.yaml",
        &format!(
            "params: {{region: eu}}\non: {{failed: {{slack: '{}'}}}}\ntasks: [{task}]",
            hook.url
        ),
    );
    node.windlass(&["run", "--file", "job.yaml"]);
    let message = hook.answer(200).body.to_string();
    assert!(
        ["2 of 3 elements failed", "region=eu", "disk full"]
            .iter()
            .all(|part| message.contains(part)),
        "{message}"
    );
    assert!(!message.contains("left no"), "{message}");
}

#[test]
fn a_schedule_can_fail_a_few_times_before_it_tells() {
    let (node, hook) = (Home::new().up(), Hook::new());
    let job = job_with(&format!("{{failed: '{0}', recovered: '{0}'}}", hook.url));
    apply(&node, &job.replace("00:00}", "00:00, alert_after_failures: 2}"));
    run_tick(&node, "check");
    write(&node, "fine", "");
    done(run_tick(&node, "check"));
    std::fs::remove_file(node.home().path().join("fine")).unwrap();
    (0..2).for_each(|_| drop(run_tick(&node, "check")));
    assert_eq!(
        hook.answer(200).body["text"],
        "check: run 4 failed: exit code 1; failures in a row: 2"
    );
}

#[test]
fn an_approval_is_told_when_its_turn_has_come() {
    let (node, hook) = (Home::new().up(), Hook::new());
    let tasks =
        "[{name: build, script: 'true'}, {name: ship, needs: [build], approval: 'Ship it?'}]";
    apply(
        &node,
        &format!(
            "name: release\nschedule: {FAR}\non: {{approval: '{}'}}\ntasks: {tasks}",
            hook.url
        ),
    );
    done(node.windlass(&["run", "-d", "release"]));
    let body = hook.answer(200).body;
    assert_eq!(
        [&body["type"], &body["text"]],
        ["run.approval", "release: 1/ship waits for an approval: Ship it?"]
    );
    done(node.windlass(&["approve", "1/ship"]));
}

#[test]
fn apply_warns_of_a_schedule_that_one_node_can_stop_silently() {
    let node = Home::new().up();
    let warns = |top: &str, task: &str| {
        let tasks = format!("[{{script: 'true', nodes: {{names: [alpha]}}{task}}}]");
        write(
            &node,
            "job.yaml",
            &format!("name: tied\nschedule: '0 6 1 1 *'\ntasks: {tasks}\n{top}"),
        );
        node.windlass(&["apply", "job.yaml"]).to_string().contains("delays later ticks")
    };
    assert!(warns("", ""));
    assert!(
        !warns("", ", pending_timeout: 1h") && !warns("on: {missed: 'http://127.0.0.1:1/'}", "")
    );
}

#[test]
fn run_warns_of_a_schedule_that_one_node_can_stop_silently() {
    let node = Home::new().up();
    let warns = |more: &[&str]| {
        let run = ["run", "--cron", "0 6 1 1 *", "--name", "tied", "--on", "alpha"];
        let output = node.windlass(&[&run, more, &["--", "true"]].concat());
        let shown = output.to_string();
        done(output);
        shown.contains("only a default receiver is notified; add `--pending-timeout")
    };
    assert!(warns(&[]) && !warns(&["--pending-timeout", "1h"]));
}
