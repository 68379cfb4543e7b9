//! Windlass beside other schedulers, with commands and with Python functions.
//!
//! All of them run in a network of their own, because some listen on every address or ask a cloud about the machine.
//! That needs root.

use std::fs;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::harness::Harness;
use super::pairs;
use super::table::Row;
use crate::{tools, workspace};

const SLURM: &str = "crates/front/windlass/tests/cluster/beside_slurm/slurm.sh";
const MEASURE: &str = "xtask/src/bench/peers/measure.py";

/// Starts a node, and then its arguments. The node ends with the namespace.
const WITH_NODE: &str = r#"
export WINDLASS_NODE=127.0.0.1:7400
windlass up --data-dir data --api "$WINDLASS_NODE" --cpus 2 --ready-file ready > node.log 2>&1 &
until [ -e ready ]; do kill -0 $! || { cat node.log >&2; exit 1; }; sleep 0.1; done
"$@""#;

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    tools::install(&["ip", "parallel", "target/slurm", "target/python/peers"])?;
    let (root, target) = (workspace::root(), workspace::target_directory()?);
    let home = harness.directory.join("peers");
    fs::create_dir_all(&home).with_context(|| format!("making {}", home.display()))?;
    let path =
        [&harness.directory, &target.join("python/peers/bin")].map(|dir| dir.display().to_string());

    let mut alone = Command::new("unshare");
    alone.args(["--net", "--pid", "--mount-proc", "--kill-child", "bash"]).arg(root.join(SLURM));
    alone.args([target.join("slurm"), home.join("slurm")]);
    alone.args(["bash", "-c", WITH_NODE, "-", "python"]).arg(root.join(MEASURE));
    alone.args([harness.pairs.to_string(), harness.scale.to_string()]);
    alone.env_clear().env("PATH", format!("{}:/usr/bin:/bin:/usr/sbin", path.join(":")));
    alone.env("HOME", &home).env("PYTHONPATH", root.join("clients/python/src"));
    // Without cluster mode, which this variable also controls on Linux, Ray uses only the loopback address.
    alone.env("RAY_USAGE_STATS_ENABLED", "0").env("RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER", "0");
    let done = alone.current_dir(&home).stderr(Stdio::inherit()).output();
    let done = done.context("starting `unshare`")?;
    ensure!(done.status.success(), "the comparison has failed: {}", done.status);

    let printed = String::from_utf8_lossy(&done.stdout);
    // The others may print something too.
    let lines = printed.lines().filter(|line| line.starts_with(r#"{"work""#));
    Ok(lines.map(rows_of).collect::<Result<Vec<_>>>()?.into_iter().flatten().collect())
}

/// A row for each of the others. Windlass comes first.
fn rows_of(line: &str) -> Result<Vec<Row>> {
    let mut line: Value = serde_json::from_str(line)?;
    let seconds: Vec<(String, Vec<f64>)> = serde_json::from_value(line["seconds"].take())?;
    let ((_, ours), others) = seconds.split_first().context("nobody was measured")?;
    let work = line["work"].as_str().context("the work has no name")?;
    let row = |(name, theirs): &(String, Vec<f64>)| {
        let row = Row::new(work, pairs::show(pairs::median(ours)))
            .beside(format!("{} ({name})", pairs::show(pairs::median(theirs))));
        Row { ratio: Some(pairs::ratio(ours, theirs)), ..row }
    };
    Ok(others.iter().map(row).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_the_others_gets_a_row() {
        let line = r#"{"work": "w", "seconds": [["Windlass", [2.0]], ["a", [1.0]], ["b", [6.0]]]}"#;
        let rows = rows_of(line).unwrap();
        let seen: Vec<_> = rows.iter().map(|row| (row.beside.as_str(), row.ratio)).collect();
        assert_eq!(seen, [("1.00 s (a)", Some(0.5)), ("6.00 s (b)", Some(3.0))]);
    }

    #[test]
    fn the_scripts_exist() {
        assert!([SLURM, MEASURE].iter().all(|script| workspace::root().join(script).is_file()));
    }
}
