//! What is stored for each destination, so that forwarding resumes where it was.
//!
//! ```text
//! HASH.cursor    "windlass cursor" 15 | version 1 | crc of the rest 4 | Stored
//! ```

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use prost::Message as _;
use segments::{Chunk, Cursor, Entry, ReadPosition, Stream};
use system::durable;

use crate::lines::Lines;

const HEADER: [u8; 16] = *b"windlass cursor\x01";

/// How far a destination has got.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct State {
    pub(crate) cursor: Cursor,
    /// What lies before the cursor and was not sent yet.
    pub(crate) lines: Lines,
    /// The time in the name of the last object. It only grows, whatever the clock does.
    pub(crate) named_us: u64,
    /// How many gaps were marked.
    pub(crate) gaps: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Stored {
    #[prost(string, tag = "1")]
    identity: String,
    #[prost(bytes, tag = "2")]
    cursor: Vec<u8>,
    #[prost(message, repeated, tag = "3")]
    lines: Vec<StoredLine>,
    #[prost(uint64, tag = "4")]
    named_us: u64,
    #[prost(uint64, tag = "5")]
    gaps: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct StoredLine {
    #[prost(message, required, tag = "1")]
    attempt: proto::job::Attempt,
    #[prost(bool, tag = "2")]
    is_stderr: bool,
    #[prost(uint64, tag = "3")]
    time_us: u64,
    #[prost(uint64, tag = "4")]
    position: u64,
    #[prost(bytes, tag = "5")]
    data: Vec<u8>,
}

impl State {
    /// The stored state of a destination; the beginning if it has none.
    pub(crate) fn load(dir: &Path, identity: &str) -> io::Result<State> {
        match fs::read(path(dir, identity)) {
            Ok(bytes) => State::decode(&bytes, identity).ok_or(io::ErrorKind::InvalidData.into()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(State::default()),
            Err(error) => Err(error),
        }
    }

    fn decode(bytes: &[u8], identity: &str) -> Option<State> {
        let (crc, rest) = bytes.strip_prefix(&HEADER)?.split_first_chunk()?;
        let is_whole = u32::from_le_bytes(*crc) == crc32c::crc32c(rest);
        let stored =
            Stored::decode(rest).ok().filter(|one| is_whole && one.identity == identity)?;
        let line = |StoredLine { attempt, is_stderr, time_us, position, data }| {
            let stream = if is_stderr { Stream::Stderr } else { Stream::Stdout };
            let chunk = Chunk { attempt: attempt.into(), stream, time_us, data };
            ((chunk.attempt, stream), Entry { chunk, position, after: ReadPosition::default() })
        };
        Some(State {
            cursor: Cursor::from_bytes(&stored.cursor)?,
            lines: Lines(stored.lines.into_iter().map(line).collect()),
            named_us: stored.named_us,
            gaps: stored.gaps,
        })
    }

    /// Replaces the stored state. A power failure may bring back the one before, but no empty file,
    /// after which all output would be sent again.
    pub(crate) fn store(&self, dir: &Path, identity: &str) -> io::Result<()> {
        let line = |Entry { chunk, position, .. }: &Entry| StoredLine {
            attempt: chunk.attempt.into(),
            is_stderr: chunk.stream == Stream::Stderr,
            time_us: chunk.time_us,
            position: *position,
            data: chunk.data.clone(),
        };
        let stored = Stored {
            identity: identity.to_owned(),
            cursor: self.cursor.to_bytes(),
            lines: self.lines.0.values().map(line).collect(),
            named_us: self.named_us,
            gaps: self.gaps,
        };
        let rest = stored.encode_to_vec();
        let path = path(dir, identity);
        create_directory_of(&path)?;
        let bytes = [&HEADER[..], &crc32c::crc32c(&rest).to_le_bytes(), &rest].concat();
        durable::write_by_way_of(path.with_extension("new"), &path, durable::PRIVATE, &bytes)
    }
}

fn path(dir: &Path, identity: &str) -> PathBuf {
    dir.join(format!("{:08x}.cursor", crc32c::crc32c(identity.as_bytes())))
}

/// Opens or creates a file that only the node's user can read, as all output.
pub(crate) fn private_file(path: &Path, how: &mut OpenOptions) -> io::Result<fs::File> {
    create_directory_of(path)?;
    how.create(true).mode(0o600).open(path)
}

fn create_directory_of(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path.parent().unwrap_or(path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parcel::examples::entry;

    #[test]
    fn a_state_comes_back_with_its_unfinished_lines_unless_it_is_damaged() {
        let (dir, mut state) = (tempfile::tempdir().unwrap(), State::default());
        state.lines.split(vec![entry(Stream::Stderr, 5, b"be")], &[], 100);
        state.store(dir.path(), "a").unwrap();
        assert_eq!(State::load(dir.path(), "b").unwrap(), State::default());
        let mut again = State::load(dir.path(), "a").unwrap();
        let lines = again.lines.split(vec![entry(Stream::Stderr, 7, b"gun\n")], &[], 100);
        assert_eq!((lines[0].position, &lines[0].chunk.data[..]), (5, &b"begun"[..]));
        let good = fs::read(path(dir.path(), "a")).unwrap();
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1;
            assert_eq!((State::decode(&bad, "a"), State::decode(&good[..at], "a")), (None, None));
        }
    }
}
