//! Commands inside of running tasks. The tests of containers check the same for theirs.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use crate::jobs::{done, refused};
use crate::node::{CommandOutput, Home, Node, runs, until};
use crate::terminal::{CTRL_C, Terminal};

fn start(node: &Node, flags: &str) {
    let script = "echo from the task > made; echo ready; exec sleep 600";
    let flags: Vec<_> = flags.split_whitespace().collect();
    let run = ["run", "-d", "--env", "WORD=own", "--ulimit", "nofile=77", "--nice", "3"];
    done(node.windlass(&[&run, &flags[..], &["--", "sh", "-c", script]].concat()));
    until(|| node.windlass(&["logs", "last"]).stdout().contains("ready").then_some(()));
}

fn sh(node: &Node, script: &str) -> CommandOutput {
    node.windlass(&["exec", "last", "--", "sh", "-c", script])
}

pub(crate) fn a_command_runs_inside(node: &Node, kind: &str) {
    start(node, kind);
    let ran = sh(node, "cat made; echo $WORD $WINDLASS_ATTEMPT; ulimit -n; echo last >&2; exit 3");
    assert_eq!(
        (ran.0.status.code(), ran.stdout().as_str(), &ran.0.stderr[..]),
        (Some(3), "from the task\nown 1\n77\n", &b"last\n"[..]),
        "{ran}"
    );
    assert_eq!(done(sh(node, "dd if=/dev/zero bs=1M count=3 2>/dev/null")).len(), 3 << 20);
    let missing = node.windlass(&["exec", "last", "--", "missing"]);
    assert!(matches!(missing.0.status.code(), Some(126 | 127)), "{missing}");

    let mut piped = node.command(&["exec", "last", "--", "tr", "a-z", "A-Z"]);
    let mut piped = piped.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    piped.stdin.take().unwrap().write_all(b"quiet").unwrap();
    assert_eq!(piped.wait_with_output().unwrap().stdout, b"QUIET");

    let mut terminal = Terminal::start(&node.command(&["exec", "last"]));
    terminal.press_until_shown("stty size\n", "24 80");
    terminal.press("sh -c 'echo wait$((1+1)); exec sleep 600'\n");
    terminal.until_shown("wait2", 1);
    terminal.press(CTRL_C);
    terminal.press_until_shown("echo back$((1+1))\n", "back2");
    terminal.press("exit 4\n");
    assert_eq!(terminal.ended().0, Some(4));
    assert_eq!(node.windlass(&["logs", "--raw", "last"]).stdout(), "ready\n");

    let mut long = node.command(&["exec", "last", "--", "sh", "-c", "echo in; exec sleep 600"]);
    let mut long = long.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    BufReader::new(long.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    done(node.windlass(&["cancel", "last"]));
    assert!(!long.wait().unwrap().success(), "it ends with its task");
    node.windlass(&["wait", "last"]);
    refused(sh(node, "true"), "nothing of");
}

#[test]
fn a_command_runs_as_its_task_does() {
    let node = Home::new().up();
    a_command_runs_inside(&node, "");
    testkit::needs::root();
    start(&node, "--run-as nobody --memory-max 32M --get made");
    assert_eq!(done(sh(&node, "id -un; nice > /dev/stdout")), "nobody\n3\n");
    let eats = sh(&node, "exec dd if=/dev/zero of=/dev/null bs=64M count=1");
    assert!(!eats.0.status.success(), "{eats}");
}

#[test]
fn a_command_is_hung_up_on_when_its_client_is_gone() {
    let node = Home::new().up();
    start(&node, "");
    let script = "trap '' HUP; echo $$; exec sleep 600";
    let mut client = node.command(&["exec", "last", "--", "sh", "-c", script]);
    let (mut client, mut pid) = (client.stdout(Stdio::piped()).spawn().unwrap(), String::new());
    BufReader::new(client.stdout.as_mut().unwrap()).read_line(&mut pid).unwrap();
    client.kill().unwrap();
    client.wait().unwrap();
    until(|| (!runs(pid.trim().parse().unwrap())).then_some(()));
    assert_eq!(done(sh(&node, "echo $WINDLASS_ATTEMPT")), "1\n");
}

#[test]
fn it_is_a_right_of_its_own_and_audited() {
    let node = Home::new().up();
    start(&node, "");
    let attempt = |name: &str, flags: &[&str]| {
        let token = done(node.windlass(&[&["token", "create", name], flags].concat()));
        let mut command = node.command(&["exec", "1", "--", "echo", "a b"]);
        CommandOutput(command.env("WINDLASS_TOKEN", token.trim()).output().unwrap())
    };
    refused(attempt("plain", &["--role=operator", "--run-as=@node"]), "--allow-exec");
    refused(
        attempt("other", &["--role=submitter", "--run-as=@node", "--allow-exec"]),
        "another user's task",
    );
    assert_eq!(done(attempt("ops", &["--role=admin", "--run-as=@node", "--allow-exec"])), "a b\n");
    let entry = node.windlass(&["audit", "--json"]).json()["changes"][0].take();
    let said = ["action", "actor", "on", "reason"].map(|field| entry[field].as_str().unwrap());
    assert_eq!(said, ["exec", "token:ops", "1/main#1", "echo 'a b'"]);
}

#[test]
fn one_of_several_elements_has_to_be_named() {
    let node = Home::new().up();
    done(node.windlass(&["run", "-d", "--array=1-2", "--cpus=0.1", "--", "sleep", "600"]));
    node.until(&["status", "1", "--json"], |status| status["run"]["counts"]["running"] == 2);
    refused(sh(&node, "true"), "such as `1/main[1]`");
    assert_eq!(done(node.windlass(&["exec", "1[2]", "--", "printenv", "WINDLASS_INDEX"])), "2\n");
}

#[test]
fn a_command_ends_with_its_task_on_a_node_without_cgroups() {
    let node = Home::new().up_as_nobody(&[]);
    done(node.windlass(&["run", "-d", "--", "sh", "-c", "echo ready; exec sleep 600"]));
    until(|| node.windlass(&["logs", "last"]).stdout().contains("ready").then_some(()));
    let mut long = node.command(&["exec", "last", "--", "sh", "-c", "echo in; exec sleep 600"]);
    let mut long = long.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    BufReader::new(long.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    done(node.windlass(&["cancel", "last"]));
    assert!(!until(|| long.try_wait().unwrap()).success());
}
