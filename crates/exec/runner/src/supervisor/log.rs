//! The log file, written by a thread of its own.
//!
//! The event loop must never wait for a disk, and standard error is a file on one. Lines that do
//! not fit the queue are dropped: the log is for diagnosis, nothing relies on it.

use std::error::Error;
use std::io::Write;
use std::sync::OnceLock;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use super::clock;

const LINES_MAX: usize = 256;
/// How long a supervisor that exits waits for its last lines to be written.
const FINISH_WAIT: Duration = Duration::from_secs(1);

enum Line {
    Text(String),
    Finish(SyncSender<()>),
}

static QUEUE: OnceLock<SyncSender<Line>> = OnceLock::new();

/// Starts the thread. Until then nothing is logged.
pub(super) fn start() -> std::io::Result<()> {
    let (sender, receiver) = sync_channel(LINES_MAX);
    std::thread::Builder::new().name("log".to_owned()).spawn(move || write(&receiver))?;
    let _ = QUEUE.set(sender);
    Ok(())
}

fn write(lines: &Receiver<Line>) {
    for line in lines {
        match line {
            Line::Text(text) => {
                let _ = std::io::stderr().write_all(text.as_bytes());
            }
            Line::Finish(done) => {
                let _ = done.send(());
            }
        }
    }
}

/// Logs one line.
pub(super) fn line(text: std::fmt::Arguments<'_>) {
    let Some(queue) = QUEUE.get() else { return };
    let now = clock::unix_us();
    let secs = now / 1_000_000;
    let micros = now % 1_000_000;
    let pid = std::process::id();
    let _ = queue.try_send(Line::Text(format!("{secs}.{micros:06} supervisor {pid}: {text}\n")));
}

/// An error followed by its sources.
pub(super) fn with_sources(error: &dyn Error) -> String {
    let causes = std::iter::successors(Some(error), |error| (*error).source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

/// Waits a short while until everything logged so far is written.
pub(super) fn flush() {
    let Some(queue) = QUEUE.get() else { return };
    let (sender, receiver) = sync_channel(1);
    if queue.try_send(Line::Finish(sender)).is_ok() {
        let _ = receiver.recv_timeout(FINISH_WAIT);
    }
}
