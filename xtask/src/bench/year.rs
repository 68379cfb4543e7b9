//! An old node: its start, commands and screens with 5,000,000 runs of 400 days in its history.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::Result;

use super::harness::{self, Harness};
use super::table::Row;
use super::{dashboard, pairs, run_well, slurm};
use crate::node::Node;
use crate::programs;

const RUNS: u64 = 5_000_000;
const START_SECONDS_MAX: f64 = 5.0;
const SECONDS_MAX: f64 = 1.0;
/// Without this, the node would delete most of the runs.
const KEEP: [&str; 2] = ["--history-keep", "800,1000"];

/// `top` makes the same requests as `ps` and `status`.
const COMMANDS: &[&str] = &[
    "windlass ps",
    "windlass ps --all",
    "windlass history",
    "windlass history --name job-700",
    "windlass history --owner nobody",
    "windlass history --until 300d",
    "windlass status 7",
    "windlass why 7",
    "windlass schedule ls",
    "windlass schedule history job-700",
    "windlass audit",
    "windlass usage",
    "windlass usage --since 301d --until 300d",
    "sacct -a -S now-1day",
    "sacct -u owner-7 -S now-301days -E now-300days",
];
/// Screens besides those of the benchmark `dashboard`.
const SCREENS: [&str; 4] = ["runs/7", "jobs/job-700", "schedules/job-700", "sharing?period=month"];

/// Each figure is that of the first request after a start, when the node has cached nothing.
pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    crate::tools::install(&["chromedriver"])?;
    let generator = programs::build(&["--package", "year"], "year")?;
    let runs = harness.scaled(RUNS);
    let mut node = old_node(harness, &generator, runs)?;

    let row = |work: &str, seconds: f64, most: f64| {
        Row::new(format!("{runs} old runs: {work}"), pairs::show(seconds))
            .target(format!("at most {most} s"), harness.verdict(seconds <= most))
    };
    let mib = harness::disk_bytes(&node, "history") / f64::from(1 << 20);
    let mut rows = vec![Row::new(format!("{runs} old runs: on disk"), format!("{mib:.0} MiB"))];
    rows.push(row("start", node.start_again()?.as_secs_f64(), START_SECONDS_MAX));

    let links = harness.directory.join("year-links");
    node.run(&["slurm", "link", &links.display().to_string()])?;
    std::os::unix::fs::symlink(&harness.programs.windlass, links.join("windlass"))?;
    for command in COMMANDS {
        let begun = Instant::now();
        slurm::shell(&node, &links, command)?;
        rows.push(row(command, begun.elapsed().as_secs_f64(), SECONDS_MAX));
    }

    let screens = [&dashboard::SCREENS[..], &SCREENS[..]].concat();
    for (screen, seconds) in screens.iter().zip(dashboard::load_times(harness, &node, &screens)?) {
        rows.push(row(&format!("the screen {screen}"), seconds, SECONDS_MAX));
    }
    harness.end(node)?;
    Ok(rows)
}

/// A stopped node with the jobs and the history that `dev/year` writes.
fn old_node(harness: &Harness, generator: &Path, runs: u64) -> Result<Node> {
    let jobs = harness.directory.join("year-jobs").display().to_string();
    let snapshot = harness.directory.join("year.snapshot").display().to_string();
    run_well(Command::new(generator).args(["jobs", &jobs]), "`year jobs`")?;

    let mut node = harness.node("year", &KEEP)?;
    node.run(&["cluster", "snapshot", "save", &snapshot])?;
    node.stop()?;

    // A restore skips a million run numbers for each earlier incarnation. The old runs get those.
    let data = node.data().display().to_string();
    let incarnation = (runs.div_ceil(1_000_000) + 1).to_string();
    let restore = ["cluster", "snapshot", "restore", &snapshot, "--replace", "--data-dir", &data];
    node.run(&[&restore[..], &["--incarnation", &incarnation]].concat())?;
    run_well(
        Command::new(generator).args(["history", &data, &runs.to_string()]),
        "`year history`",
    )?;

    node.start_again()?;
    node.run(&["apply", &jobs])?;
    node.stop()?;
    Ok(node)
}
