//! `windlass top` in a pseudo terminal: it shows the state of the node and restores the terminal.

use std::time::Duration;

use rustix::process::Signal;

use crate::node::Home;
use crate::terminal::Terminal;

/// Escape sequences for entering and leaving the alternate screen.
const OTHER_SCREEN: &str = "\x1b[?1049h";
const OWN_SCREEN: &str = "\x1b[?1049l";

#[test]
fn top_shows_runs_and_output_and_restores_the_terminal() {
    let node = Home::new().up();
    node.windlass(&["run", "--name", "nightly", "--", "sh", "-c", "echo from; echo the task"]);
    let mut top = Terminal::start(&node.command(&["top"]));
    top.until_shown("nightly", 1);
    assert!(top.shown().starts_with(OTHER_SCREEN) || top.shown().contains(OTHER_SCREEN));
    top.press("\r");
    top.until_shown("1/main", 1);
    top.press("l");
    top.until_shown("the task", 1);
    // The node is polled every second, but nothing is drawn if the response is the same.
    top.until_quiet(Duration::from_millis(2_500));
    top.press("q");
    let (code, shown) = top.ended();
    assert_eq!(code, Some(0), "{shown:?}");
    assert!(shown.contains(OWN_SCREEN), "{shown:?}");
}

#[test]
fn top_cancels_after_confirmation() {
    let node = Home::new().up();
    node.windlass(&["run", "-d", "--name", "nap", "--", "sleep", "600"]);
    let mut top = Terminal::start(&node.command(&["top"]));
    top.until_shown("nap", 1);
    top.press("cy");
    node.until(&["status", "1", "--json"], |status| status["run"]["state"] == "canceled");
    top.press("\x03");
    assert_eq!(top.ended().0, Some(0));
}

#[test]
fn a_signal_restores_the_terminal() {
    let node = Home::new().up();
    let top = Terminal::start(&node.command(&["top"]));
    top.until_shown("no runs yet", 1);
    top.signal(Signal::TERM);
    let (code, shown) = top.ended();
    assert_eq!(code, Some(143), "{shown:?}");
    assert!(shown.contains(OWN_SCREEN), "{shown:?}");
}

#[test]
fn without_a_terminal_there_is_a_hint() {
    let node = Home::new().up();
    check!(node, ["top"], @r"
    exit code: 2
    --- stderr ---
    error: `top` needs a terminal
    hint: `windlass ps --all` and `windlass node ls` print the same information once
    ");
    let (code, shown) = Terminal::dumb(&node.command(&["top"])).ended();
    assert_eq!(code, Some(2), "{shown:?}");
    assert!(shown.contains("`top` cannot draw on a terminal of the type `dumb`"), "{shown:?}");
    assert!(!shown.contains(OTHER_SCREEN), "{shown:?}");
}
