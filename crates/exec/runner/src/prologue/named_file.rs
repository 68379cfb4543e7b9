//! A file that a job names for its output. A write that fails is tried again, since a home that is
//! over its quota often has room a moment later.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsRawFd, IntoRawFd};
use std::os::unix::fs::MetadataExt;
use std::time::{Duration, Instant};

/// How long a file may refuse all writes while the task has to wait for it.
const PATIENCE: Duration = Duration::from_secs(30);

pub(super) struct NamedFile<W = File> {
    name: String,
    file: W,
    /// Other elements write to it too.
    is_shared: bool,
    /// It is no log, so the attempt fails unless it gets exactly what the task prints.
    is_data: bool,
    /// Zero for a device or a pipe, whose errors do not go away.
    patience: Duration,
    failing_since: Option<Instant>,
    /// The first error for which output was left out.
    loss: Option<io::Error>,
}

/// Paces the tries of a write.
pub(super) trait Backlog {
    /// Whether the task has to wait until the write is over.
    fn blocks_task(&self) -> bool;

    /// Returns when the next try is due.
    fn pause(&self);
}

impl NamedFile {
    /// Always for appending, since steps and other elements may write to the same file. A shared one
    /// is never emptied: no element knows whether it is the first.
    pub(super) fn open(name: String, append: bool, is_shared: bool) -> io::Result<NamedFile> {
        let opened = File::options().create(true).append(true).open(&name).and_then(|file| {
            let meta = file.metadata()?;
            if !append && !is_shared && meta.is_file() && meta.len() > 0 {
                file.set_len(0)?;
            }
            Ok((file, if meta.is_file() { PATIENCE } else { Duration::ZERO }))
        });
        let (file, patience) = opened?;
        Ok(NamedFile {
            name,
            file,
            is_shared,
            is_data: false,
            patience,
            failing_since: None,
            loss: None,
        })
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn is_data(&self) -> bool {
        self.is_data
    }

    /// Makes it data if it is a regular file that neither other elements nor standard error write to.
    pub(super) fn take_as_data(&mut self, error: &NamedFile) {
        let (Ok(own), Ok(other)) = (self.file.metadata(), error.file.metadata()) else { return };
        let has_errors = (own.dev(), own.ino()) == (other.dev(), other.ino());
        self.is_data = own.is_file() && !self.is_shared && !has_errors;
    }

    /// Notes a loss if the data that is written next can never be read. A look at the end would not do:
    /// a task may compress or remove its file once that has everything.
    pub(super) fn expect_name(&mut self) {
        if self.is_data && self.loss.is_none() && self.is_deleted() {
            self.loss = Some(io::Error::other(
                "it was deleted or replaced while the task still printed; `windlass logs` has the output",
            ));
        }
    }

    /// Looks at the path first, because `fstat` makes NFS flush the file.
    fn is_deleted(&self) -> bool {
        let link = format!("/proc/self/fd/{}", self.file.as_raw_fd());
        let path = std::fs::read_link(link).unwrap_or_default();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let has_no_link = || self.file.metadata().is_ok_and(|meta| meta.nlink() == 0);
        is_kept_by_nfs(&name) || (name.ends_with(" (deleted)") && has_no_link())
    }

    /// The same file for another stream.
    pub(super) fn try_clone(&self) -> io::Result<NamedFile> {
        let file = self.file.try_clone()?;
        Ok(NamedFile { name: self.name.clone(), file, loss: None, ..*self })
    }

    /// Returns why the file is incomplete, if it is.
    pub(super) fn close(self) -> Option<String> {
        // SAFETY: the descriptor is not used again. A file server may report a failed write only now.
        let is_closed = unsafe { libc::close(self.file.into_raw_fd()) } == 0;
        let error = self.loss.or_else(|| (!is_closed).then(io::Error::last_os_error))?;
        Some(format!("its output file `{}` is incomplete: {error}", self.name))
    }
}

impl<W: Write> NamedFile<W> {
    pub(super) fn is_shared(&self) -> bool {
        self.is_shared
    }

    /// Writes all bytes, unless the file has failed for too long and the task would have to wait.
    pub(super) fn write(&mut self, mut bytes: &[u8], backlog: &impl Backlog) {
        while !bytes.is_empty() {
            let error = match self.file.write(bytes) {
                Ok(0) => io::ErrorKind::WriteZero.into(),
                Ok(written) => {
                    bytes = &bytes[written..];
                    self.failing_since = None;
                    continue;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => error,
            };

            let failing_for = self.failing_since.get_or_insert_with(Instant::now).elapsed();
            if failing_for >= self.patience && backlog.blocks_task() {
                if self.loss.is_none() {
                    eprintln!("windlass: cannot write more output to `{}`: {error}", self.name);
                    self.loss = Some(error);
                }
                return;
            }
            backlog.pause();
        }
    }
}

/// Whether this is the name that NFS gives a deleted file until it is closed.
fn is_kept_by_nfs(name: &str) -> bool {
    let is_number =
        |rest: &str| rest.len() >= 16 && rest.bytes().all(|byte| byte.is_ascii_hexdigit());
    name.strip_prefix(".nfs").is_some_and(is_number)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes two bytes at a time, except in the calls that have these numbers.
    struct Flaky {
        calls: u32,
        refused: std::ops::Range<u32>,
        content: Vec<u8>,
    }

    impl Write for Flaky {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.calls += 1;
            if self.refused.contains(&self.calls) {
                return Err(io::ErrorKind::QuotaExceeded.into());
            }
            self.content.write(&bytes[..bytes.len().min(2)])
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    impl Backlog for bool {
        fn blocks_task(&self) -> bool {
            *self
        }

        fn pause(&self) {}
    }

    /// The content after two lines of which the second call fails, and whether that counts as a loss.
    fn written(patience: Duration, blocks_task: bool) -> (String, bool) {
        let mut named = NamedFile {
            name: "out".to_owned(),
            file: Flaky { calls: 0, refused: 2..3, content: Vec::new() },
            is_shared: false,
            is_data: false,
            patience,
            failing_since: None,
            loss: None,
        };
        named.write(b"first\n", &blocks_task);
        named.write(b"last\n", &blocks_task);
        (String::from_utf8(named.file.content).unwrap(), named.loss.is_some())
    }

    #[test]
    fn writing_catches_up_after_a_failure() {
        assert_eq!(written(Duration::MAX, true), ("first\nlast\n".to_owned(), false));
        assert_eq!(written(Duration::ZERO, false), ("first\nlast\n".to_owned(), false));
    }

    #[test]
    fn writing_goes_on_after_a_loss() {
        assert_eq!(written(Duration::ZERO, true), ("filast\n".to_owned(), true));
    }
}
