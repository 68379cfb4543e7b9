//! Where the output file of a task has ended at its checkpoint.
//!
//! An attempt that resumes after a loss or a failure repeats what was printed since then, so it cuts the file back
//! first. The mark travels in the directory of the checkpoint, from which it is taken before the task starts.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

const NAME: &str = ".windlass-output";
/// How much before the mark has to be unchanged.
const TAIL_BYTES: u64 = 4096;
const MARK_BYTES_MAX: u64 = 64;

pub(super) struct OutputMark {
    dir: PathBuf,
    output: File,
}

impl OutputMark {
    /// Cuts the file back to the mark in `dir`, if it is still the one that was marked. Each node may have its own
    /// file of that name, and another run may have written it anew. Returns `None` unless it is a regular file.
    pub(super) fn resume(dir: &Path, name: &str) -> Option<OutputMark> {
        let stored = take(&dir.join(NAME)).unwrap_or_default();
        fs::metadata(name).ok().filter(fs::Metadata::is_file)?;
        let output = File::options().read(true).write(true).open(name).ok()?;
        let mark = OutputMark { dir: dir.to_owned(), output };

        if let Some(length) = stored.first_chunk::<8>().map(|bytes| u64::from_le_bytes(*bytes))
            && mark.at(length).is_ok_and(|found| found == stored)
            && let Err(error) = mark.output.set_len(length)
        {
            eprintln!("windlass: cannot cut `{name}` back to the checkpoint: {error}");
        }
        Some(mark)
    }

    /// Marks the end of the complete file. A task that leaves the directory empty has its state elsewhere, and may
    /// resume from a later point.
    pub(super) fn leave(&self) -> io::Result<()> {
        if fs::read_dir(&self.dir)?.next().is_none() {
            return Ok(());
        }
        let mark = self.at(self.output.metadata()?.len())?;
        let path = self.dir.join(NAME);
        let mut file = File::create_new(&path)?;

        // A checkpoint has only files of the task's user, whom the prologue of a container does not run as.
        let owner = fs::metadata(&self.dir).map(|dir| dir.uid());
        let written = owner
            .and_then(|uid| fchown(&file, Some(uid), None))
            .and_then(|()| file.write_all(&mark));
        written.inspect_err(|_| _ = fs::remove_file(&path))
    }

    /// The length, and a hash that identifies the file up to there. It fails if the file is shorter.
    fn at(&self, length: u64) -> io::Result<Vec<u8>> {
        let start = length.saturating_sub(TAIL_BYTES);
        let mut identity = vec![0; (length - start) as usize];
        self.output.read_exact_at(&mut identity, start)?;
        identity.extend(self.output.metadata()?.ino().to_le_bytes());

        let mut mark = length.to_le_bytes().to_vec();
        mark.extend_from_slice(&Sha256::digest(&identity));
        Ok(mark)
    }
}

/// Reads and removes a mark, which the task may have replaced by anything.
fn take(path: &Path) -> io::Result<Vec<u8>> {
    let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK;
    let file = File::options().read(true).custom_flags(flags).open(path)?;
    fs::remove_file(path)?;
    let mut mark = Vec::new();
    file.take(MARK_BYTES_MAX).read_to_end(&mut mark)?;
    Ok(mark)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_file_that_was_marked_is_cut_back() {
        for (later, expected) in [("1\n2\n3\n", "1\n2\n"), ("other rows", "other rows"), ("1", "1")]
        {
            let dir = tempfile::tempdir().unwrap();
            let name = dir.path().join("out").display().to_string();
            fs::write(&name, "1\n2\n").unwrap();
            OutputMark::resume(dir.path(), &name).unwrap().leave().unwrap();

            fs::write(&name, later).unwrap();
            OutputMark::resume(dir.path(), &name).unwrap();
            assert_eq!(fs::read_to_string(&name).unwrap(), expected);
            assert!(!dir.path().join(NAME).exists());
        }
    }
}
