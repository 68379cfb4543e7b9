//! A node on ECS, against a mock that runs its tasks. The tests of the crate `driver-ecs` have the lost requests.

use serde_json::{Value, json};
use testkit::ecs::{Ecs, FLAGS, Fault, KEYS};

use crate::jobs::{done, refused, set_secret};
use crate::node::{CommandOutput, Home, Node, until};

const ENDLESS: &str = "echo up; exec sleep 600";

fn line(node: &Node, words: &str) -> CommandOutput {
    node.windlass(&words.split_whitespace().collect::<Vec<_>>())
}

fn up(home: Home) -> Node {
    home.up_with(&["--lease", "1s"])
}

fn add(node: &Node, ecs: &Ecs, flags: &str) -> CommandOutput {
    let (usual, url) = (FLAGS.join(" "), &ecs.url);
    line(node, &format!("node add {usual} --name aws --slots 4 --aws-endpoint {url} {flags}"))
}

/// A cluster with the node `aws`.
fn cluster(flags: &str) -> (Ecs, Node) {
    let (ecs, node) = (Ecs::start(), up(Home::new()));
    set_secret(&node, "keys", KEYS);
    assert_eq!(done(add(&node, &ecs, &format!("--secret keys {flags}"))), "aws is ready\n");
    (ecs, node)
}

fn sh(node: &Node, flags: &str, script: &str) -> CommandOutput {
    let flags: Vec<_> = flags.split_whitespace().collect();
    node.windlass(&[&["run", "--on", "aws"], &flags[..], &["--", "sh", "-c", script]].concat())
}

fn element(node: &Node) -> Value {
    line(node, "status last --json").json()["elements"][0].clone()
}

fn until_attempt(node: &Node, number: usize, state: &str) {
    until(|| (element(node)["attempts"][number - 1]["state"] == state).then_some(()));
}

#[track_caller]
fn says(node: &Node, words: &str, text: &str) {
    let shown = line(node, words).to_string();
    let unwrapped = shown.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(unwrapped.contains(text), "{shown}");
}

#[test]
fn a_task_has_its_size_output_exit_code_timeout_and_cancel() {
    let (ecs, node) = cluster("--label site=cloud");
    let flags = "--image debian --env A=ä --cpus 2 --memory 5GiB --cwd /tmp";
    let ran = sh(&node, flags, "echo $A $WINDLASS_NODE_NAME $PWD; echo err >&2; exit 3");
    assert_eq!(
        (ran.0.status.code(), ran.stdout().as_str()),
        (Some(3), "ä aws /tmp\nerr\n"),
        "{ran}"
    );
    let task = ecs.tasks().remove(0);
    assert_eq!([&task["definition"]["cpu"], &task["definition"]["memory"]], ["2048", "5120"]);
    assert_eq!(element(&node)["attempts"][0]["outcome"]["remote_id"], task["taskArn"]);
    says(&node, "status last/main", task["taskArn"].as_str().unwrap());
    ecs.forget();
    let node = up(node.crash());
    assert_eq!(done(line(&node, "logs last")), "ä aws /tmp\nerr\n");
    assert_eq!(done(line(&node, "logs last --tail 1")), "err\n");

    let by_label = "run --raw --image debian --constraint site=cloud --array 1-6 -- echo a";
    assert_eq!(done(line(&node, by_label)), "a\n".repeat(6));
    assert_eq!(sh(&node, "--image debian --timeout 300ms", ENDLESS).0.status.code(), Some(124));
    done(sh(&node, "-d --image debian", ENDLESS));
    until(|| (line(&node, "logs last").stdout() == "up\n").then_some(()));
    done(line(&node, "cancel last"));
    assert_eq!((line(&node, "wait last").0.status.code(), ecs.running()), (Some(143), 0));
}

#[test]
fn no_start_a_failure_an_interruption_and_no_answer_are_four_things() {
    let (ecs, node) = cluster("--default-image debian");
    refused(sh(&node, "--image invalid", "true"), "CannotPullContainerError");
    assert_eq!(element(&node)["state"], "dead");

    done(sh(&node, "-d --memory-max 100MiB --retries 1 --retry-backoff 1ms", ENDLESS));
    until_attempt(&node, 1, "running");
    ecs.exhaust_memory();
    until_attempt(&node, 2, "running");
    ecs.interrupt("SpotInterruption");
    until_attempt(&node, 3, "running");
    ecs.fail_always("DescribeTasks", &[Some(Fault::Deny)]);
    until_attempt(&node, 3, "unknown");
    says(&node, "why last", "lack a permission for ecs:DescribeTasks");
    ecs.fail_always("DescribeTasks", &[]);
    ecs.exhaust_memory();
    assert_eq!(line(&node, "wait last").0.status.code(), Some(137));
    let attempts = element(&node)["attempts"].as_array().unwrap().clone();
    let states: Vec<_> = attempts.iter().map(|attempt| attempt["state"].clone()).collect();
    assert_eq!(states, ["failed", "lost", "failed"]);
    says(&node, "why last", "out of memory (limit 100 MiB)");

    done(sh(&node, "-d --on-lost fail", ENDLESS));
    until_attempt(&node, 1, "running");
    ecs.interrupt("SpotInterruption");
    node.until(&["status", "last", "--json"], |status| status["elements"][0]["state"] == "lost");
    says(&node, "why last", "interrupted: SpotInterruption");
}

#[test]
fn it_takes_only_what_asks_for_it_and_names_what_it_lacks() {
    let (ecs, node) = cluster("");
    refused(line(&node, "run --image debian -- true"), "`--on aws` asks for that node");
    for (flags, need) in [
        ("", "tasks without `--image`"),
        ("--image debian --secret keys", "secrets"),
        ("--image debian --run-as nobody", "`--run-as`"),
        ("--image debian --grace 3m", "a grace of more than 2 min"),
        ("--image debian --network host", "`--rootfs`, `--volume`, `--network`"),
    ] {
        refused(sh(&node, flags, "true"), &format!("do not support {need}"));
    }
    let job = "name: a\ntasks: [{command: [a], nodes: {names: [aws]}}]";
    std::fs::write(node.home().path().join("job.yaml"), job).unwrap();
    says(
        &node,
        "plan job.yaml",
        "do not support tasks without `--image`; see `windlass help cloud`",
    );
    done(line(&node, "node drain alpha"));
    done(line(&node, "run -d -- true"));
    says(&node, "why last", "node aws costs money, and takes only jobs that ask for it");
    done(line(&node, "run -d --on aws --on alpha -- true"));
    says(&node, "why last", "node aws does not support tasks without `--image`");
    assert_eq!(ecs.requests("RunTask"), 0);
}

#[test]
fn adding_it_checks_its_settings_and_keys_which_can_change_later() {
    let (ecs, node) = (Ecs::start(), up(Home::new()));
    refused(add(&node, &ecs, ""), "found no credentials for AWS");
    set_secret(&node, "keys", "sesame");
    refused(add(&node, &ecs, "--secret keys"), "ACCESS_KEY_ID:SECRET_ACCESS_KEY");
    set_secret(&node, "keys", KEYS);
    refused(add(&node, &ecs, "--secret keys --log-group other"), "aws logs create-log-group");
    ecs.fail_next("ListTasks", &[Fault::Deny]);
    refused(add(&node, &ecs, "--secret keys"), "lack a permission for ecs:ListTasks");
    refused(
        line(&node, "node add http://127.0.0.1:1 --name a --overflow"),
        "are for `ecs://CLUSTER`",
    );

    let settings = json!({
        "region": "us-east-1", "launch_type": "ec2", "default_image": "debian", "overflow": true,
        "endpoint": ecs.url,
    });
    let body = json!({ "url": "ecs://batch", "name": "aws", "secret": "keys", "ecs": settings });
    let added = crate::rest::client::Call::post(&node, "/v1/nodes", &body).answer();
    assert_eq!((added.status, &added.json()["ecs"]["log_group"]), (201, &json!("/windlass")));
    says(&node, "node status aws", "ec2 in us-east-1");
    ecs.rotate("new");
    set_secret(&node, "keys", "new:secret");
    done(line(&node, "node drain alpha"));
    assert_eq!(done(line(&node, "run -- printenv WINDLASS_NODE_NAME")), "aws\n");
}

#[test]
fn after_a_restore_nothing_starts_until_the_tasks_from_before_have_stopped() {
    let (ecs, node) = cluster("--default-image debian");
    done(sh(&node, "-d --array 1-2 --cpus 4", ENDLESS));
    until(|| (ecs.running() == 1).then_some(()));
    done(line(&node, "cluster snapshot save c.snap"));
    // The snapshot knows nothing of the second attempt, whose number is used again.
    done(line(&node, "cancel 1/main[1]"));
    until(|| (ecs.tasks().len() == 2).then_some(()));
    let home = node.crash();
    done(home.windlass(&[
        "cluster",
        "snapshot",
        "restore",
        "c.snap",
        "--data-dir",
        "data",
        "--replace",
    ]));
    ecs.fail_always("StopTask", &[Some(Fault::LoseRequest)]);
    let (stops, node) = (ecs.requests("StopTask"), up(home));
    done(line(&node, "run -d -- true"));
    // A second lies between two of them, so this is longer than the lease and its margin.
    until(|| (ecs.requests("StopTask") >= stops + 6).then_some(()));
    says(&node, "why last", "earlier tasks may still be running on node aws");
    assert_eq!((element(&node)["state"].as_str(), ecs.tasks().len()), (Some("queued"), 2));

    ecs.fail_always("StopTask", &[]);
    done(line(&node, "wait last"));
    until(|| (ecs.tasks().len() == 3).then_some(()));
    assert_eq!(ecs.running(), 1);
    done(line(&node, "cancel 1/main[1]"));
    until(|| (ecs.tasks().len() == 4).then_some(()));
}

#[test]
fn a_drain_and_a_forced_removal_leave_no_task_behind() {
    let (ecs, node) = cluster("--default-image debian");
    done(sh(&node, "-d", ENDLESS));
    until_attempt(&node, 1, "running");
    done(line(&node, "node drain aws --deadline 0s"));
    assert_eq!(ecs.running(), 0);
    done(line(&node, "node resume aws"));
    until_attempt(&node, 2, "running");
    ecs.fail_always("DescribeTasks", &[Some(Fault::LoseRequest)]);
    until_attempt(&node, 2, "unknown");
    done(line(&node, "node rm aws --force -y"));
    ecs.fail_always("DescribeTasks", &[]);
    until(|| (ecs.running() == 0).then_some(()));
}
