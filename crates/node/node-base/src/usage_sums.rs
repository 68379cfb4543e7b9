//! The thread that keeps the sums for `usage` up to date. Reports are only slower without them, so
//! no failure here ends the node.

use std::sync::Weak;
use std::thread::sleep;
use std::time::{Duration, Instant};

use history::History;

use crate::disk::Disk;
use crate::memory;

/// Long enough that most small files of history are merged before they are summed up.
const INTERVAL: Duration = Duration::from_secs(300);

/// Runs until the history is closed.
pub fn run(history: &Weak<History>, disk: &Disk) {
    loop {
        sleep(INTERVAL);
        let Some(history) = history.upgrade() else { return };

        let updated = history.update_sums(&mut |runs| {
            if disk.is_low() {
                return None;
            }
            let began = Instant::now();
            let sums = query::sharing::sum_up(&history, runs);
            // This leaves half of a CPU to other work.
            sleep(began.elapsed());
            sums
        });
        if let Err(error) = updated {
            tracing::warn!(target: "history", ?error, "cannot store the sums for `usage`");
        }
        memory::trim();
    }
}
