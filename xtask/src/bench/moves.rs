//! How long a task with a large checkpoint is away while it moves, beside `rsync`.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Result;

use super::harness::Harness;
use super::table::Row;
use super::{pairs, run_well};

const BYTES: u64 = 256 << 20;
const ROUNDS: usize = 5;
const TIMES_RSYNC_MAX: f64 = 1.5;

/// Leaves its node and its directory in a file below `$0`. The benchmark writes the checkpoint for it,
/// so that this is not measured.
const TASK: &str = "trap 'exit 85' USR1; echo $WINDLASS_NODE_NAME $WINDLASS_CHECKPOINT > $0/new
mv $0/new $0/$WINDLASS_ATTEMPT; sleep 1000000 & trap \"kill $!\" EXIT; wait";

/// Measures from `windlass move` until the next attempt runs, with new content each time.
pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    crate::tools::install(&["rsync"])?;
    let top = harness.directory.join("moves");
    fs::create_dir_all(&top)?;
    let nodes = harness.cluster("moves", &[])?;
    let notes = top.display().to_string();
    nodes[0].run(&["run", "--detach", "--checkpoint", "USR1", "--", "sh", "-c", TASK, &notes])?;
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for attempt in 1..=ROUNDS {
        let (node, dir) = started(&top, attempt)?;
        let state = Path::new(&dir).join("state");
        let mut random = File::open("/dev/urandom")?.take(harness.scaled(BYTES));
        io::copy(&mut random, &mut File::create(&state)?)?;
        // Two copies are a majority and have to be on disk; that of the new node need not.
        let copies = [("1", true), ("2", true), ("3", false)];
        theirs.push(timed(|| {
            copies.iter().try_for_each(|(name, sync)| {
                rsync(&state, &top.join("copy").with_extension(name), *sync)
            })
        })?);
        copies
            .iter()
            .try_for_each(|(name, _)| fs::remove_file(top.join("copy").with_extension(name)))?;
        let to = if node == "moves-2" { "moves-3" } else { "moves-2" };
        ours.push(timed(|| {
            nodes[0].run(&["move", "1", "--to", to])?;
            started(&top, attempt + 1).map(drop)
        })?);
    }
    nodes.into_iter().rev().try_for_each(|node| harness.end(node))?;
    fs::remove_dir_all(top)?;
    let ratio = pairs::ratio(&ours, &theirs);
    let row = Row::new("a move with a checkpoint of 256 MiB", pairs::show(pairs::median(&ours)))
        .beside(format!("{} (rsync, three times)", pairs::show(pairs::median(&theirs))))
        .target("at least 0.67", harness.verdict(ratio * TIMES_RSYNC_MAX >= 1.0));
    Ok(vec![Row { ratio: Some(ratio), ..row }])
}

/// Waits until this attempt runs, and returns its node and its directory.
fn started(top: &Path, attempt: usize) -> Result<(String, String)> {
    let start = Instant::now();
    loop {
        let note = fs::read_to_string(top.join(attempt.to_string())).unwrap_or_default();
        if let Some((node, dir)) = note.trim_end().split_once(' ') {
            return Ok((node.to_owned(), dir.to_owned()));
        }
        anyhow::ensure!(start.elapsed().as_secs() < 300, "attempt {attempt} does not start");
        std::thread::sleep(Duration::from_millis(5));
    }
}

fn timed(work: impl FnOnce() -> Result<()>) -> Result<f64> {
    run_well(&mut Command::new("sync"), "sync")?;
    let start = Instant::now();
    work()?;
    Ok(start.elapsed().as_secs_f64())
}

fn rsync(file: &Path, copy: &Path, sync: bool) -> Result<()> {
    let mut command = Command::new("rsync");
    run_well(command.arg("--archive").args(sync.then_some("--fsync")).arg(file).arg(copy), "rsync")
}
