//! A million different jobs in the queue: their memory, a snapshot, and the start of a node with them.

use anyhow::{Result, bail};

use super::harness::{self, Harness, number};
use super::table::Row;
use super::{pairs, snapshot};
use crate::node::Node;

const JOBS: u64 = 1_000_000;
/// The default of a node. Set explicitly, because a rehearsal would not reach its first snapshot.
const CHECKPOINT_BYTES: u64 = 64 << 20;
const QUEUED_MIB_MAX: f64 = 400.0;
const START_SECONDS_MAX: f64 = 3.0;
const RESTARTS: usize = 3;

/// Submits the jobs to a node that cannot start them.
pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    let compaction = harness.scaled(CHECKPOINT_BYTES).to_string();
    let mut node = harness.held_node("queued", &["--checkpoint-size", &compaction])?;
    let idle = harness::stable_memory_mib(&node)?;
    let jobs = harness.scaled(JOBS);
    let found = node.load(&["submit", "--clients", "64", "--jobs", &jobs.to_string()])?;
    let refused = number(&found, "refused")?;
    let grown = harness::stable_memory_mib(&node)? - idle;
    let work = format!("{jobs} different jobs queued");
    let mut rows = vec![
        Row::new(format!("{work}: memory over idle"), format!("{grown:.1} MiB"))
            .beside(format!("{idle:.1} MiB (idle), {refused} calls put off"))
            .target(
                format!("at most {QUEUED_MIB_MAX} MiB"),
                harness.verdict(grown <= QUEUED_MIB_MAX),
            ),
    ];
    let what = format!("{work}: slowest commit beside a snapshot");
    let row = snapshot::row(harness, &node, &what);
    rows.push(row.unwrap_or_else(|error| Row::failed(&what, &error)));

    let what = format!("{work}: start-up after a kill");
    let row = start_up(harness, &mut node, &what, jobs);
    rows.push(row.unwrap_or_else(|error| Row::failed(&what, &error)));
    harness.end(node)?;
    Ok(rows)
}

fn start_up(harness: &Harness, node: &mut Node, what: &str, jobs: u64) -> Result<Row> {
    let seconds = harness::restarts(node, RESTARTS)?;
    let found = harness::waiting(node)?;
    if found < jobs {
        bail!("{found} of {jobs} jobs wait after a start: some are lost");
    }
    let start = pairs::median(&seconds);
    let target = format!("at most {START_SECONDS_MAX} s");
    let met = harness.verdict(start <= START_SECONDS_MAX);
    Ok(Row::new(what, pairs::show(start)).target(target, met))
}
