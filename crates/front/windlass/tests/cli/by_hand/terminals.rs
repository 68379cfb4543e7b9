//! `run -it`. The tests of containers check the same for theirs.

use rustix::process::Signal;

use crate::jobs::{done, refused};
use crate::node::{Home, Node};
use crate::terminal::{CTRL_C, Terminal};

fn start(node: &Node, flags: &str, command: &[&str]) -> Terminal {
    let flags: Vec<_> = flags.split_whitespace().collect();
    Terminal::start(&node.command(&[&["run", "-it"], &flags[..], &["--"], command].concat()))
}

fn until_state(node: &Node, id: &str, state: &str) {
    node.until(&["status", id, "--json"], |status| status["run"]["state"] == state);
}

pub(crate) fn a_shell_has_a_real_terminal(node: &Node, kind: &str) {
    let mut terminal = start(node, kind, &["sh"]);
    terminal.press_until_shown("stty size; echo $TERM\n", "24 80\r\nxterm-256color");
    terminal.resize(50, 132);
    terminal.press_until_shown("stty size\n", "50 132");
    // The loop starts no program: dash cannot stop while it waits in `vfork` for a child that has stopped.
    terminal
        .press("sh -c 'trap \"echo on$((1+1))\" CONT; echo wait$((1+1)); while :; do :; done'\n");
    terminal.until_shown("wait2", 1);
    terminal.press("\x1a");
    terminal.until_shown("Stopped", 1);
    terminal.press("fg\n");
    terminal.until_shown("on2", 1);
    terminal.press(CTRL_C);
    terminal.press_until_shown("echo back$((1+1))\n", "back2");
    terminal.press_until_shown("echo last$((2+2)); exit 4\n", "last4");
    assert_eq!(terminal.ended().0, Some(4));
    assert_eq!(node.windlass(&["logs", "--raw", "last"]).stdout(), "", "nothing is stored");

    let (code, shown) = start(node, kind, &["sh", "-c", "echo short$((1+1))"]).ended();
    assert!(code == Some(0) && shown.contains("short2"), "{code:?} {shown}");
    assert_eq!(start(node, kind, &["missing"]).ended().0, Some(127));

    let terminal =
        start(node, kind, &["sh", "-c", "trap '' HUP TERM; echo in$((1+1)); exec sleep 600"]);
    terminal.until_shown("in2", 1);
    terminal.signal(Signal::KILL);
    until_state(node, "last", "canceled");
}

#[test]
fn a_task_has_the_terminal_of_its_caller() {
    let node = Home::new().up();
    a_shell_has_a_real_terminal(&node, "");
    testkit::needs::root();
    let mut terminal = start(&node, "--run-as nobody --cwd /", &[]);
    terminal.press_until_shown("id -un > /dev/tty\n", "nobody\r\n");
}

#[test]
fn it_says_why_it_waits_and_is_canceled_if_its_caller_leaves() {
    let node = Home::new().up();
    done(node.windlass(&["run", "-d", "--lock", "one", "--", "sleep", "600"]));
    until_state(&node, "1", "running");
    let mut left = start(&node, "--lock one", &["sh"]);
    left.until_shown("run 2 is queued", 1);
    left.press(CTRL_C);
    until_state(&node, "2", "canceled");
    let mut stays = start(&node, "--lock one", &["sh"]);
    stays.until_shown("run 3 is queued", 1);
    done(node.windlass(&["cancel", "1"]));
    stays.press_until_shown("echo $WINDLASS_RUN$WINDLASS_RUN\n", "33");
}

#[test]
fn it_needs_no_right_to_exec_and_ends_with_its_token() {
    let node = Home::new().up();
    let token =
        done(node.windlass(&["token", "create", "ann", "--role", "submitter", "--run-as=@node"]));
    let mut command = node.command(&["run", "-it", "--", "sh"]);
    let mut terminal = Terminal::start(command.env("WINDLASS_TOKEN", token.trim()));
    terminal.press_until_shown("echo in$((1+1))\n", "in2");
    let entered =
        node.command(&["exec", "1", "--", "true"]).env("WINDLASS_TOKEN", token.trim()).output();
    refused(crate::node::CommandOutput(entered.unwrap()), "--allow-exec");
    done(node.windlass(&["token", "revoke", "ann"]));
    assert_eq!(terminal.ended().0, Some(125));
    until_state(&node, "1", "canceled");
}

#[test]
fn it_outlasts_a_restart_of_its_daemon_and_never_runs_again() {
    let node = Home::new().up_at(testkit::unique_addr());
    let addr = node.api().parse().unwrap();
    let mut terminal = start(&node, "", &["sh"]);
    terminal.press_until_shown("kept=1; echo in$((kept+1))\n", "in2");

    let node = node.crash().up_at(addr);
    terminal.press_until_shown("echo crashed$((kept+1))\n", "crashed2");
    node.signal(Signal::TERM);
    let node = node.into_home().up_at(addr);
    terminal.press_until_shown("echo stopped$((kept+1))\n", "stopped2");

    terminal.press("exit 3\n");
    assert_eq!(terminal.ended().0, Some(3));
    refused(node.windlass(&["rerun", "1"]), "windlass run -it");
}

#[test]
fn what_cannot_have_a_terminal_is_refused() {
    let node = Home::new().up();
    refused(node.windlass(&["run", "-it", "--", "sh"]), "must be a terminal");
    let (_, shown) = start(&node, "--array 1-2", &["sh"]).ended();
    assert!(shown.contains("-it: cannot be used with several elements"), "{shown}");
}
