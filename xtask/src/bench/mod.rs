//! Benchmarks of Windlass next to comparable programs.
//!
//! Every figure is shown next to that of a bare loop or another program, measured alternately on the same machine,
//! because a figure alone says more about the machine. On both sides the time of a whole process is measured, from
//! start to exit.

mod array;
mod bare;
mod by_hand;
mod chain;
mod cluster;
mod containers;
mod crowd;
mod dashboard;
mod doctor;
mod durable;
mod each_file;
mod ecs;
mod etcd;
mod events;
mod failover;
mod files;
mod forwarding;
mod graphs;
mod harness;
mod history;
mod http;
mod idle;
mod latency;
mod limits;
mod masking;
mod moves;
mod noop;
mod options;
mod pairs;
mod peers;
mod people;
mod plan;
mod polling;
mod pools;
mod processors;
mod queued;
mod rest;
mod scale;
mod schedules;
mod shapes;
mod size;
mod slurm;
mod snapshot;
mod submit;
mod sweeps;
mod table;
mod wide;
mod workers;
mod year;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context as _, Result, bail};

use crate::programs::Programs;
use crate::workspace;
use harness::Harness;
use options::Options;
use table::{Row, Table};

/// A benchmark with its own node.
struct Work {
    name: &'static str,
    rows: fn(&Harness) -> Result<Vec<Row>>,
}

/// Benchmarks that share a node, in this order: the idle node is measured first, while it is fresh.
const EVERYDAY: &[&str] = &["idle", "array", "latency"];

/// Benchmarks with large numbers, which leave much data behind.
const SCALE: &[Work] = &[
    Work { name: "peers", rows: peers::rows },
    Work { name: "submit", rows: submit::rows },
    Work { name: "durable", rows: durable::rows },
    Work { name: "crowd", rows: crowd::rows },
    Work { name: "chain", rows: chain::rows },
    Work { name: "noop", rows: noop::rows },
    Work { name: "history", rows: history::rows },
    Work { name: "rest", rows: rest::rows },
    Work { name: "polling", rows: polling::rows },
    Work { name: "shapes", rows: shapes::rows },
    Work { name: "queued", rows: queued::rows },
    Work { name: "schedules", rows: schedules::rows },
    Work { name: "graphs", rows: graphs::rows },
    Work { name: "limits", rows: limits::rows },
    Work { name: "files", rows: files::rows },
    Work { name: "each-file", rows: each_file::rows },
    Work { name: "moves", rows: moves::rows },
    Work { name: "forwarding", rows: forwarding::rows },
    Work { name: "sweeps", rows: sweeps::rows },
    Work { name: "masking", rows: masking::rows },
    Work { name: "slurm", rows: slurm::rows },
    Work { name: "people", rows: people::rows },
    Work { name: "by-hand", rows: by_hand::rows },
    Work { name: "events", rows: events::rows },
    Work { name: "containers", rows: containers::rows },
    Work { name: "processors", rows: processors::rows },
    Work { name: "ecs", rows: ecs::rows },
    Work { name: "pools", rows: pools::rows },
    Work { name: "dashboard", rows: dashboard::rows },
    Work { name: "year", rows: year::rows },
    Work { name: "wide", rows: wide::rows },
    Work { name: "scale", rows: scale::rows },
    Work { name: "plan", rows: plan::rows },
    Work { name: "etcd", rows: etcd::rows },
    Work { name: "cluster", rows: cluster::rows },
    Work { name: "workers", rows: workers::rows },
    Work { name: "doctor", rows: doctor::rows },
    Work { name: "size", rows: size::rows },
    Work { name: "failover", rows: failover::rows },
];

/// The feature of `windlass` with the workers that run nothing. Every benchmark uses the same binary, so that a single
/// build is enough.
const NOOP_WORKERS: &str = "windlass/noop-workers";

/// Builds as for the packages, runs the benchmarks named in `args`, and prints the table.
pub(crate) fn run(args: &[String]) -> Result<ExitCode> {
    let works: Vec<&str> =
        EVERYDAY.iter().copied().chain(SCALE.iter().map(|work| work.name)).collect();
    let options = Options::parse(args, &works)?;
    let mut programs = Programs::build(options.binary.as_deref(), &[NOOP_WORKERS])?;
    let directory = scratch_directory()?;
    programs.windlass = installed(&programs.windlass, &directory)?;
    let (pairs, scale) = (options.pairs, options.scale);
    let harness = Harness { programs, directory: directory.clone(), pairs, scale };

    let mut table = Table::default();
    if EVERYDAY.iter().any(|work| options.wants(work)) {
        table.add(everyday(&harness, &options)?);
    }
    for work in SCALE.iter().filter(|work| options.wants(work.name)) {
        eprintln!("{}:", work.name);
        // A failed benchmark must not cost the results of the others.
        let rows = (work.rows)(&harness);
        table.add(rows.unwrap_or_else(|error| vec![Row::failed(work.name, &error)]));
    }
    fs::remove_dir_all(&directory).with_context(|| format!("removing {}", directory.display()))?;
    println!("{}\n\n{table}", machine());
    if scale != 1.0 {
        println!("a rehearsal with {scale} of the counts: what scales with them is not judged");
    }
    Ok(if table.is_met() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Runs the benchmarks that share a node.
fn everyday(harness: &Harness, options: &Options) -> Result<Vec<Row>> {
    let bare_loop = if options.wants("array") { bare::build_contained()? } else { None };
    let mut node = harness.node("node", &[])?;
    let mut rows = Vec::new();
    for work in EVERYDAY.iter().filter(|work| options.wants(work)) {
        eprintln!("{work}:");
        match *work {
            "idle" => rows.extend(idle::rows("just started", &node)?),
            "array" => rows.extend(array::rows(&node, bare_loop.as_deref(), harness.pairs)?),
            _ => rows.extend(latency::rows(&node)?),
        }
    }
    if options.wants("idle") && (options.wants("array") || options.wants("latency")) {
        rows.extend(idle::rows("after all that", &node)?);
    }
    node.stop()?;
    Ok(rows)
}

/// The bare loop, run in its own process.
pub(crate) use bare::child as bare_spawn_child;

/// Copies the binary like an installation does. A freshly linked file starts a millisecond slower, because it is
/// fragmented in memory. A copy also protects the measurement from concurrent builds.
fn installed(binary: &Path, directory: &Path) -> Result<PathBuf> {
    let copy = directory.join("windlass");
    fs::copy(binary, &copy).with_context(|| format!("copying {}", binary.display()))?;
    Ok(copy)
}

/// An empty directory on the disk with the build directory. On a file system in memory durability would cost nothing.
fn scratch_directory() -> Result<PathBuf> {
    let directory = workspace::target_directory()?.join(format!("bench-{}", std::process::id()));
    fs::create_dir_all(&directory).with_context(|| format!("making {}", directory.display()))?;
    Ok(directory)
}

/// The machine of the measurement, on one line.
fn machine() -> String {
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let read = |path: &str| fs::read_to_string(Path::new(path)).unwrap_or_default();
    let load = read("/proc/loadavg");
    let load = load.split(' ').next().unwrap_or("?");
    format!(
        "{cores} cores, Linux {}, load {load} at the end",
        read("/proc/sys/kernel/osrelease").trim()
    )
}

/// Runs a command to its end and fails unless it succeeds.
fn run_well(command: &mut Command, what: &str) -> Result<()> {
    let status = command.status().with_context(|| format!("starting {what}"))?;
    if !status.success() {
        bail!("{what} failed: {status}");
    }
    Ok(())
}
