//! Pools of real workers, which a program or a mock of EC2 starts.

pub(crate) mod ec2;
mod mock;
pub(crate) mod program;

use serde_json::Value;
use testkit::text;

use crate::harness::{Harness, Node};

/// The output of a command that succeeds. Its words are separated by spaces.
#[track_caller]
fn done(harness: &Harness, node: &Node, line: &str) -> String {
    let output = harness.ask(node, &line.split(' ').collect::<Vec<_>>());
    assert!(output.status.success(), "`{line}`: {}", text(&output.stderr));
    text(&output.stdout)
}

#[track_caller]
fn refused(harness: &Harness, node: &Node, line: &str, why: &str) {
    let output = harness.ask(node, &line.split(' ').collect::<Vec<_>>());
    let said = text(&output.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(!output.status.success() && said.contains(why), "`{line}`: {said}");
}

/// Waits until the first pool, or `null`, meets a condition.
#[track_caller]
fn until_pool(node: &Node, wanted: impl Fn(&Value) -> bool) -> Value {
    testkit::find(|| {
        let answer = node.rest("GET", "/v1/pools", None);
        let pool = answer["pools"][0].clone();
        let is_met = answer["pools"].is_array() && wanted(&pool);
        if is_met { Ok(pool) } else { Err(answer.to_string()) }
    })
}

fn is_empty(pool: &Value) -> bool {
    pool["machines"] == serde_json::json!([])
}
