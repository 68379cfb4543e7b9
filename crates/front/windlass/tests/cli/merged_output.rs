//! The merged output of several elements consists of whole lines.

use crate::node::{Home, Node};
use crate::terminal::Terminal;

/// Elements that write long lines in parallel.
const LONG: &str = "printf '%s,' $WINDLASS_INDEX; head -c 100000 /dev/zero | tr '\\0' x; \
    echo \",$WINDLASS_INDEX\"";

/// The first element has written half a line when the second one writes a whole line.
pub(crate) const HALVES: &str = "until_there() { while ! test -e $1; do sleep 0.02; done; }; \
    if test $WINDLASS_INDEX = 1; then printf 'left '; touch half; until_there whole; echo right; \
    else until_there half; echo between; touch whole; fi";

fn sorted(text: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    lines
}

fn check_long(shown: &str) {
    for line in shown.lines() {
        let (index, rest) = line.split_once(',').unwrap_or_default();
        let (text, end) = rest.split_once(',').unwrap_or_default();
        let whole = index == end && text.len() == 100_000;
        assert!(whole, "{} bytes, {index:?} to {end:?}", line.len());
    }
    assert_eq!(shown.lines().count(), 40);
}

#[test]
fn raw_lines_of_an_array_are_whole() {
    let node = Home::new().up();
    let array = ["run", "--raw", "--cpus", "0.1", "--array"];
    let run = |more: &[&str]| node.windlass(&[&array[..], more].concat()).stdout();
    check_long(&run(&["1-40", "--", "sh", "-c", LONG]));
    check_long(&node.windlass(&["logs", "--raw", "1"]).stdout());
    let halves = ["between", "left right"];
    assert_eq!(sorted(&run(&["1-2", "--", "sh", "-c", HALVES])), halves);
    assert_eq!(sorted(&node.windlass(&["logs", "--raw", "2"]).stdout()), halves);
}

/// The output of a single element is not merged and stays identical to the last byte.
#[test]
fn raw_output_of_a_single_element_is_unchanged() {
    let node = Home::new().up();
    let bytes = b"\xff\0 no\nend";
    let write = ["--", "printf", r"\377\000 no\nend"];
    let single = node.windlass(&[&["run", "--raw", "--array", "4-4"][..], &write].concat());
    assert_eq!(single.0.stdout, bytes);
    node.windlass(&[&["run", "-d", "--array", "1-3"][..], &write].concat());
    node.windlass(&["wait", "2"]);
    assert_eq!(node.windlass(&["logs", "--raw", "2/main[3]"]).0.stdout, bytes);
}

fn at_a_terminal(node: &Node, script: &str) -> String {
    let array = ["run", "--array", "1-2", "--", "sh", "-c", script];
    let (code, shown) = Terminal::start(&node.command(&array)).ended();
    assert_eq!(code, Some(0), "{shown}");
    shown
}

#[test]
fn a_progress_bar_does_not_overwrite_the_prefix() {
    let node = Home::new().up();
    let bar = "printf 'fetched 100%%\\r'; printf 'done\\n'";
    let shown = at_a_terminal(&node, bar);
    assert!(shown.contains("[1] done\r\n") && !shown.contains("fetched"), "{shown:?}");
    // Without a terminal the output is unchanged.
    let piped = node.windlass(&["logs", "1/main[1]"]).stdout();
    assert_eq!(piped, "[1] fetched 100%\rdone\n");
}

#[test]
fn a_split_line_is_not_followed_by_an_empty_one() {
    let node = Home::new().up();
    let script = "head -c 65536 /dev/zero | tr '\\0' x; sleep 0.1; echo; echo next";
    let shown = node.windlass(&["run", "--array", "1-2", "--", "sh", "-c", script]).stdout();
    let lengths: Vec<_> = sorted(&shown).iter().map(|line| line.len()).collect();
    assert_eq!(lengths, [8, 65540, 8, 65540]);
}
