//! Passes the lines of the log to a thread that writes them.
//!
//! The log may be on a full disk, or in a pipe whose reader has stalled or ended. None of this may
//! stop the node, so a line that cannot be queued or written is dropped and counted.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use node::DROPPED_LOG_LINES;

/// The module for `--log`.
const LOG_TARGET: &str = concat!("windlass::", module_path!());

const QUEUED_BYTES_MAX: usize = 1 << 20;
/// How long a node that exits waits for its last lines.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The lines that wait to be written.
#[derive(Default)]
pub(crate) struct LogQueue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    lines: VecDeque<Vec<u8>>,
    /// The size of these lines and of the one that is being written.
    bytes: usize,
    /// Lines that were dropped since the log last said so.
    unreported: u64,
}

impl State {
    fn count_dropped(&mut self) {
        self.unreported += 1;
        DROPPED_LOG_LINES.inc();
    }
}

impl LogQueue {
    /// Starts the thread, which runs until the process exits.
    pub(crate) fn start(output: impl Write + Send + 'static) -> io::Result<Arc<LogQueue>> {
        let queue = Arc::new(LogQueue::default());
        let of_thread = queue.clone();
        background::Lasting.spawn_thread("log", move || of_thread.write_to(output))?;
        Ok(queue)
    }

    /// Waits a short while until all lines are written.
    pub(crate) fn wait_written(&self) {
        drop(self.changed.wait_timeout_while(self.lock(), FLUSH_TIMEOUT, |state| state.bytes > 0));
    }

    fn push(&self, line: &[u8]) {
        let mut state = self.lock();
        if state.bytes >= QUEUED_BYTES_MAX {
            return state.count_dropped();
        }
        state.bytes += line.len();
        state.lines.push_back(line.to_vec());
        self.changed.notify_all();
    }

    fn write_to(&self, mut output: impl Write) {
        loop {
            let line = self.next_line();
            let is_written = output.write_all(&line).is_ok();

            let mut state = self.lock();
            if !is_written {
                state.count_dropped();
            }
            let has_recovered = is_written && state.lines.is_empty();
            let dropped = if has_recovered { std::mem::take(&mut state.unreported) } else { 0 };
            drop(state);
            if dropped > 0 {
                tracing::warn!(target: LOG_TARGET, lines = dropped, "lines of the log were dropped, because it could not be written");
            }

            self.lock().bytes -= line.len();
            self.changed.notify_all();
        }
    }

    fn next_line(&self) -> Vec<u8> {
        let state = self.changed.wait_while(self.lock(), |state| state.lines.is_empty());
        let mut state = state.unwrap_or_else(PoisonError::into_inner);
        state.lines.pop_front().expect("it has waited for a line")
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The formatter writes each line with a single call.
impl Write for &LogQueue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_that_has_stalled_costs_lines_but_no_time() {
        let (_reader, writer) = io::pipe().unwrap();
        let queue = LogQueue::start(writer).unwrap();
        let line = [b'x'; 1024];
        for _ in 0..3 * QUEUED_BYTES_MAX / line.len() {
            queue.push(&line);
        }
        queue.wait_written();
        let state = queue.lock();
        assert!(state.bytes <= QUEUED_BYTES_MAX && state.unreported > 0);
        assert!(DROPPED_LOG_LINES.get() >= state.unreported);
    }
}
