//! Where the output file of a task has ended at its checkpoint.
//!
//! An attempt that resumes prints only what follows the checkpoint, so its file must first have exactly what came
//! before. It must never go on with another file, and succeed. The mark travels in the directory of the checkpoint,
//! from which it is taken before the task starts.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek as _, Write as _};
use std::os::unix::fs::{
    FileExt as _, FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _, fchown,
};
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

const NAME: &str = ".windlass-output";
/// How much before the mark has to be unchanged.
const TAIL_BYTES: u64 = 4096;
const NAME_BYTES_MAX: u64 = 8192;
/// What to do if a secret is masked in a file of data.
pub(super) const AGAINST_MASKING: &str =
    "use `secret set --no-mask`, let the task write the file itself, or give `--append` for a log";

/// The output file of this attempt.
#[derive(Default)]
pub(super) struct Place {
    pub(super) name: String,
    /// Empty unless the name asks for one file on each node.
    pub(super) node: String,
    /// It lies in a directory that ends with the attempt, so the mark carries its content.
    pub(super) is_temporary: bool,
}

pub(super) struct OutputMark {
    dir: PathBuf,
    place: Place,
    output: File,
}

/// The mark of an earlier attempt, in the order of its file. Each name there ends with a NUL byte.
struct Stored {
    length: u64,
    hash: Vec<u8>,
    /// The file is data, and a secret was masked in it.
    is_masked: bool,
    node: String,
    name: String,
    /// Empty unless the file was temporary.
    content: BufReader<File>,
}

impl OutputMark {
    /// Gives the file what it had at the mark in `dir`, or fails. Returns `None` unless it is a regular file.
    pub(super) fn resume(dir: &Path, place: Place) -> io::Result<Option<OutputMark>> {
        let stored = Stored::take(&dir.join(NAME));
        if !fs::metadata(&place.name).is_ok_and(|meta| meta.is_file()) {
            return Ok(None);
        }
        let Ok(output) = File::options().read(true).write(true).open(&place.name) else {
            return Ok(None);
        };

        let mark = OutputMark { dir: dir.to_owned(), place, output };
        if let Ok(stored) = stored {
            mark.go_back_to(stored).map_err(|error| {
                let name = &mark.place.name;
                io::Error::other(format!("cannot continue `{name}` from the checkpoint: {error}"))
            })?;
        }
        Ok(Some(mark))
    }

    fn go_back_to(&self, mut stored: Stored) -> io::Result<()> {
        let has_content = !stored.content.fill_buf()?.is_empty();
        let is_given_up =
            || fs::metadata(&stored.name).is_ok_and(|meta| meta.file_type().is_char_device());
        if !has_content && (stored.node != self.place.node || is_given_up()) {
            return Ok(());
        }
        if stored.is_masked {
            return Err(io::Error::other(format!(
                "a secret was replaced by `***` in it; {AGAINST_MASKING}, and start anew"
            )));
        }
        if stored.fits(&self.output) {
            return self.output.set_len(stored.length);
        }

        if has_content {
            self.replace_by(&mut stored.content)?;
        } else if fs::metadata(&stored.name).is_ok_and(|meta| meta.is_file())
            && let Ok(earlier) = File::open(&stored.name)
            && stored.fits(&earlier)
        {
            // The name has the number of the run in it, and this is a rerun.
            self.replace_by(earlier.take(stored.length))?;
        }
        if stored.fits(&self.output) {
            return Ok(());
        }

        Err(io::Error::other(format!(
            "`{}` on this node lacks the {} bytes that it had then; put that file back, link its name to /dev/null to go on without it, or start anew with a plain `windlass rerun`",
            stored.name, stored.length
        )))
    }

    fn replace_by(&self, mut content: impl Read) -> io::Result<()> {
        self.output.set_len(0)?;
        io::copy(&mut content, &mut &self.output).map(drop)
    }

    /// Marks the end of the complete file. A task that leaves the directory empty has its state elsewhere, and may
    /// resume from a later point.
    pub(super) fn leave(&self, is_masked: bool) -> io::Result<()> {
        if fs::read_dir(&self.dir)?.next().is_none() {
            return Ok(());
        }
        let length = self.output.metadata()?.len();
        let mut mark = length.to_le_bytes().to_vec();
        mark.extend(hash_before(&self.output, length)?);
        mark.push(u8::from(is_masked));
        mark.extend(format!("{}\0{}\0", self.place.node, self.place.name).into_bytes());

        let path = self.dir.join(NAME);
        let mut file = File::create_new(&path)?;
        // A checkpoint has only files of the task's user, whom the prologue of a container does not run as.
        let owner = fs::metadata(&self.dir).map(|dir| dir.uid());
        let written = owner
            .and_then(|uid| fchown(&file, Some(uid), None))
            .and_then(|()| file.write_all(&mark));
        written.inspect_err(|_| _ = fs::remove_file(&path))?;

        // If this fails the mark stays, so that the next attempt notices the gap.
        if self.place.is_temporary {
            let mut output = &self.output;
            output.rewind()?;
            io::copy(&mut output.take(length), &mut file)?;
        }
        Ok(())
    }
}

impl Stored {
    /// Reads and removes a mark, which the task may have replaced by anything.
    fn take(path: &Path) -> io::Result<Stored> {
        let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK;
        let mut content =
            BufReader::new(File::options().read(true).custom_flags(flags).open(path)?);
        fs::remove_file(path)?;

        let mut length = [0; 8];
        content.read_exact(&mut length)?;
        let mut hash = [0; 32];
        content.read_exact(&mut hash)?;
        let mut masked = [0];
        content.read_exact(&mut masked)?;
        let is_masked = masked != [0];
        let node = read_name(&mut content)?;
        let name = read_name(&mut content)?;
        Ok(Stored {
            length: u64::from_le_bytes(length),
            hash: hash.to_vec(),
            is_masked,
            node,
            name,
            content,
        })
    }

    /// Whether this file has what the marked one had.
    fn fits(&self, file: &File) -> bool {
        hash_before(file, self.length).is_ok_and(|hash| hash == self.hash)
    }
}

fn read_name(from: impl BufRead) -> io::Result<String> {
    let mut name = Vec::new();
    from.take(NAME_BYTES_MAX).read_until(0, &mut name)?;
    name.pop();
    String::from_utf8(name).map_err(io::Error::other)
}

/// A hash that identifies a file up to this length. It fails if the file is shorter.
fn hash_before(file: &File, length: u64) -> io::Result<Vec<u8>> {
    let start = length.saturating_sub(TAIL_BYTES);
    let mut tail = vec![0; (length - start) as usize];
    file.read_exact_at(&mut tail, start)?;
    Ok(Sha256::digest(&tail).to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROWS: &str = "1\n2\n";

    fn place(dir: &Path, name: &str) -> Place {
        Place { name: dir.join(name).display().to_string(), ..Place::default() }
    }

    /// Leaves a mark after `ROWS`.
    fn mark(dir: &Path, place: Place) {
        fs::write(&place.name, ROWS).unwrap();
        OutputMark::resume(dir, place).unwrap().unwrap().leave(false).unwrap();
    }

    /// Whether an attempt that finds this content in its file may go on, and what the file has then.
    fn resume(dir: &Path, place: Place, found: &str) -> (bool, String) {
        let name = place.name.clone();
        fs::write(&name, found).unwrap();
        let goes_on = OutputMark::resume(dir, place).is_ok();
        assert!(!dir.join(NAME).exists());
        (goes_on, fs::read_to_string(name).unwrap())
    }

    #[test]
    fn only_the_file_that_was_marked_is_continued() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        mark(dir, place(dir, "out"));
        assert_eq!(resume(dir, place(dir, "out"), "1\n2\n3\n"), (true, ROWS.to_owned()));
        for other in ["other rows", "1", ""] {
            mark(dir, place(dir, "out"));
            assert_eq!(resume(dir, place(dir, "out"), other), (false, other.to_owned()));
        }
    }

    #[test]
    fn a_file_with_a_new_name_begins_with_the_marked_part() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let old = dir.join("old");
        mark(dir, place(dir, "old"));
        fs::write(&old, "1\n2\n3\n").unwrap();
        assert_eq!(resume(dir, place(dir, "new"), "stale"), (true, ROWS.to_owned()));

        mark(dir, place(dir, "old"));
        fs::remove_file(&old).unwrap();
        assert_eq!(resume(dir, place(dir, "new"), ""), (false, String::new()));

        mark(dir, place(dir, "old"));
        fs::remove_file(&old).unwrap();
        std::os::unix::fs::symlink("/dev/null", &old).unwrap();
        assert_eq!(resume(dir, place(dir, "new"), ""), (true, String::new()));
    }

    #[test]
    fn data_with_a_masked_secret_is_not_continued() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        fs::write(dir.join("out"), ROWS).unwrap();
        OutputMark::resume(dir, place(dir, "out")).unwrap().unwrap().leave(true).unwrap();
        assert_eq!(resume(dir, place(dir, "out"), ROWS), (false, ROWS.to_owned()));
    }

    #[test]
    fn a_temporary_file_travels_with_the_mark() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        mark(dir, Place { is_temporary: true, ..place(dir, "out") });
        assert_eq!(resume(dir, place(dir, "out"), ""), (true, ROWS.to_owned()));
    }

    #[test]
    fn a_file_for_each_node_has_only_what_was_written_there() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let on = |node: &str| Place { node: node.to_owned(), ..place(dir, node) };
        mark(dir, on("a"));
        assert_eq!(resume(dir, on("b"), "0\n"), (true, "0\n".to_owned()));
    }
}
