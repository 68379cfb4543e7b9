//! Many operations on three nodes, each beside a baseline: those on many runs, files, lines, connections and calls.
//!
//! The rows are sorted by how far they are from their targets, the worst first. The operations are timed by Python
//! scripts, because some of them exist only in that client.

use std::fs;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, anyhow, ensure};
use serde_json::Value;

use super::harness::Harness;
use super::pairs;
use super::table::Row;
use crate::{tools, workspace};

/// Each gets a new cluster.
const SCRIPTS: [&str; 2] = ["xtask/src/bench/wide/baselines.py", "xtask/src/bench/wide/growth.py"];
/// Some operations take a minute with their preparation.
const ROUNDS_MAX: usize = 3;

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    tools::install(&["busybox", "rsync", "target/python/package"])?;
    let printed = SCRIPTS.iter().map(|script| measure(harness, script));
    worst_first(harness, &printed.collect::<Result<String>>()?)
}

/// Runs a script, and returns what it has printed.
fn measure(harness: &Harness, script: &str) -> Result<String> {
    let root = workspace::root();
    let home = harness.directory.join("wide");
    fs::create_dir_all(&home).with_context(|| format!("making {}", home.display()))?;
    let nodes = harness.cluster("wide", &[])?;

    let mut python = Command::new(workspace::target_directory()?.join("python/package/bin/python"));
    python.arg("-B").arg(root.join(script));
    python.args([harness.pairs.min(ROUNDS_MAX).to_string(), harness.scale.to_string()]);
    python.env_clear().env("PATH", format!("{}:/usr/bin:/bin", harness.directory.display()));
    python.env("LOAD", &harness.programs.load);
    python.env("HOME", &home).env("PYTHONPATH", root.join("clients/python/src"));
    python
        .env("WINDLASS_NODE", nodes[0].api())
        .env("WINDLASS_TOKEN", nodes[0].daemon.token().trim());
    let done = python.current_dir(&home).stderr(Stdio::inherit()).output();
    let done = done.context("starting Python")?;
    ensure!(done.status.success(), "the measurement has failed: {}", done.status);

    nodes.into_iter().rev().try_for_each(|node| harness.end(node))?;
    fs::remove_dir_all(&home).with_context(|| format!("removing {}", home.display()))?;
    Ok(String::from_utf8_lossy(&done.stdout).into_owned())
}

/// A row for each line that the scripts have printed. Those that failed come first.
fn worst_first(harness: &Harness, printed: &str) -> Result<Vec<Row>> {
    let mut rows = printed.lines().map(|line| row(harness, line)).collect::<Result<Vec<_>>>()?;
    rows.sort_by(|(share, _), (other_share, _)| share.total_cmp(other_share));
    Ok(rows.into_iter().map(|(_, row)| row).collect())
}

/// The share of its target that an operation reaches, and its row.
fn row(harness: &Harness, line: &str) -> Result<(f64, Row)> {
    let line: Value = serde_json::from_str(line).with_context(|| format!("reading `{line}`"))?;
    let work = line["work"].as_str().context("the work has no name")?;
    if let Some(error) = line["error"].as_str() {
        return Ok((0.0, Row::failed(work, &anyhow!("{error}"))));
    }

    let [ours, theirs]: [Vec<f64>; 2] = serde_json::from_value(line["seconds"].clone())?;
    let baseline = line["baseline"].as_str().context("the baseline has no name")?;
    let least = line["pace_min"].as_f64().context("the work has no target")?;
    let ratio = pairs::ratio(&ours, &theirs);
    let row = Row::new(work, pairs::show(pairs::median(&ours)))
        .beside(format!("{} ({baseline})", pairs::show(pairs::median(&theirs))))
        .target(format!("at least {least:.2}"), harness.verdict(ratio >= least));
    Ok((ratio / least, Row { ratio: Some(ratio), ..row }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::programs::Programs;

    #[test]
    fn the_row_that_is_furthest_from_its_target_comes_first() {
        let programs = Programs { windlass: "".into(), load: "".into() };
        let harness = Harness { programs, directory: "".into(), pairs: 1, scale: 1.0 };
        let printed = r#"{"work": "met", "baseline": "b", "pace_min": 0.25, "seconds": [[2.0], [1.0]]}
            {"work": "missed", "baseline": "b", "pace_min": 10, "seconds": [[1.0], [4.0]]}
            {"work": "failed", "error": "no such flag"}"#;
        let rows = worst_first(&harness, printed).unwrap();
        let seen: Vec<_> = rows.iter().map(|row| (row.work.as_str(), row.ratio, row.met)).collect();
        let failed = ("failed", None, Some(false));
        assert_eq!(
            seen,
            [failed, ("missed", Some(4.0), Some(false)), ("met", Some(0.5), Some(true))]
        );
        assert!(SCRIPTS.iter().all(|script| workspace::root().join(script).is_file()));
    }
}
