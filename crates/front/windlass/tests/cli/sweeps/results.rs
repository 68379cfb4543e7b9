//! `windlass results`.

use serde_json::json;

use crate::jobs::{done, line, refused};
use crate::node::Home;

#[test]
fn results_are_sorted_and_no_text_becomes_a_formula() {
    let node = Home::new().up();
    let script = r#"test $1 != 0 && echo "{\"loss\": $1, \"note\": \"=1+1\"}" > $WINDLASS_RESULT"#;
    node.windlass(&["run", "--matrix", "x=10,0,9,-1", "--", "sh", "-c", script, "sh", "{x}"]);
    let table = done(line(&node, "results last --sort loss"));
    let column = |at: usize| {
        Vec::from_iter(table.lines().map(|row| row.split_whitespace().nth(at).unwrap()))
    };
    assert_eq!(
        (column(1), column(4)),
        (vec!["x", "-1", "9", "10", "0"], vec!["loss", "-1", "9", "10", "-"])
    );
    let csv = done(line(&node, "results last --sort loss -n 1 --csv"));
    assert!(csv.starts_with("element,x,state,took_ms,loss,note\n1/main[4],-1,succeeded,"), "{csv}");
    assert!(csv.ends_with(",-1,'=1+1\n"), "{csv}");
    let best = line(&node, "results 1 --sort loss --reverse --json").json()["results"][0].take();
    assert_eq!(
        (&best["item"], &best["result"]),
        (&json!({"x": "10"}), &json!({"loss": 10, "note": "=1+1"}))
    );
    refused(
        line(&node, "results 1 --sort los"),
        "there are element, x, state, took_ms, loss, note",
    );
}

#[test]
fn results_that_no_task_reads_have_no_common_limit() {
    let node = Home::new().up();
    let script = "printf %060000d $WINDLASS_INDEX > $WINDLASS_RESULT";
    done(node.windlass(&["run", "--array", "1-300", "--", "sh", "-c", script]));
    let csv = done(line(&node, "results 1 --csv"));
    assert!(csv.len() > 18_000_000 && csv.ends_with("0300\n") && csv.lines().count() == 301);
}
