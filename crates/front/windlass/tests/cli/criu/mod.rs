//! Tasks that know nothing of checkpoints, and that CRIU dumps.

use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::containers::engine::Engine;
use crate::jobs::{done, refused, write};
use crate::node::{Home, Node, criu, join, until};

/// Counts in its memory, on both streams and in a file that stays open, until its directory has `stop`.
const COUNTER: &str = "
  artifacts: [log]
  losses_max: 0
  secrets: {WORD: only-the-task-knows}
  script: |
    n=0; echo early > first; exec 3> log
    until [ -e stop ]; do n=$((n + 1)); echo $n; echo $n >&3; sleep 0.05; done
    echo $WORD | tr a-z A-Z >&2; echo $(cat first) $((n - $(grep -c . log))) > $WINDLASS_RESULT";

/// The flags of a node that can dump; `None` if this user cannot.
fn flags() -> Option<[String; 2]> {
    testkit::needs::fetched("criu");
    rustix::process::geteuid().is_root().then(|| ["--criu".into(), criu().display().to_string()])
}

fn start(flags: &[String], more: &[&str]) -> Node {
    Home::new().up_with(&[&[&*flags[0], &flags[1]], more].concat())
}

/// What an attempt has printed so far, on both streams.
fn printed(node: &Node, attempt: u32) -> String {
    let shown = node.windlass(&["logs", "--raw", &format!("last/main#{attempt}")]);
    let streams = shown.stdout() + &testkit::text(&shown.0.stderr);
    if shown.0.status.success() { streams } else { String::new() }
}

#[track_caller]
fn until_printed(node: &Node, attempt: u32, text: &str) {
    testkit::find(|| {
        let printed = printed(node, attempt);
        let before = || self::printed(node, attempt - 1);
        if printed.contains(text) { Ok(()) } else { Err(format!("{}---\n{printed}", before())) }
    });
}

fn element(node: &Node) -> Value {
    node.windlass(&["status", "last", "--json"]).json()["elements"][0].take()
}

fn run(node: &Node, flags: &str, script: &str) {
    let flags = Vec::from_iter(flags.split_whitespace());
    let words = [&["run", "-d", "--checkpoint", "criu"], &flags[..], &["--", "sh", "-c", script]];
    done(node.windlass(&words.concat()));
}

fn a_counter_is_moved_ten_times(flags: &[String], more: &[&str], container: &str) {
    let alpha = start(flags, &[&["--peer", "127.0.0.1:0"], more].concat());
    write(&alpha, "job.yaml", &format!("tasks:\n- checkpoint: criu{container}{COUNTER}"));
    done(alpha.windlass(&["run", "-d", "--file", "job.yaml"]));
    until_printed(&alpha, 1, "1\n");
    let beta = join(&alpha, ":", "worker", &[&[&*flags[0], &flags[1]], more].concat());
    alpha.until(&["node", "ls", "--json"], |all| {
        all["nodes"].as_array().unwrap().iter().filter(|node| node["state"] == "ready").count() == 2
    });
    for (attempt, to) in (2..=11).zip(["beta", "alpha"].into_iter().cycle()) {
        done(alpha.windlass(&["move", "1", "--to", to]));
        until_printed(&alpha, attempt, "\n");
        assert_eq!(element(&alpha)["attempts"][attempt as usize - 1]["node"], to);
    }
    for dir in [alpha.dir(), beta.dir()] {
        let mut grep = Command::new("grep");
        grep.args(["-rlF", "only-the-task-knows"]).arg(dir.join("files"));
        assert_eq!(grep.status().unwrap().code(), Some(1), "the stored dumps are sealed");
    }
    // An engine may lose the end of a command whose container has ended.
    alpha.windlass(&["exec", "1", "--", "touch", "stop"]);
    done(alpha.windlass(&["wait", "1"]));
    let all: String = (1..=11).map(|attempt| printed(&alpha, attempt)).collect();
    let numbers = (1..all.lines().count()).map(|number| format!("{number}\n"));
    assert_eq!(all, numbers.collect::<String>() + "ONLY-THE-TASK-KNOWS\n");
    assert_eq!(element(&alpha)["result"], "early 0");
}

#[test]
fn a_process_is_moved_ten_times_and_prints_every_number_once() {
    let Some(flags) = flags() else { return testkit::skip("needs root") };
    a_counter_is_moved_ten_times(&flags, &[], "");
}

#[test]
fn a_container_is_moved_ten_times_and_prints_every_number_once() {
    let Some(flags) = flags() else { return testkit::skip("needs root") };
    let engine = Engine::start(&["--experimental"]);
    let socket = engine.socket().display().to_string();
    let container = "\n  container: {image: tool, network: host}";
    a_counter_is_moved_ten_times(&flags, &["--container-engine", &socket], container);
}

#[test]
fn a_task_goes_on_if_its_dump_fails_and_starts_anew_if_its_restore_fails() {
    let Some(flags) = flags() else { return testkit::skip("needs root") };
    let node = start(&flags, &[]);
    let script = "exec 3> open; (until [ -e go ]; do sleep 0.05; done &); \
        while :; do n=$((n + 1)); echo $n.; sleep 0.05; done";
    run(&node, "", script);
    until_printed(&node, 1, "1.");
    done(node.windlass(&["move", "1"]));
    until_printed(&node, 1, "its dump has failed: the parent of its process `sh` has ended");
    let lines = printed(&node, 1).lines().count();
    until_printed(&node, 1, &format!("{}.", lines + 2));
    assert!(node.windlass(&["why", "1"]).stdout().contains("if that fails the task continues"));

    write(&node, "go", "");
    done(node.windlass(&["node", "drain", "alpha", "--detach"]));
    // A request may still find the orphan.
    until(|| {
        node.windlass(&["move", "1"]);
        (element(&node)["state"] == "queued").then_some(())
    });
    std::fs::remove_file(node.home().path().join("open")).unwrap();
    done(node.windlass(&["node", "resume", "alpha"]));
    until_printed(
        &node,
        2,
        "the task restarts from the beginning, because its checkpoint cannot be restored: ",
    );
    until(|| printed(&node, 2).starts_with("1.\n").then_some(()));
}

#[test]
fn a_task_is_frozen_until_its_dump_is_stored_and_goes_on_if_that_has_no_room() {
    let Some(flags) = flags() else { return testkit::skip("needs root") };
    let node = start(&flags, &["--files-disk", "1MiB"]);
    let script =
        "head -c 2M /dev/zero > large; while :; do n=$((n + 1)); echo $n.; sleep 0.05; done";
    write(&node, "any", "");
    run(&node, "--upload any --checkpoint-every 2s", script);
    until_printed(&node, 1, "its dump has failed: cannot store it");
    let home = node.crash();
    let request = home.path().join("data/work/1-0-0-1.handover");
    until(|| request.metadata().ok().filter(|file| file.len() == 0));
    let first = std::fs::read_to_string(home.path().join("data/containers/attempts/1-0-0-1/first"));
    let main = format!("/proc/{}/root/proc/301/status", first.unwrap());
    assert!(std::fs::read_to_string(main).unwrap().contains("State:\tT"));

    let node = home.up_with(&[&flags[0], &flags[1]]);
    until_printed(&node, 2, ".\n");
    let all = printed(&node, 1) + &printed(&node, 2);
    let numbers: Vec<usize> =
        Vec::from_iter(all.lines().filter_map(|line| line.strip_suffix('.')?.parse().ok()));
    assert_eq!(numbers, Vec::from_iter(1..=numbers.len()));
    done(node.windlass(&["cancel", "1"]));
    node.windlass(&["wait", "1"]);
    let work = node.home().path().join("data/work");
    until(|| (std::fs::read_dir(&work).unwrap().count() == 0).then_some(()));
}

#[test]
fn it_ends_as_any_process_does() {
    let Some(flags) = flags() else { return testkit::skip("needs root") };
    let node = start(&flags, &[]);
    let code = |words: &[&str]| {
        node.windlass(&[&["run", "--checkpoint", "criu", "--"], words].concat()).0.status.code()
    };
    assert_eq!(code(&["sh", "-c", "test -z $WINDLASS_CHECKPOINT && exit 85"]), Some(85));
    assert_eq!(code(&["missing"]), Some(127));
    run(&node, "", "trap 'exit 9' TERM; while :; do echo ready; sleep 0.05; done");
    until_printed(&node, 1, "ready");
    done(node.windlass(&["move", "last"]));
    until_printed(&node, 2, "ready");
    done(node.windlass(&["cancel", "last"]));
    assert_eq!(node.windlass(&["wait", "last"]).0.status.code(), Some(9));
    let image = ["run", "--checkpoint", "criu", "--image", "tool", "--", "true"];
    refused(node.windlass(&image), "unless its `network` is `host`");
}

#[test]
fn a_node_takes_such_tasks_only_after_a_trial() {
    let home = Home::new();
    refused(
        home.windlass(&["up", "--api", "127.0.0.1:0", "--criu", "/bin/false"]),
        "the test of CRIU failed",
    );
    let node = home.up();
    let ran = node.windlass(&["run", "--checkpoint", "criu", "--", "true"]);
    refused(ran, "no node that could run it has a CRIU that works");
}

#[test]
fn in_the_emulated_machine_a_process_is_moved_ten_times() {
    if !cfg!(target_arch = "x86_64") {
        return testkit::skip("needs x86-64, as the emulated machine is one");
    }
    testkit::needs::programs(&["qemu-system-x86_64", "busybox"]);
    testkit::needs::fetched("kernel");
    testkit::needs::fetched("criu");
    let script = r#"set -e; mkdir -p root/modules; cp -aH "$1/criu" root/criu; n=10
        for module in unix_diag inet_diag tcp_diag udp_diag raw_diag af_packet_diag netlink_diag tun veth \
            nfnetlink crc32c_generic libcrc32c nf_tables; do
            n=$((n + 1)); find "$1/kernel/" -name "$module.ko*" -exec sh -c 'cp $0 root/modules/$1${0##*/}' {} $n ';'
        done
        exec sh "$3/limits/boot.sh" "$1/kernel/" "$2" "$3/criu/guest.sh""#;
    let (program, dir) = (testkit::binary(), tempfile::tempdir().unwrap());
    let mut boot = Command::new("sh");
    boot.args(["-c", script, "sh"]).arg(program.ancestors().nth(2).unwrap()).arg(&program);
    boot.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cli"));
    let booted = boot.current_dir(dir.path()).stdin(Stdio::null()).output().unwrap();
    let console = testkit::text(&booted.stdout) + &testkit::text(&booted.stderr);
    assert!(console.contains("every number was printed once"), "{console}");
}
