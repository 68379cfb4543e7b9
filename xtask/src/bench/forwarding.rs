//! What forwarding costs an array of short tasks that each print a line.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::harness::Harness;
use super::pairs::{self, Contender};
use super::table::Row;
use crate::node::Node;

const COUNT: u64 = 10_000;
/// The pace to reach, relative to a node that does not forward.
const PACE_MIN: f64 = 0.9;

/// Runs the array alternately on a node that forwards to a directory, and on one that does not.
pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    let (archive, count) = (harness.directory.join("forwarded"), harness.scaled(COUNT));
    fs::create_dir_all(&archive).with_context(|| format!("making {}", archive.display()))?;
    let url = format!("file://{}", archive.display());
    let nodes =
        [harness.node("forwarding", &["--forward", &url])?, harness.node("not-forwarding", &[])?];
    let range = format!("1-{count}");
    let run = |node: &Node| node.run(&["run", "--array", &range, "--", "/bin/echo", "hello"]);
    let seconds = pairs::in_turn(
        harness.pairs,
        &mut [
            Contender::new("with", || run(&nodes[0])),
            Contender::new("without", || run(&nodes[1])),
        ],
    )?;
    // A forwarder that does nothing would cost nothing.
    testkit::poll(Duration::from_secs(30), || {
        let status = nodes[0].ask(&["node", "status", "--json"]).unwrap_or_default();
        let status: Value = serde_json::from_str(&status).unwrap_or_default();
        if status["node"]["forwarding"][0]["behind_bytes"] == 0 {
            Ok(())
        } else {
            Err(status.to_string())
        }
    })?;
    ensure!(fs::read_dir(&archive)?.next().is_some(), "nothing was forwarded");
    nodes.into_iter().try_for_each(|node| harness.end(node))?;
    let ratio = pairs::ratio(&seconds[0], &seconds[1]);
    let [with, without] = [0, 1].map(|at| pairs::show(pairs::median(&seconds[at])));
    let row = Row::new(format!("{count} × echo, forwarded to a directory"), with)
        .beside(format!("{without} (without)"))
        .target(format!("at least {PACE_MIN:.2}"), harness.verdict(ratio >= PACE_MIN));
    Ok(vec![Row { ratio: Some(ratio), ..row }])
}
