//! The data of `ac4cc3a4`, at record level 12.

use std::time::SystemTime;

use testkit::etcd::Etcd;

use super::*;
use crate::jobs::hook::Hook;
use crate::jobs::{line, read, write};
use crate::node::until;
use crate::rest::client::Call;

/// The keys of `expected.json` that are not the words of a command.
const NOT_COMMANDS: [&str; 5] = ["ps", "status", "logs", "sweep", "weights"];

/// How many days some of the data is valid. Later, the tests no longer ask for it.
const DELIVERY_DAYS: u64 = 6;
const OLD_TOKEN_DAYS: u64 = 89;
const LEDGER_DAYS: u64 = 360;
const POLL_DAYS: u64 = 990;

#[test]
fn a_data_directory_of_ac4cc3a4_can_be_opened() {
    let (home, expected) = unpack("ac4cc3a4-directory.tar.gz");
    goes_on(home, expected, &[]);
}

#[test]
fn a_journal_of_ac4cc3a4_in_etcd_can_be_opened() {
    let (home, expected) = unpack("ac4cc3a4-etcd.tar.gz");
    let mut etcd = Etcd::start(1);
    etcd.restore(&home.path().join("etcd.db"));
    goes_on(home, expected, &["--journal", &etcd.address("sample")]);
}

/// Compares what a node tells, and then uses what it has stored. The sample of level 13 has all of this too.
pub(super) fn goes_on(home: Home, mut expected: Value, more: &[&str]) -> Node {
    let forward = format!("file://{}", home.path().join("forwarded").display());
    let health = format!("test ! -e {}", home.path().join("sick").display());
    let flags = ["--files-keep", "36500d", "--forward", &forward];
    let checks = ["--health-command", &health, "--health-interval", "3s"];
    let node = home.up_as("sample", "2", &[&FOR_EVER[..], &flags, &checks, more].concat());

    let secrets = line(&node, "secret ls --json").json();
    for secret in secrets["secrets"].as_array().unwrap() {
        assert_eq!(secret["masked"], true, "the migrations run before the node is ready");
    }

    let mut now = told(&node, &expected);
    for told in [&mut expected, &mut now] {
        leave_out_expired(told, age_days(&node));
        // The program of the pool is not installed here.
        told["pool ls"]["pools"][0].as_object_mut().unwrap().remove("problem");
    }
    believe_timeout(&mut expected);
    check(&expected, &now);
    done(line(&node, "cluster snapshot check snapshot"));

    // The end of a problem is reported only after a lease, which passes meanwhile.
    let hook = Hook::new();
    write(&node, "url", &hook.url);
    done(line(&node, "secret set alert-url --file url --owner root"));
    std::fs::remove_file(node.home().path().join("sick")).unwrap();

    tokens_keep_their_limits(&node);
    triggers_go_on(&node);
    waiting_work_goes_on(&node);
    until_recovery_is_reported(&hook);
    node
}

/// What the node tells now, in the format of `expected.json`.
fn told(node: &Node, expected: &Value) -> Value {
    let ask = |words: &str| line(node, &format!("{words} --json")).json();
    let mut told = json!({ "ps": ask("ps --all -n 1000") });
    let keys = expected.as_object().unwrap().keys();
    for words in keys.filter(|key| !NOT_COMMANDS.contains(&key.as_str())) {
        told[words] = ask(words);
    }
    for run in expected["status"].as_object().unwrap().keys() {
        told["status"][run] = ask(&format!("status --all {run}"));
        told["logs"][run] = json!(sorted(&node.windlass(&["logs", run]).stdout()));
    }
    told["sweep"] = done(line(node, "results sweep --csv")).into();
    for owner in ask("share ls")["owners"].as_array().unwrap() {
        told["weights"][owner["owner"].as_str().unwrap()] = owner["weight"].clone();
    }
    told
}

fn age_days(node: &Node) -> u64 {
    let made_s: u64 = read(node, "made").trim().parse().unwrap();
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs().saturating_sub(made_s) / 86_400
}

fn leave_out_expired(told: &mut Value, age_days: u64) {
    if age_days > OLD_TOKEN_DAYS {
        for token in told["token ls"]["tokens"].as_array_mut().unwrap() {
            token.as_object_mut().unwrap().remove("old_text_until");
        }
    }
    if age_days > LEDGER_DAYS {
        told["schedule history daily"] = Value::Null;
    }
    if age_days > POLL_DAYS {
        let runs = told["ps"]["runs"].as_array_mut().unwrap();
        let polling = runs.remove(runs.iter().position(|run| run["name"] == "polling").unwrap());
        let run = polling["run"].to_string();
        told["status"][&run] = Value::Null;
        told["logs"][&run] = Value::Null;
    }
}

/// One waiting array declares a timeout. The old version has guessed its run time, from tasks without one.
fn believe_timeout(expected: &mut Value) {
    let runs = expected["status"].as_object_mut().unwrap().values_mut();
    let tasks = runs.filter_map(|run| run.get_mut("expected")?.as_object_mut()).flatten();
    for (_, array) in tasks.filter(|(id, _)| id.ends_with("/main[1-2]")) {
        array["end_basis"] = "timeout".into();
        array["end_text"] = "at most 5m 0s after its start, by its timeout".into();
        array["run_ms"] = 300_000.into();
    }
}

/// Runs a command with one of the tokens in the archive.
fn with_token(node: &Node, token: &str, words: &str) -> CommandOutput {
    let mut command = node.command(&Vec::from_iter(words.split(' ')));
    command.env("WINDLASS_TOKEN", read(node, &format!("token-{token}")).trim());
    CommandOutput(command.output().unwrap())
}

fn tokens_keep_their_limits(node: &Node) {
    let may = |token, words| with_token(node, token, words).0.status.success();
    assert!(may("ann", "ps") && may("ci", "ps"));
    assert!(may("ann-old", "ps") || age_days(node) > OLD_TOKEN_DAYS);
    assert!(!may("ci-old", "ps") && !may("gone", "ps"));

    assert_eq!(done(with_token(node, "support", "run next")), "next\n");
    assert!(!may("support", "run -d --cwd / -- true"), "it is for one job");
    assert!(!with_token(node, "ann", "logs gang").stdout().contains("rank"), "it is not hers");
    assert!(may("ann", "run --cwd / --on sample --timeout 1h -- true"));
    assert!(!may("ann", "run -d --cwd / --on sample --timeout 3h -- true"), "her quota has 2 h");
}

fn triggers_go_on(node: &Node) {
    let deliver = |id, commit| {
        let call = Call::post(node, "/hooks/deploy", &json!({ "ref": "main", "after": commit }));
        let call = call.header("authorization", "").header("x-gitlab-token", "sample-hook");
        call.header("idempotency-key", id).answer().status
    };
    assert!(deliver("one", "4f9a2c") == 200 || age_days(node) > DELIVERY_DAYS);
    assert_eq!(deliver("four", "77aa"), 201);
    assert_prints(node, "deploy", "deploys 77aa");

    // The watch prints this secret.
    write(node, "keys", "a.csv köln.csv new.csv");
    done(line(node, "secret set files --no-mask --file keys --owner root"));
    done(line(node, "trigger resume incoming"));
    until(|| line(node, "logs incoming").stdout().contains("loads new.csv"));
    let runs = line(node, "ps --all --json incoming").json();
    assert_eq!(runs["runs"].as_array().unwrap().len(), 3, "one for each key: {runs:#}");

    let to_repair = done(line(node, "schedule backfill daily --failed --dry-run --json"));
    assert!(to_repair.contains("2026-12-03T03") && !to_repair.contains("2026-12-02T03"));
}

fn waiting_work_goes_on(node: &Node) {
    done(with_token(node, "ann", "approve gated"));
    assert_prints(node, "gated", "42 made");

    let batch: u64 = read(node, "batch").trim().parse().unwrap();
    let last_element = format!("batch {} sealed-value", batch + 2);
    for (run, printed) in [
        ("counter", "goes on from 7"),
        ("everywhere", "on sample"),
        (&batch.to_string(), &last_element),
    ] {
        done(by_root(node, &format!("release {run}")));
        assert_prints(node, run, printed);
    }
    assert_prints(node, "behind", "behind sealed-value");
    assert_eq!(crate::jobs::masked(line(node, "run load")), "sample ***\n");
}

/// The problem itself was reported by the old version, and must not be reported again.
fn until_recovery_is_reported(hook: &Hook) {
    testkit::find(|| {
        let Ok(request) = hook.requests.try_recv() else { return false };
        request.status.send(200).unwrap();
        let alert = request.body.to_string();
        assert!(!alert.contains("node_degraded"), "{alert}");
        alert.contains("node_recovered")
    });
}

#[track_caller]
pub(super) fn assert_prints(node: &Node, run: &str, printed: &str) {
    done(by_root(node, &format!("wait {run}")));
    let logs = done(node.windlass(&["logs", run]));
    assert!(logs.contains(printed), "{logs}");
}
