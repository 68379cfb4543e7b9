//! Webhooks and watches on a single node, and tasks that wait for their command.

use serde_json::{Value, json};

use super::hook::Hook;
use super::{apply, done, line, read, refused, set_secret, write};
use crate::node::{Home, Node, unique_addr, until};
use crate::rest::client::{Answer, Call};

const DEPLOY: &str = "name: deploy
params: {commit: {}, who: nobody}
webhook:
  secret: hook
  params: {commit: '${body.after}', who: '${body.pusher.name}'}
  if: '${body.ref} == refs/heads/main'
tasks: [{script: 'echo $PARAM_COMMIT $PARAM_WHO'}]";

const LOAD: &str = "name: load
params: {file: {}}
watch: {task: list, param: file, every: 1s, alert_after_failures: 2}
tasks:
  - {name: list, script: 'echo look >> looks; cat keys'}
  - {name: work, script: 'echo \"$PARAM_FILE\" >> loaded'}";

/// Sends a delivery as a script does, without a token of Windlass.
fn deliver(node: &Node, id: &str, secret: &str, body: &Value) -> Answer {
    let call = Call::post(node, "/hooks/deploy", body).header("authorization", "");
    call.header("x-gitlab-token", secret).header("idempotency-key", id).answer()
}

fn push(after: &str) -> Value {
    json!({ "ref": "refs/heads/main", "after": after })
}

fn with_webhook() -> Node {
    let node = Home::new().up_at(unique_addr());
    set_secret(&node, "hook", "open sesame");
    apply(&node, DEPLOY);
    node
}

fn outcomes(node: &Node, job: &str) -> Vec<String> {
    let history = node.windlass(&["trigger", "history", job, "--json"]).json();
    history["events"]
        .as_array()
        .unwrap()
        .iter()
        .rev()
        .map(|one| one["outcome"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn a_delivery_has_one_run_whatever_the_version_and_across_a_crash() {
    let node = with_webhook();
    assert_eq!(deliver(&node, "1", "open sesame", &push("$(exit) abc")).with(201)["run"], 1);
    done(line(&node, "wait 1"));
    assert_eq!(done(line(&node, "logs 1")), "$(exit) abc nobody\n");
    apply(&node, &DEPLOY.replace("echo", "printf"));
    let address = node.api().parse().unwrap();
    let node = node.crash().up_at(address);
    assert_eq!(deliver(&node, "1", "open sesame", &push("abc")).with(200)["run"], 1);
    deliver(&node, "2", "open sesame", &json!({ "ref": "refs/heads/other" })).with(200);
    deliver(&node, "3", "open sesame", &json!({ "ref": "refs/heads/main" })).with(422);
    deliver(&node, "4", "guessed", &push("abc")).with(401);
    let ping = Call::post(&node, "/hooks/deploy", &push("abc")).header("x-github-event", "ping");
    ping.header("x-gitlab-token", "open sesame").answer().with(200);
    assert_eq!(
        outcomes(&node, "deploy"),
        ["ran", "repeated", "ignored", "refused", "unsigned", "ignored"]
    );
    assert_eq!(line(&node, "ps --all --json").json()["runs"][0]["run"], 1);
}

#[test]
fn the_former_url_reaches_a_renamed_job_while_its_file_says_so() {
    let node = with_webhook();
    let apply_as = |head: &str| {
        write(&node, "ship.yaml", &DEPLOY.replace("name: deploy", head));
        line(&node, "apply ship.yaml").to_string()
    };
    let said = apply_as("name: ship\nrenamed_from: deploy");
    assert!(said.contains("moves to `/hooks/ship`"), "{said}");
    deliver(&node, "1", "open sesame", &push("a")).with(201);
    deliver(&node, "2", "guessed", &push("b")).with(401);
    assert_eq!(outcomes(&node, "ship"), ["ran", "unsigned"]);

    let said = apply_as("name: ship");
    assert!(said.contains("`/hooks/deploy` no longer reaches it"), "{said}");
    deliver(&node, "3", "open sesame", &push("c")).with(401);
}

#[test]
fn a_wrong_secret_is_noted_once_and_found_until_a_signed_delivery() {
    let node = with_webhook();
    let is_named = || line(&node, "doctor --json").stdout().contains("had a wrong secret");
    for id in ["1", "2"] {
        deliver(&node, id, "former", &push("a")).with(401);
    }
    assert!(is_named());
    deliver(&node, "1", "open sesame", &push("a")).with(201);
    deliver(&node, "3", "former", &push("a")).with(401);
    assert!(!is_named());
    assert_eq!(outcomes(&node, "deploy"), ["unsigned", "ran"]);
}

#[test]
fn a_missing_field_is_named_and_gives_a_date_no_default() {
    let node = with_webhook();
    apply(&node, &DEPLOY.replace("commit: {}", "commit: {type: date, default: yesterday}"));
    for body in
        [json!({ "ref": "refs/heads/main" }), json!({ "ref": "refs/heads/main", "after": null })]
    {
        deliver(&node, "1", "open sesame", &body).with(422);
    }
    deliver(&node, "1", "open sesame", &push("2026-03-02")).with(201);
    let ignored = deliver(&node, "2", "open sesame", &json!({})).with(200);
    assert_eq!(ignored["detail"], "the condition is false; the body has no `ref`");
}

#[test]
fn each_call_without_an_id_has_a_run() {
    let node = with_webhook();
    for run in [1, 2] {
        let call = Call::post(&node, "/hooks/deploy", &push("a")).header("authorization", "");
        assert_eq!(call.header("x-gitlab-token", "open sesame").answer().with(201)["run"], run);
    }
}

#[test]
fn a_webhook_that_is_paused_or_over_its_quota_asks_for_the_delivery_again() {
    let node = with_webhook();
    done(line(&node, "trigger pause deploy"));
    deliver(&node, "1", "open sesame", &push("a")).with(503);
    assert!(done(line(&node, "trigger ls")).contains("paused by"));
    done(line(&node, "trigger resume deploy"));
    apply(&node, &DEPLOY.replace("echo", "sleep 600;"));
    done(line(&node, "quota set --default --runs 1"));
    deliver(&node, "1", "open sesame", &push("a")).with(201);
    deliver(&node, "2", "open sesame", &push("b")).with(503);
    done(line(&node, "cancel 1"));
    line(&node, "wait 1");
    assert_eq!(deliver(&node, "2", "open sesame", &push("b")).with(201)["run"], 2);
}

/// GitLab disables a webhook after four answers of 4xx or 5xx in a row.
#[test]
fn gitlab_gets_no_error_for_a_delivery_that_starts_nothing_and_the_status_counts_it() {
    let node = with_webhook();
    apply(&node, &DEPLOY.replace("echo", "sleep 600;"));
    let send = |id: &str, secret: &str, body: &Value| {
        let call = Call::post(&node, "/hooks/deploy", body).header("authorization", "");
        let call = call.header("x-gitlab-event", "Push Hook").header("x-gitlab-token", secret);
        call.header("idempotency-key", id).answer()
    };
    let starts_nothing = |id: &str, body: &Value, outcome: &str, why: &str| {
        let answer = send(id, "open sesame", body).with(200);
        assert_eq!((&answer["outcome"], &answer["run"]), (&json!(outcome), &Value::Null));
        assert!(answer["detail"].to_string().contains(why), "{answer}");
    };
    let missed =
        || line(&node, "trigger ls --json").json()["triggers"][0]["missed_deliveries"].take();

    let is_named = || line(&node, "doctor --json").stdout().contains("webhook_refusing");

    done(line(&node, "trigger pause deploy"));
    starts_nothing("1", &push("a"), "unavailable", "paused");
    starts_nothing("2", &json!({ "ref": "refs/heads/main" }), "refused", "commit");
    starts_nothing("3", &json!({ "ref": "refs/heads/other" }), "ignored", "condition");
    send("4", "guessed", &push("a")).with(401);
    assert!(!is_named(), "a pause is intended");
    for command in ["trigger resume deploy", "trigger ls", "trigger history deploy"] {
        let shown = done(line(&node, command));
        assert!(shown.contains("2 deliveries have started no run"), "{shown}");
    }
    let found = line(&node, "doctor").stdout().split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(found.contains("deploy has refused its latest 2 deliveries: params.commit"), "{found}");

    done(line(&node, "quota set --default --runs 1"));
    assert_eq!(send("1", "open sesame", &push("a")).with(201)["run"], 1, "it is sent again");
    assert_eq!((missed(), is_named()), (json!(0), false));
    starts_nothing("5", &push("b"), "unavailable", "quota");
    assert_eq!(missed(), 1);
    assert!(is_named());
    apply(&node, DEPLOY);
    assert!(!is_named(), "a new version may be the repair");
}

#[test]
fn an_ordered_delivery_waits_for_the_earlier_one_but_its_rerun_does_not() {
    let node = with_webhook();
    let ordered = DEPLOY.replace("secret: hook", "secret: hook\n  in_order: true");
    apply(&node, &ordered.replace("{script:", "{approval: true, script:"));
    deliver(&node, "1", "open sesame", &push("a")).with(201);
    apply(&node, &ordered);
    deliver(&node, "2", "open sesame", &push("b")).with(201);
    deliver(&node, "3", "open sesame", &push("c")).with(201);

    done(line(&node, "cancel 2"));
    done(line(&node, "rerun 2"));
    done(line(&node, "wait 4"));
    assert!(done(line(&node, "why 3")).contains("it is the turn of run 1"));
    done(line(&node, "cancel 1"));
    done(line(&node, "wait 3"));
}

#[test]
fn the_example_of_github_starts_a_run() {
    let node = Home::new().up();
    set_secret(&node, "hook", "It's a Secret to Everybody");
    apply(
        &node,
        "name: hi\nparams: {text: {}}\nwebhook: {secret: hook, params: {text: '${body}'}}\ntasks: [{script: 'echo $PARAM_TEXT'}]",
    );
    let signature = "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17";
    let send = |job: &str, body: &str| {
        let call = Call::new(&node, "POST", format!("/hooks/{job}")).header("authorization", "");
        call.header("x-hub-signature-256", signature).body(body).answer()
    };
    assert_eq!(
        send("hi", "Hello, World?").with(401)["detail"],
        send("none", "").with(401)["detail"]
    );
    send("hi", "Hello, World!").with(201);
    assert_eq!(done(line(&node, "logs -f 1")), "Hello, World!\n");
}

/// Waits until a whole look has begun and ended after now, and the runs of its keys too.
fn look(node: &Node) {
    let before = read(node, "looks").len();
    until(|| read(node, "looks").len() >= before + 2 * "look\n".len());
    node.until(&["ps", "--name", "load", "--json"], |listed| listed["runs"] == json!([]));
}

fn loaded(node: &Node) -> Vec<String> {
    let mut keys = Vec::from_iter(read(node, "loaded").lines().map(str::to_owned));
    keys.sort();
    keys
}

fn in_home(node: &Node, job: &str) -> String {
    format!("{job}\ndefaults: {{cwd: '{}'}}", node.home().path().display())
}

#[test]
fn today_is_the_day_in_the_zone_of_the_schedule_whatever_starts_the_run() {
    let node = Home::new().up();
    set_secret(&node, "hook", "open sesame");
    // A zone in which it is another day than in UTC, and not near midnight.
    let is_morning = system::now_ms() / 3_600_000 % 24 < 11;
    let zone = if is_morning { "Etc/GMT+12" } else { "Etc/GMT-14" };
    let job = format!(
        "name: deploy
schedule: {{cron: '0 0 29 2 *', zone: {zone}}}
params: {{day: {{type: date, default: today}}, key: none}}
webhook: {{secret: hook}}
watch: {{task: list, param: key, every: 1h}}
tasks: [{{name: list, script: echo one}}, {{name: work, script: 'echo $PARAM_DAY >> loaded'}}]"
    );
    apply(&node, &in_home(&node, &job));
    deliver(&node, "1", "open sesame", &json!({})).with(201);
    done(line(&node, "run deploy"));
    until(|| loaded(&node).len() == 3);
    let days = loaded(&node);
    assert_eq!(days[0], days[2]);
}

#[test]
fn each_key_has_one_run_until_it_is_gone_and_forgotten() {
    let node = Home::new().up();
    write(&node, "keys", "a b\nc\n \nc\n");
    apply(&node, &in_home(&node, LOAD));
    look(&node);
    assert_eq!(loaded(&node), ["a b", "c"]);
    done(line(&node, "trigger pause load"));
    write(&node, "keys", "c\nd\n");
    done(line(&node, "trigger resume load"));
    look(&node);
    assert_eq!(loaded(&node), ["a b", "c", "d"]);
    done(line(&node, "trigger forget load"));
    look(&node);
    write(&node, "keys", "a b\nc\nd\n");
    look(&node);
    assert_eq!(loaded(&node), ["a b", "a b", "c", "d"]);
    done(line(&node, "trigger pause load"));
    node.until(&["ps", "--all", "--json"], |listed| listed["runs"].as_array().unwrap().len() == 4);
}

#[test]
fn a_look_that_fails_starts_nothing_and_raises_an_alert_in_the_end() {
    let (node, hook) = (Home::new().up(), Hook::new());
    write(&node, "keys", "a\n");
    let job =
        LOAD.replace("cat keys", "cat keys more") + &format!("\non: {{failed: '{}'}}", hook.url);
    apply(&node, &in_home(&node, &job));
    let text = hook.answer(200).body["text"].to_string();
    assert!(
        text.contains("failed 2 times in a row") && text.contains("more: No such file"),
        "{text}"
    );
    assert!(done(line(&node, "trigger ls")).contains("failed looks in a row"));
    assert_eq!(loaded(&node), [""; 0]);
    let is_named = || line(&node, "doctor --json").stdout().contains("watch_failing");
    assert!(is_named());

    write(&node, "more", "b\n");
    look(&node);
    assert_eq!(loaded(&node), ["a", "b"]);
    until(|| !is_named());
}

#[test]
fn keys_that_do_not_suit_the_parameter_block_no_others() {
    let node = Home::new().up();
    let unsuitable = Vec::from_iter((0..600).map(|number| format!("old-{number}")));
    write(&node, "keys", &(unsuitable.join("\n") + "\n7\n"));
    apply(&node, &in_home(&node, &LOAD.replace("file: {}", "file: {type: integer}")));
    until(|| loaded(&node) == ["7"]);
    node.until(&["trigger", "history", "load", "--json"], |trigger| {
        trigger["watch"]["error"].to_string().contains("`old-0` is not a whole number")
    });
}

#[test]
fn the_keys_of_the_first_look_can_be_skipped() {
    let node = Home::new().up();
    write(&node, "keys", "old\n");
    apply(&node, &in_home(&node, &LOAD.replace("every: 1s", "every: 1s, skip_existing: true")));
    look(&node);
    write(&node, "keys", "old\nnew\n");
    look(&node);
    assert_eq!(loaded(&node), ["new"]);
}

#[test]
fn a_task_that_waits_holds_no_room_and_is_explained_by_its_last_look() {
    let node = Home::new().up_as("alpha", "1", &[]);
    refused(line(&node, "run --poll 1s -- true"), "needs a total timeout");
    done(line(&node, "run -d --cpus 1 --poll 300ms --total-timeout 10m -- ls ready"));
    until(|| done(line(&node, "why 1")).contains("its last look printed: ls: cannot access"));
    done(line(&node, "run --cpus 1 -- touch ready"));
    done(line(&node, "wait 1"));
    assert_eq!(
        line(&node, "run --poll 100ms --total-timeout 1s -- false").0.status.code(),
        Some(124)
    );
}

#[test]
fn numbers_arrive_as_they_were_sent_and_a_text_is_not_compared_with_one() {
    let node = with_webhook();
    apply(&node, &DEPLOY.replace("${body.ref} == refs/heads/main", "${body.size.0} > 0"));
    let send = |body: &str| {
        Call::new(&node, "POST", "/hooks/deploy")
            .header("x-gitlab-token", "open sesame")
            .body(body)
            .answer()
    };
    send(r#"{"size": ["n/a"], "after": 1}"#).with(422);
    send(r#"{"size": [1], "after": 12345678901234567890123.10, "pusher": {"name": null}, "cut": "\ud83d"}"#).with(201);
    assert_eq!(done(line(&node, "logs -f 1")), "12345678901234567890123.10 nobody\n");
}

#[test]
fn a_look_keeps_to_the_quota_and_one_that_waits_gives_way_to_a_new_version() {
    let node = Home::new().up();
    done(line(&node, "quota set --default --max-time 1m"));
    done(line(&node, "run -d --lock busy -- sleep 600"));
    write(&node, "keys", "a\n");
    apply(&node, &in_home(&node, &LOAD.replace("{name: list,", "{name: list, locks: [busy],")));
    node.until(&["ps", "--json"], |listed| listed["runs"][0]["run"] == 2);
    apply(&node, &in_home(&node, LOAD));
    look(&node);
    assert_eq!(loaded(&node), ["a"]);
}
