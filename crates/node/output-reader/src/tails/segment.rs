//! A file of tails and its name.
//!
//! ```text
//! NNNNNNNN.tails               being written, or left by a process that ended
//! NNNNNNNN-FIRST-LAST.tails    sealed; contains runs from FIRST to LAST
//! ```
//!
//! No process appends to the file of another one, so a partial record always stays at the end of
//! its file.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::ops::RangeInclusive;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::Path;
use std::{fmt, io};

use model::RunId;
use prost::Message as _;
use proto::session::Tail;

use super::format::{self, HEADER, Header, TAIL_BYTES_MAX};

/// Output is private to the user that runs the node.
const PRIVATE_FILE: u32 = 0o600;
const PRIVATE_DIR: u32 = 0o700;

/// The name of a file of tails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SegmentName {
    pub(super) number: u32,
    /// The range of runs, once the file is sealed.
    runs: Option<RangeInclusive<u64>>,
}

impl SegmentName {
    fn parse(text: &str) -> Option<SegmentName> {
        let mut parts = text.strip_suffix(".tails")?.split('-');
        let number = parts.next()?.parse().ok()?;
        let runs = match parts.next() {
            None => None,
            Some(first) => Some(first.parse().ok()?..=parts.next()?.parse().ok()?),
        };
        let name = SegmentName { number, runs };
        (name.to_string() == text).then_some(name)
    }

    /// Whether the file may contain tails of this run.
    pub(super) fn may_contain(&self, run: RunId) -> bool {
        self.runs.as_ref().is_none_or(|runs| runs.contains(&run.0))
    }

    /// Whether the file may contain tails of any of these runs.
    pub(super) fn may_contain_any(&self, wanted: &BTreeSet<u64>) -> bool {
        self.runs.clone().is_none_or(|runs| runs.is_empty() || wanted.range(runs).next().is_some())
    }
}

impl fmt::Display for SegmentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.runs {
            None => write!(f, "{:08}.tails", self.number),
            Some(runs) => write!(f, "{:08}-{}-{}.tails", self.number, runs.start(), runs.end()),
        }
    }
}

/// Creates the directory, unless it exists.
pub(super) fn create_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(PRIVATE_DIR).create(dir)
}

/// The files in a directory, which need not exist.
pub(super) fn names(dir: &Path) -> impl Iterator<Item = SegmentName> + use<> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| SegmentName::parse(entry.file_name().to_str()?))
}

/// Reads the tail at this offset; `None` if it is damaged.
pub(super) fn read(path: &Path, offset: u64) -> Option<Tail> {
    let file = File::open(path).ok()?;
    let mut header = [0; HEADER];
    file.read_exact_at(&mut header, offset).ok()?;
    let header = Header::decode(&header)?;
    let length = header.length as usize;
    let mut payload = vec![0; if length <= TAIL_BYTES_MAX { length } else { return None }];
    file.read_exact_at(&mut payload, offset + HEADER as u64).ok()?;
    header.matches(&payload).then(|| Tail::decode(&*payload).ok()).flatten()
}

/// The file being written.
#[derive(Debug)]
pub(super) struct Segment {
    name: SegmentName,
    file: File,
    bytes: u64,
    runs: Option<RangeInclusive<u64>>,
}

impl Segment {
    /// Creates the next file, and seals those left by earlier processes.
    pub(super) fn begin(dir: &Path) -> io::Result<Segment> {
        create_dir(dir)?;
        let all: Vec<SegmentName> = names(dir).collect();
        for name in all.iter().filter(|name| name.runs.is_none()) {
            let bytes = fs::read(dir.join(name.to_string()))?;
            let runs = format::headers(&bytes)
                .fold(None, |runs, (_, header)| Some(extended(runs, header.attempt.element.run)));
            seal(dir, name, runs)?;
        }
        let number = all.iter().map(|name| name.number).max().unwrap_or(0).saturating_add(1);
        let name = SegmentName { number, runs: None };
        let path = dir.join(name.to_string());
        let file = OpenOptions::new().write(true).create_new(true).mode(PRIVATE_FILE).open(path)?;
        Ok(Segment { name, file, bytes: 0, runs: None })
    }

    pub(super) fn number(&self) -> u32 {
        self.name.number
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn append(&mut self, header: &Header, payload: &[u8]) -> io::Result<()> {
        let mut record = header.encode().to_vec();
        record.extend_from_slice(payload);
        self.file.write_all_at(&record, self.bytes)?;
        self.bytes += record.len() as u64;
        self.runs = Some(extended(self.runs.take(), header.attempt.element.run));
        Ok(())
    }

    /// Seals the file: nothing is appended any more.
    pub(super) fn seal(self, dir: &Path) -> io::Result<()> {
        seal(dir, &self.name, self.runs)
    }
}

/// Renames a file to its sealed name, or deletes it if it is empty.
fn seal(dir: &Path, name: &SegmentName, runs: Option<RangeInclusive<u64>>) -> io::Result<()> {
    let path = dir.join(name.to_string());
    match runs {
        None => fs::remove_file(path),
        runs => fs::rename(path, dir.join(SegmentName { number: name.number, runs }.to_string())),
    }
}

fn extended(runs: Option<RangeInclusive<u64>>, run: RunId) -> RangeInclusive<u64> {
    match runs {
        None => run.0..=run.0,
        Some(runs) => run.0.min(*runs.start())..=run.0.max(*runs.end()),
    }
}
