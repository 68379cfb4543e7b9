//! Files outside the data directory that have to exist while the node serves.
//!
//! They lie in a home directory, in `/run` or in `/tmp`, where people and cleaners remove what they
//! do not know. So each is written again when it is missing. One that has other content is left
//! alone: it may be another node's by now.

use std::io;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use system::private_file::{make_private_dir, write_atomic};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A private file that is restored until this is dropped.
///
/// Each has a thread, because a home directory may be on a file server that does not answer.
pub(crate) struct KeptFile {
    stop: SyncSender<()>,
    /// Only `None` while it is dropped.
    thread: Option<JoinHandle<()>>,
}

impl KeptFile {
    /// Writes the file into a directory that exists.
    pub(crate) fn write(path: &Path, content: &[u8]) -> io::Result<KeptFile> {
        let path = std::path::absolute(path)?;
        let content = content.to_vec();
        write_atomic(&path, &content)?;
        let (stop, stopped) = sync_channel(1);
        let thread = background::Essential
            .spawn_thread("kept-file", move || restore(&path, &content, &stopped))?;
        Ok(KeptFile { stop, thread: Some(thread) })
    }
}

impl Drop for KeptFile {
    /// Waits for the thread, so that the file can then be removed or replaced for good.
    fn drop(&mut self) {
        let _ = self.stop.send(());
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn restore(path: &Path, content: &[u8], stopped: &Receiver<()>) {
    while stopped.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        if !path.exists() {
            // If this fails, it is tried again after the next check.
            let _ = path.parent().map(make_private_dir);
            let _ = write_atomic(path, content);
        }
    }
}
