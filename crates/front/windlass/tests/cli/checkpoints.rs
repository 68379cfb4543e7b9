//! Checkpoints on a single node. Moves between nodes are tested in `cluster`.

use serde_json::{Value, json};

use crate::jobs::{done, read, refused, write};
use crate::node::{CommandOutput, Home, Node, until};

/// Says what it has found, and adds the number of its attempt when it is asked.
const SAVES: &str = "cd $WINDLASS_CHECKPOINT; trap 'asked=1' USR1; echo $WINDLASS_ATTEMPT found $(cat n 2>/dev/null).; \
    until [ $asked ]; do sleep 0.05; done; echo $WINDLASS_INDEX-$WINDLASS_ATTEMPT >> n";

fn run(node: &Node, flags: &str, script: &str) -> CommandOutput {
    let flags: Vec<_> = flags.split_whitespace().collect();
    node.windlass(
        &[&["run", "--checkpoint", "USR1"], &flags[..], &["--", "sh", "-c", script]].concat(),
    )
}

fn until_printed(node: &Node, text: &str) {
    until(|| node.windlass(&["logs", "last"]).stdout().contains(text).then_some(()));
}

fn attempts(node: &Node) -> Vec<Value> {
    let status = node.windlass(&["status", "last", "--json"]).json();
    status["elements"][0]["attempts"].as_array().unwrap().clone()
}

fn states(node: &Node) -> Vec<Value> {
    attempts(node).iter().map(|attempt| attempt["state"].clone()).collect()
}

/// Neither the shell above the program nor the process below it would survive the signal.
pub(crate) fn a_task_continues_from_its_checkpoint(node: &Node, flags: &str) {
    let script = r#"sh -c "$SAVES"; exit $?"#;
    let saves = format!("SAVES=sleep 600 & {SAVES}; kill $!; wait $!; [ $? = 143 ] && exit 85");
    let flags: Vec<_> = flags.split_whitespace().collect();
    let words = ["run", "-d", "--checkpoint", "USR1", "--env", &saves];
    done(node.windlass(&[&words[..], &flags, &["--", "sh", "-c", script]].concat()));
    for printed in ["1 found .", "2 found 0-1."] {
        until_printed(node, printed);
        done(node.windlass(&["move", "last"]));
    }
    until_printed(node, "3 found 0-1 0-2.");
    done(node.windlass(&["cancel", "last"]));
    node.windlass(&["wait", "last"]);
    assert_eq!(states(node), ["checkpointed", "checkpointed", "canceled"]);
}

/// The program's own exit code decides, and not that of the pipe.
pub(crate) fn a_pipe_does_not_hide_the_answer(node: &Node, flags: &str) {
    let release = rustix::system::uname().release().to_string_lossy().into_owned();
    let version = Vec::from_iter(release.split(['.', '-']).map_while(|part| part.parse().ok()));
    testkit::needs::that(version >= vec![6_u32, 15], "needs Linux 6.15");

    let script = format!("({SAVES}; [ $WINDLASS_ATTEMPT = 2 ] || exit 85) | cat; echo after");
    done(run(node, &format!("--checkpoint-every 1s {flags}"), &script));
    assert_eq!(states(node), ["checkpointed", "succeeded"]);
}

#[test]
fn a_process_in_a_pipe_continues_after_85_and_has_finished_after_0() {
    a_pipe_does_not_hide_the_answer(&Home::new().up(), "");
}

#[test]
fn a_process_continues_from_its_checkpoint() {
    let node = Home::new().up();
    a_task_continues_from_its_checkpoint(&node, "--at-most-once");
    let status = node.windlass(&["status", "last"]).stdout();
    for line in [
        "checkpoint on SIGUSR1",
        "saved      2 checkpoints, the last of 8 B",
        "checkpoint 1 file, 4 B",
    ] {
        assert!(status.contains(line), "{status}");
    }
    assert!(node.windlass(&["audit"]).stdout().contains("move"));
    let work = node.home().path().join("data/work");
    until(|| (std::fs::read_dir(&work).unwrap().count() == 0).then_some(()));
    if !rustix::process::geteuid().is_root() {
        return testkit::skip("needs root");
    }
    a_task_continues_from_its_checkpoint(&node, "--run-as nobody --cwd /");
}

#[test]
fn each_element_has_its_own_checkpoint_which_a_retry_finds_and_a_rerun_does_not() {
    let node = Home::new().up_as("alpha", "2", &[]);
    let job = format!(
        "tasks:
- array: 1-2
  checkpoint: {{signal: USR1, every: 1s}}
  retries: {{attempts: 1, backoff: {{base: 10ms}}}}
  artifacts: [out]
  script: |
    n=$WINDLASS_CHECKPOINT/n
    case $WINDLASS_ATTEMPT in 2) echo torn >> $n; exit 3;; 3) cp $n out; cat out; exit;; esac
    test ! -e $n
    {}
    exit 85",
        SAVES.replace("[ $asked ]", "[ \"${asked:-}\" ]")
    );
    write(&node, "job.yaml", &job);
    done(node.windlass(&["run", "--file", "job.yaml"]));
    assert_eq!(states(&node), ["checkpointed", "failed", "succeeded"]);
    assert_eq!(attempts(&node)[0]["because"]["actor"], "checkpoint");
    for index in [1, 2] {
        let printed = done(node.windlass(&["logs", "--raw", &format!("1/main[{index}]#3")]));
        assert_eq!(printed, format!("{index}-1\n"));
    }
    done(node.windlass(&["rerun", "1"]));
    done(node.windlass(&["wait", "2"]));
    assert_eq!(states(&node), ["checkpointed", "failed", "succeeded"]);
}

#[test]
fn artifacts_from_before_a_checkpoint_are_restored_and_kept() {
    let node = Home::new().up();
    write(&node, "input", "");
    let script = format!(
        "mkdir -p out; echo $WINDLASS_ATTEMPT >> out/log; touch out/from-$WINDLASS_ATTEMPT
        if [ $WINDLASS_ATTEMPT = 2 ]; then ls -A $WINDLASS_CHECKPOINT > out/state; exit; fi
        {SAVES}; exit 85"
    );
    for files in ["--get out", "--upload input"] {
        done(run(&node, &format!("--checkpoint-every 1s {files}"), &script));
        let listed = done(node.windlass(&["artifact", "ls", "last"]));
        assert!(listed.contains("out/from-1") && listed.contains("out/from-2"), "{listed}");
        done(node.windlass(&["artifact", "get", "last"]));
        assert_eq!([read(&node, "out/log"), read(&node, "out/state")], ["1\n2\n", "n\n"]);
        std::fs::remove_dir_all(node.home().path().join("out")).unwrap();
    }
}

#[test]
fn the_timeout_runs_on_across_checkpoints() {
    let node = Home::new().up();
    let ran = run(&node, "--checkpoint-every 1s --timeout 2500ms", &format!("{SAVES}; exit 85"));
    assert_eq!(ran.0.status.code(), Some(124), "{ran}");
    assert!(attempts(&node).len() <= 4);
}

#[test]
fn a_rerun_of_what_has_failed_continues_from_its_last_checkpoint() {
    let node = Home::new().up();
    let script =
        format!("test -e $WINDLASS_CHECKPOINT/n && {{ test -e fixed; exit; }}; {SAVES}; exit 85");
    run(&node, "--checkpoint-every 1s", &script);
    assert_eq!(states(&node), ["checkpointed", "failed"]);

    // The second of these inherits a checkpoint that the first has not written itself.
    node.windlass(&["rerun", "--failed", "--wait", "1"]);
    assert_eq!(states(&node), ["failed"]);
    write(&node, "fixed", "");
    done(node.windlass(&["rerun", "--failed", "--wait", "2"]));
    assert_eq!(states(&node), ["succeeded"]);

    done(node.windlass(&["rerun", "--wait", "1"]));
    assert_eq!(states(&node), ["checkpointed", "succeeded"]);
}

#[test]
fn the_output_of_a_rerun_begins_before_its_checkpoint() {
    let node = Home::new().up();
    let script = format!(
        "if test -e $WINDLASS_CHECKPOINT/n; then test -e fixed || {{ echo torn; exit 1; }}; echo rest; exit; fi; {SAVES}; exit 85"
    );
    run(&node, "--checkpoint-every 1s", &script);
    node.windlass(&["rerun", "--failed", "--wait", "1"]);
    write(&node, "fixed", "");
    let whole = "1 found .\nrest\n";
    assert_eq!(done(node.windlass(&["rerun", "--failed", "--wait", "2"])), whole);
    assert_eq!(done(node.windlass(&["logs", "3"])), whole);
    assert_eq!(done(node.windlass(&["logs", "3", "--attempt", "1"])), "rest\n");

    // A rerun of everything starts anew.
    done(node.windlass(&["rerun", "--wait", "1"]));
    assert_eq!(done(node.windlass(&["logs", "4"])), whole);
}

#[test]
fn a_timeout_takes_a_checkpoint_for_a_rerun_or_a_retry() {
    let node = Home::new().up();
    let script = format!(
        "[ $(cat $WINDLASS_CHECKPOINT/n | wc -l) = 2 ] && exec sleep 0.2; {SAVES}; exit 85"
    );
    let ran = run(&node, "--timeout 2s", &script);
    assert_eq!(ran.0.status.code(), Some(124), "{ran}");
    assert_eq!(states(&node), ["timed_out"]);
    assert!(node.windlass(&["status", "1"]).stdout().contains("1 checkpoint, of 4 B"));

    // The checkpoint of a rerun replaces the one that it has started from.
    node.windlass(&["rerun", "--failed", "--wait", "1"]);
    assert_eq!(states(&node), ["timed_out"]);
    done(node.windlass(&["rerun", "--failed", "--wait", "2"]));

    done(run(&node, "--timeout 2s --retries 2", &script));
    assert_eq!(states(&node), ["timed_out", "timed_out", "succeeded"]);

    run(&node, "--timeout 2s", &format!("{SAVES}; exit 0"));
    assert_eq!(states(&node), ["timed_out"]);
}

#[test]
fn a_retry_cuts_the_output_file_back_to_its_checkpoint() {
    let node = Home::new().up();
    let script = format!(
        "case $WINDLASS_ATTEMPT in 2) echo torn; exit 3;; 3) ls -A $WINDLASS_CHECKPOINT; exit;; esac; {SAVES}; exit 85"
    );
    done(run(&node, "-d --checkpoint-every 1s --retries 1 --output rows", &script));
    done(node.windlass(&["wait", "1"]));
    assert_eq!(read(&node, "rows"), "1 found .\nn\n");
}

#[test]
fn exit_code_0_after_a_request_is_a_success_with_a_remark() {
    let node = Home::new().up();
    let ran = run(&node, "--checkpoint-every 1s", SAVES);
    assert_eq!(states(&node), ["succeeded"]);
    for shown in [ran, node.windlass(&["status", "1"]), node.windlass(&["why", "1"])] {
        let remark = "s after a request for a checkpoint; a task that has only saved";
        let unwrapped = Vec::from_iter(shown.to_string().split_whitespace().map(str::to_owned));
        assert!(unwrapped.join(" ").contains(remark), "{shown}");
    }
}

#[test]
fn exit_code_85_is_a_failure_unless_it_was_asked_for() {
    let node = Home::new().up();
    let ran = run(&node, "", "exit 85");
    assert_eq!(ran.0.status.code(), Some(85));
    refused(ran, "exit code 85, but it was not asked for a checkpoint");
}

#[test]
fn a_request_waits_for_the_handler_and_for_a_new_daemon() {
    let node = Home::new().up();
    let script = format!("echo early; until [ -e go ]; do sleep 0.05; done; {SAVES}; exit 85");
    done(run(&node, "-d", &script));
    until_printed(&node, "early");
    done(node.windlass(&["move", "1", "--reason", "noise"]));
    let why = node.windlass(&["why", "1"]).stdout();
    assert!(why.contains("asked for a checkpoint") && why.contains("by user:ann: noise"), "{why}");
    let home = node.crash();
    std::fs::write(home.path().join("go"), "").unwrap();
    let node = home.up();
    until_printed(&node, "2 found 0-1.");
}

#[test]
fn a_checkpoint_that_cannot_be_kept_leaves_the_last_one() {
    let node = Home::new().up();
    done(run(&node, "-d", &format!("{SAVES}; [ $WINDLASS_ATTEMPT = 1 ] || mkfifo pipe; exit 85")));
    for printed in ["1 found .", "2 found 0-1."] {
        until_printed(&node, printed);
        done(node.windlass(&["move", "1"]));
    }
    until_printed(&node, "3 found 0-1.");
    let second = &attempts(&node)[1];
    assert_eq!(second["state"], "lost");
    assert!(
        second["summary"].to_string().contains("cannot be kept: `pipe` is neither"),
        "{second}"
    );
}

#[test]
fn a_drain_takes_a_checkpoint_that_a_snapshot_has() {
    let node = Home::new().up_with(&["--lease", "1s"]);
    done(run(&node, "-d --on-lost fail", &format!("{SAVES}; exit 85")));
    for (printed, deadline) in [("1 found .", "1h"), ("2 found 0-1.", "0s")] {
        done(node.windlass(&["node", "resume", "alpha"]));
        until_printed(&node, printed);
        done(node.windlass(&["node", "drain", "alpha", "--deadline", deadline]));
    }
    assert_eq!(states(&node), ["checkpointed", "checkpointed"]);
    let (node, _) = crate::graphs::restores::restored(node, &[]);
    until_printed(&node, "3 found 0-1 0-2.");
}

#[test]
fn down_asks_for_a_checkpoint_and_ends_a_task_that_does_not_answer() {
    let mut node = Home::new().up();
    let deaf = "trap : USR1; echo ready; while :; do sleep 0.05; done";
    done(run(&node, "-d --cpus 0 --grace 1s --on-lost fail", deaf));
    until_printed(&node, "ready");
    done(run(
        &node,
        "-d --cpus 0 --on-lost fail --checkpoint-every 1h",
        &format!("{SAVES}; exit 85"),
    ));
    until_printed(&node, "1 found .");
    done(node.windlass(&["down"]));
    node.ended();

    let node = node.into_home().up();
    until_printed(&node, "2 found 0-1.");
    let saved = &attempts(&node)[0];
    assert_eq!([&saved["state"], &saved["because"]["actor"]], ["checkpointed", "down"]);
    let killed = node.windlass(&["status", "1", "--json"]).json();
    assert_eq!(killed["elements"][0]["attempts"][0]["outcome"]["stopped"], "down");
}

#[test]
fn a_task_that_does_not_answer_a_drain_is_ended() {
    let node = Home::new().up();
    for (trap, signal) in [("trap : USR1", 9), (":", 15)] {
        done(run(
            &node,
            "-d --grace 1s --on-lost fail",
            &format!("{trap}; echo ready; while :; do sleep 0.05; done"),
        ));
        until_printed(&node, "ready");
        done(node.windlass(&["node", "drain", "alpha", "--deadline", "0s"]));
        let first = &attempts(&node)[0];
        assert_eq!(
            [&first["state"], &first["outcome"]["signal"]],
            [&json!("lost"), &json!(signal)]
        );
        done(node.windlass(&["node", "resume", "alpha"]));
    }
}

#[test]
fn what_cannot_move_is_refused() {
    let node = Home::new().up_as("alpha", "2", &[]);
    refused(
        node.windlass(&["run", "--checkpoint", "KILL", "--", "true"]),
        "--checkpoint: must be a signal",
    );
    refused(run(&node, "--checkpoint-every 10ms", "true"), "--checkpoint-every: must be between");
    done(node.windlass(&["run", "-d", "--", "sleep", "600"]));
    refused(node.windlass(&["move", "1"]), "it has no checkpoints");
    done(run(&node, "-d", &format!("{SAVES}; exit 85")));
    until_printed(&node, "1 found");
    refused(node.windlass(&["move", "2", "--to", "alpha"]), "it is on that node already");
    refused(node.windlass(&["move", "2", "--to", "beta"]), "no node `beta`");
    done(run(&node, "-d", "true"));
    refused(node.windlass(&["move", "3"]), "nothing of it that has checkpoints is running");
    for role in ["viewer", "submitter"] {
        let create = ["token", "create", role, "--role", role, "--run-as=nobody"];
        write(&node, "token", &done(node.windlass(&create)));
        refused(node.windlass(&["move", "2", "--token-file", "token"]), "move a task");
    }
    done(node.windlass(&["hold", "2"]));
    refused(node.windlass(&["move", "2"]), "run 2 is held");
}
