//! Holds the output of many elements back, to print it in their order.
//!
//! It waits in a temporary file, since it may be larger than memory.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use model::lines::StreamKey;

/// The most bytes that are read at once.
const PIECE_BYTES: u64 = 256 << 10;

/// What is held back.
#[derive(Default)]
pub(super) struct Ordered {
    file: Option<File>,
    length: u64,
    /// Where the parts of each stream begin and end in the file.
    parts: BTreeMap<StreamKey, Vec<(u64, u64)>>,
    /// The same for the attempts that are no part of the result.
    aside: BTreeMap<StreamKey, Vec<(u64, u64)>>,
}

impl Ordered {
    pub(super) fn add(&mut self, of: StreamKey, bytes: &[u8]) -> io::Result<()> {
        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(tempfile::tempfile().map_err(in_temporary_file)?),
        };
        file.write_all_at(bytes, self.length).map_err(in_temporary_file)?;

        let start = self.length;
        self.length += bytes.len() as u64;
        let parts = self.parts.entry(of).or_default();
        match parts.last_mut() {
            Some((_, end)) if *end == start => *end = self.length,
            _ => parts.push((start, self.length)),
        }
        Ok(())
    }

    /// Takes a stream out of the result.
    pub(super) fn set_aside(&mut self, stream: StreamKey) {
        self.aside.extend(self.parts.remove_entry(&stream));
    }

    /// Passes the result on, by task, index and attempt.
    pub(super) fn print(&self, write: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        self.copy(self.parts.values().flatten(), write)
    }

    /// Passes on what was set aside, each attempt below a line that names it.
    pub(super) fn print_aside(
        &self,
        mut write: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        for ((_, index, attempt, _), parts) in &self.aside {
            let heading = format!(
                "windlass: attempt {attempt} of element {index} was repeated; this was its stdout:\n"
            );
            write(heading.as_bytes())?;
            self.copy(parts.iter(), &mut write)?;
            write(b"\n")?;
        }
        Ok(())
    }

    fn copy<'a>(
        &self,
        parts: impl Iterator<Item = &'a (u64, u64)>,
        mut write: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        let mut piece = Vec::new();
        for &(start, end) in parts {
            for at in (start..end).step_by(PIECE_BYTES as usize) {
                piece.resize((end - at).min(PIECE_BYTES) as usize, 0);
                file.read_exact_at(&mut piece, at).map_err(in_temporary_file)?;
                write(&piece)?;
            }
        }
        Ok(())
    }
}

fn in_temporary_file(error: io::Error) -> io::Error {
    io::Error::other(format!("`--keep-order` needs room in TMPDIR: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_each_element_come_together_and_in_order() {
        let mut ordered = Ordered::default();
        let large = vec![b'x'; PIECE_BYTES as usize + 1];
        for (index, bytes) in [(10, &b"c"[..]), (2, b"a"), (2, &large), (10, b"d"), (2, b"b")] {
            ordered.add((0, index, 1, 1), bytes).unwrap();
        }
        let mut printed = Vec::new();
        ordered.print(|bytes| io::Write::write_all(&mut printed, bytes)).unwrap();
        assert!(printed == [b"a", &large[..], b"bcd"].concat());
    }
}
