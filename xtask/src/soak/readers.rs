//! Clients that read lists, runs and output, one of them too slowly.

use std::io::Read as _;
use std::process::Stdio;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};

use super::pace::Pace;
use super::tally::Tally;
use crate::node::NodeClient;

/// Each runs in its own thread.
pub(super) const READERS: [fn(&NodeClient, &Tally, &Pace); 2] = [query, read_slowly];

const PAUSE: Duration = Duration::from_millis(300);
/// The slow reader reads 20 KiB a second.
const READ_BYTES: usize = 1 << 10;
const READ_PAUSE: Duration = Duration::from_millis(50);
/// How long it reads one run, which produces output for longer.
const READ_TIME: Duration = Duration::from_secs(30);
/// Its rest between two runs. The node buffers megabytes for it, so some samples must be without it.
const READ_REST: Duration = Duration::from_secs(15);

fn query(node_client: &NodeClient, tally: &Tally, pace: &Pace) {
    let looks: [&[&str]; 7] = [
        &["ps", "--json"],
        &["ps", "--all", "--json", "-n", "200"],
        &["status", "last", "--json"],
        &["logs", "last"],
        &["node", "ls", "--json"],
        &["schedule", "ls", "--json"],
        &["schedule", "history", "graph"],
    ];
    for arguments in looks.iter().cycle() {
        if pace.is_stopped() {
            return;
        }
        match node_client.ask(arguments) {
            Ok(_) => _ = tally.reads.fetch_add(1, Ordering::Relaxed),
            Err(error) => tally.record_error(&error),
        }
        pace.pause(PAUSE);
    }
}

fn read_slowly(node_client: &NodeClient, tally: &Tally, pace: &Pace) {
    while !pace.is_stopped() {
        match read_a_little(node_client, pace) {
            Ok(()) => _ = tally.reads.fetch_add(1, Ordering::Relaxed),
            Err(error) => tally.record_error(&error),
        }
        std::thread::sleep(READ_REST);
    }
}

/// Starts a run with much output, reads a little of it, and exits.
fn read_a_little(node_client: &NodeClient, pace: &Pace) -> Result<()> {
    let much = "i=0; while [ $i -lt 40 ]; do yes 0123456789 | head -c 100000; i=$((i+1)); done";
    let mut client = node_client.client(&["run", "--", "sh", "-c", much]);
    let mut client = client.stdout(Stdio::piped()).spawn().context("starting a slow reader")?;
    let mut stdout = client.stdout.take().context("a slow reader without a pipe")?;
    let start = Instant::now();
    let mut read_a_little = [0; READ_BYTES];
    while start.elapsed() < READ_TIME && !pace.is_stopped() {
        if stdout.read(&mut read_a_little).unwrap_or(0) == 0 {
            break;
        }
        std::thread::sleep(READ_PAUSE);
    }
    // Kill it, as closing the terminal would do.
    let _ = client.kill();
    client.wait().context("waiting for a slow reader").map(drop)
}
