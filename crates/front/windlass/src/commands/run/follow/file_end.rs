//! Takes back the last bytes that this process has written to a file.
//!
//! It must never remove what others have written, such as parallel commands with `>> FILE`.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::os::fd::AsFd;

/// The part of a file that is written from now on.
pub(super) struct FileEnd {
    file: File,
    start: u64,
    own_bytes: u64,
}

impl FileEnd {
    pub(super) fn of_stdout() -> io::Result<FileEnd> {
        FileEnd::of(io::stdout().as_fd().try_clone_to_owned()?.into())
    }

    fn of(file: File) -> io::Result<FileEnd> {
        Ok(FileEnd { start: file.metadata()?.len(), file, own_bytes: 0 })
    }

    /// Notes that this process writes at least that many bytes to it in all.
    pub(super) fn grow_to(&mut self, bytes: u64) {
        self.own_bytes = self.own_bytes.max(bytes);
    }

    /// Removes it, unless it has other bytes too; returns whether that worked.
    pub(super) fn cut(mut self) -> bool {
        let is_own = self.file.metadata().is_ok_and(|now| now.len() == self.start + self.own_bytes);
        is_own
            && self.file.set_len(self.start).is_ok()
            && self.file.seek(SeekFrom::Start(self.start)).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn a_file_is_cut_only_if_nobody_else_has_written_to_it() {
        for (written, expected) in [("own ", "head next"), ("own other ", "head own other next")] {
            let mut file = tempfile::tempfile().unwrap();
            file.write_all(b"head ").unwrap();
            let mut end = FileEnd::of(file.try_clone().unwrap()).unwrap();
            end.grow_to(4);
            file.write_all(written.as_bytes()).unwrap();
            assert_eq!(end.cut(), written == "own ");

            file.write_all(b"next").unwrap();
            file.rewind().unwrap();
            assert_eq!(io::read_to_string(file).unwrap(), expected);
        }
    }
}
