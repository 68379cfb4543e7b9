//! The time of one plan in a large cluster that many share (`dev/safety/src/bin/plan.rs`).

use std::process::Command;

use anyhow::{Context as _, Result};
use serde_json::Value;

use super::harness::{self, Harness};
use super::table::Row;
use crate::programs;

const PLAN_MS_MAX: f64 = 50.0;

pub(super) fn rows(_harness: &Harness) -> Result<Vec<Row>> {
    let binary = programs::build(&["--package", "safety", "--bin", "plan"], "plan")?;
    let output = Command::new(&binary).output().context("starting `plan`")?;
    let found: Value = serde_json::from_slice(&output.stdout)
        .with_context(|| format!("`plan` failed: {}", String::from_utf8_lossy(&output.stderr)))?;
    let (slowest_ms, full_ms) =
        (harness::number(&found, "slowest_ms")?, harness::number(&found, "full_ms")?);
    let work = "one plan for 100 owners, 1,000,000 queued and 1,000 nodes, simulated";
    let row = Row::new(
        work,
        format!("{slowest_ms:.0} ms at most, {full_ms:.0} ms once the nodes are full"),
    );
    Ok(vec![row.target(format!("at most {PLAN_MS_MAX} ms"), Some(slowest_ms <= PLAN_MS_MAX))])
}
