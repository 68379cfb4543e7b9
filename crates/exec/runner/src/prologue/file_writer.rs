//! Writes the copier's files on a thread, so that the copier can act while a file server stalls.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::named_file::{Backlog, NamedFile};

/// With this much queued output, the copier stops reading.
const QUEUE_BYTES_MAX: usize = 256 << 10;
/// A write that takes this long has stalled.
const STALL: Duration = Duration::from_millis(500);
/// The thread counts against the task's limits.
const STACK_BYTES: usize = 128 << 10;
/// The longest pause before a failed write is tried again.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// A longer line goes to a shared file in pieces.
const LINE_BYTES_MAX: usize = 1 << 20;

pub(super) struct FileWriter {
    shared: Arc<Shared>,
    /// For each file that other elements share, the line that has no end yet.
    open_lines: Vec<Option<Vec<u8>>>,
    /// Started with the first output.
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    files: Mutex<Vec<NamedFile>>,
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Default)]
struct Queue {
    /// Each with the position of its file.
    pieces: Vec<(usize, Vec<u8>)>,
    bytes: usize,
    /// When the thread took the pieces that it is writing.
    writing_since: Option<Instant>,
    is_closed: bool,
}

impl FileWriter {
    pub(super) fn new(files: Vec<NamedFile>) -> FileWriter {
        let open_lines = files.iter().map(|file| file.is_shared().then(Vec::new)).collect();
        let files = Mutex::new(files);
        let shared = Shared { files, queue: Mutex::default(), changed: Condvar::new() };
        FileWriter { shared: Arc::new(shared), open_lines, thread: None }
    }

    /// Queues output for the file at this position. A shared file gets whole lines, so that those of
    /// other elements do not land within them.
    pub(super) fn write(&mut self, file: usize, bytes: &[u8]) {
        let Some(open) = &mut self.open_lines[file] else { return self.enqueue(file, bytes) };
        let end = match bytes.iter().rposition(|byte| *byte == b'\n') {
            Some(last) => last + 1,
            None if open.len() + bytes.len() > LINE_BYTES_MAX => bytes.len(),
            None => return open.extend_from_slice(bytes),
        };
        let mut lines = std::mem::replace(open, bytes[end..].to_vec());
        lines.extend_from_slice(&bytes[..end]);
        self.enqueue(file, &lines);
    }

    fn enqueue(&mut self, file: usize, bytes: &[u8]) {
        if self.thread.is_none() {
            let shared = self.shared.clone();
            let builder = std::thread::Builder::new().stack_size(STACK_BYTES);
            self.thread = builder.spawn(move || shared.write_until_closed()).ok();
        }
        if self.thread.is_none() {
            // The task is at its limit of processes.
            return self.shared.write_now(file, bytes);
        }

        let mut queue = self.shared.queue();
        queue.bytes += bytes.len();
        match queue.pieces.last_mut() {
            Some((last, piece)) if *last == file => piece.extend_from_slice(bytes),
            _ => queue.pieces.push((file, bytes.to_vec())),
        }
        self.shared.changed.notify_all();
    }

    pub(super) fn is_idle(&self) -> bool {
        let queue = self.shared.queue();
        queue.pieces.is_empty() && queue.writing_since.is_none()
    }

    pub(super) fn is_stalled(&self) -> bool {
        self.shared.queue().writing_since.is_some_and(|since| since.elapsed() >= STALL)
    }

    /// Returns whether the queue has room within this time.
    pub(super) fn wait_for_room(&self, time: Duration) -> bool {
        let is_full = |queue: &mut Queue| queue.bytes >= QUEUE_BYTES_MAX;
        let waited = self.shared.changed.wait_timeout_while(self.shared.queue(), time, is_full);
        waited.is_ok_and(|(_, result)| !result.timed_out())
    }

    /// Waits until everything is written, and closes the files. Returns why one is incomplete, if it is.
    pub(super) fn finish(mut self) -> Option<String> {
        for (file, open) in std::mem::take(&mut self.open_lines).into_iter().enumerate() {
            if let Some(rest) = open.filter(|rest| !rest.is_empty()) {
                self.enqueue(file, &rest);
            }
        }

        self.shared.queue().is_closed = true;
        self.shared.changed.notify_all();
        if let Some(thread) = self.thread {
            let _ = thread.join();
        }
        let files = std::mem::take(&mut *self.shared.files());
        files.into_iter().find_map(NamedFile::close)
    }
}

impl Shared {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn files(&self) -> MutexGuard<'_, Vec<NamedFile>> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn write_until_closed(&self) {
        while let Some(pieces) = self.next_pieces() {
            for (file, bytes) in pieces {
                self.write_now(file, &bytes);
            }
        }
    }

    fn next_pieces(&self) -> Option<Vec<(usize, Vec<u8>)>> {
        let mut queue = self.queue();
        queue.writing_since = None;
        while queue.pieces.is_empty() {
            if queue.is_closed {
                return None;
            }
            queue = self.changed.wait(queue).unwrap_or_else(PoisonError::into_inner);
        }

        queue.writing_since = Some(Instant::now());
        queue.bytes = 0;
        self.changed.notify_all();
        Some(std::mem::take(&mut queue.pieces))
    }

    fn write_now(&self, position: usize, bytes: &[u8]) {
        let mut files = self.files();
        if !bytes.is_empty() {
            files[position].expect_name();
        }
        files[position].write(bytes, self);
    }
}

impl Backlog for Shared {
    fn blocks_task(&self) -> bool {
        let queue = self.queue();
        let has_thread = queue.writing_since.is_some();
        !has_thread || queue.is_closed || queue.bytes >= QUEUE_BYTES_MAX
    }

    fn pause(&self) {
        drop(self.changed.wait_timeout(self.queue(), RETRY_INTERVAL));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a file is at fault that gets a line, then this new name or none, and then these bytes.
    fn is_lost(error_name: &str, new_name: Option<&str>, rest: &[u8]) -> bool {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name).display().to_string();
        let open = |name: &str| NamedFile::open(path(name), false, false).unwrap();
        let mut file = open("out");
        file.take_as_data(&open(error_name));

        let mut writer = FileWriter::new(vec![file]);
        writer.write(0, b"first\n");
        testkit::until("it is written", || !std::fs::read(path("out")).unwrap().is_empty());
        match new_name {
            Some(name) => std::fs::rename(path("out"), path(name)).unwrap(),
            None => std::fs::remove_file(path("out")).unwrap(),
        }
        writer.write(0, rest);
        writer.finish().is_some()
    }

    #[test]
    fn data_for_a_deleted_file_is_a_loss() {
        assert!(is_lost("err", None, b"rest"));
        assert!(is_lost("err", Some(".nfs00000000000a1b2c00000001"), b"rest"));
        assert!(!is_lost("err", Some("moved"), b"rest"));
        assert!(!is_lost("err", None, b""), "it had everything");
        assert!(!is_lost("out", None, b"rest"), "it is a log");
    }

    #[test]
    fn lines_of_elements_that_share_a_file_stay_whole() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("out").display().to_string();
        let writer = || FileWriter::new(vec![NamedFile::open(path.clone(), false, true).unwrap()]);
        let content = || std::fs::read_to_string(&path).unwrap();

        let mut one = writer();
        one.write(0, b"first\nse");
        testkit::until("the first line is written", || !content().is_empty());
        let mut other = writer();
        other.write(0, b"other\n");
        assert_eq!(other.finish(), None);
        one.write(0, b"cond\nrest");
        assert_eq!(one.finish(), None);
        assert_eq!(content(), "first\nother\nsecond\nrest");
    }
}
