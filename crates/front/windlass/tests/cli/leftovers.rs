//! Processes that a task leaves running when its main process exits.

use crate::jobs::{done, line, read};
use crate::node::Home;

/// Whether `status` mentions that leftover processes were killed.
fn cut_short(node: &crate::node::Node, element: &str) -> bool {
    let status = node.windlass(&["status", "--json", element]).json();
    let outcome = &status["elements"][0]["attempts"][0]["outcome"];
    outcome["output_truncated"].as_bool().unwrap_or_else(|| panic!("{status:#}"))
}

#[test]
fn output_filters_finish_and_killed_leftovers_are_reported() {
    let node = Home::new().up();
    let filter = "exec > >(while read l; do echo \"$l\"; done); seq 500";
    let shown = node.windlass(&["run", "--", "bash", "-c", filter]);
    let expected: String = (1..=500).map(|number| format!("{number}\n")).collect();
    assert_eq!(shown.stdout(), expected);
    assert!(!cut_short(&node, "1/main"));

    let shown = node.windlass(&["run", "--", "sh", "-c", "sleep 1000 & exit 3"]);
    assert_eq!(shown.0.status.code(), Some(3));
    assert!(cut_short(&node, "2/main"));
    let said = String::from_utf8_lossy(&shown.0.stderr);
    assert!(
        said.contains("windlass: processes that the task had left running were ended"),
        "{said}"
    );
}

#[test]
fn killed_leftovers_are_reported_in_the_file_of_stderr_and_once_in_logs() {
    let node = Home::new().up();
    let script = "echo row; sleep 1000 &";
    done(node.windlass(&["run", "--output", "out", "--error", "err", "--", "sh", "-c", script]));
    assert_eq!(read(&node, "out"), "row\n");
    for said in [read(&node, "err"), testkit::text(&line(&node, "logs --raw 1").0.stderr)] {
        assert_eq!(said.matches("had left running were ended").count(), 1, "{said}");
    }
}
