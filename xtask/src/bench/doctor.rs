//! `windlass doctor` at a follower, with a hundred workers that each have their own certificate and connection.

use std::process::Stdio;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::harness::Harness;
use super::table::Row;
use super::{pairs, size};
use crate::node::Node;

const WORKERS: u64 = 100;
const ROUNDS: usize = 9;
const SECONDS_MAX: f64 = 2.0;

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    let controls = harness.cluster_with_lease("doctor", "30s", &[])?;
    let hosts = size::join(harness, &controls[0], WORKERS)?;
    let times: Vec<f64> = (0..ROUNDS).map(|_| seconds(&controls[1])).collect::<Result<_>>()?;
    hosts.into_iter().chain(controls.into_iter().rev()).try_for_each(|node| harness.end(node))?;

    let median = pairs::median(&times);
    let row = Row::new(format!("{WORKERS} workers: `doctor` at a follower"), pairs::show(median));
    Ok(vec![row.target(format!("at most {SECONDS_MAX} s"), Some(median <= SECONDS_MAX))])
}

/// The exit code does not count, since the disk of this machine may be low.
fn seconds(node: &Node) -> Result<f64> {
    let begun = Instant::now();
    let output =
        node.node_client().client(&["doctor", "--json"]).stdout(Stdio::piped()).output()?;
    let seconds = begun.elapsed().as_secs_f64();

    let found: Value = serde_json::from_slice(&output.stdout).context("understanding `doctor`")?;
    let is_complete = found["leader"].is_string() && found["nodes"].as_u64() >= Some(WORKERS);
    ensure!(is_complete, "`doctor` has not examined all nodes: {found}");
    Ok(seconds)
}
