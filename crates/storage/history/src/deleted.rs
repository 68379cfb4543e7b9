//! Deleted runs that may still be in parts: readers skip them, and merges remove them.
//!
//! They are logged beside the parts, so that they stay deleted after a crash. If the log is
//! damaged, runs reappear until they are deleted again. There is at most one range more than there
//! are runs left.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::block::{self, HEADER_BYTES, Key, Kind, Meta};
use crate::bytes::{Decoder, Encoder};
use crate::fact::StateSet;
use crate::ranges::Ranges;

pub(crate) const NAME: &str = "gone.log";
const INTERIM: &str = "gone.tmp";
/// The log is rewritten when it exceeds its useful content by this much.
const WASTE_BYTES: u64 = 1 << 20;

#[derive(Debug)]
pub(crate) struct DeletedRuns {
    dir: PathBuf,
    pub(crate) runs: Ranges,
    /// The open log; `None` until something is added.
    log: Option<File>,
    bytes: u64,
}

impl DeletedRuns {
    pub(crate) fn open(dir: &Path) -> io::Result<DeletedRuns> {
        let bytes = match fs::read(dir.join(NAME)) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            Err(error) => return Err(error),
        };
        let mut deleted =
            DeletedRuns { dir: dir.to_owned(), runs: Ranges::default(), log: None, bytes: 0 };
        let mut rest = &bytes[..];
        while let Some((runs, length)) = first_record(rest) {
            deleted.runs.extend(&runs);
            rest = &rest[length..];
        }
        deleted.bytes = bytes.len() as u64;
        if !rest.is_empty() {
            tracing::warn!(
                dir = %dir.display(),
                "the list of deleted runs is damaged at its end; some may show until they are deleted again"
            );
            deleted.rewrite()?;
        }
        Ok(deleted)
    }

    /// Adds runs durably.
    pub(crate) fn add(&mut self, runs: &Ranges) -> io::Result<()> {
        let record = record(runs);
        if self.bytes + record.len() as u64 > WASTE_BYTES + 32 * self.runs.len() as u64 {
            self.runs.extend(runs);
            return self.rewrite();
        }
        if self.log.is_none() {
            let path = self.dir.join(NAME);
            self.log = Some(OpenOptions::new().append(true).create(true).open(path)?);
            system::durable::sync_directory(&self.dir)?;
        }
        let log = self.log.as_mut().expect("it was opened above");
        let written = log.write_all(&record).and_then(|()| log.sync_data());
        if written.is_err() {
            // Truncates the failed write, which would hide the records after it.
            let _ = log.set_len(self.bytes);
            self.log = None;
            return written;
        }
        self.bytes += record.len() as u64;
        self.runs.extend(runs);
        Ok(())
    }

    fn rewrite(&mut self) -> io::Result<()> {
        self.log = None;
        let interim = self.dir.join(INTERIM);
        let record = record(&self.runs);
        system::durable::write_by_way_of(
            interim,
            &self.dir.join(NAME),
            system::durable::USUAL,
            &record,
        )?;
        self.bytes = record.len() as u64;
        Ok(())
    }
}

fn record(runs: &Ranges) -> Vec<u8> {
    let mut out = Encoder::default();
    runs.write(&mut out);
    block::pack(Kind::DeletedRuns, out.0, 0, Key::MIN, Key::MIN, StateSet::default(), 0).1
}

fn first_record(bytes: &[u8]) -> Option<(Ranges, usize)> {
    let (header, rest) = bytes.split_at_checked(HEADER_BYTES)?;
    let meta = Meta::parse(header, 0).filter(|meta| meta.kind == Kind::DeletedRuns)?;
    let payload = rest.get(..meta.stored as usize)?;
    let runs = Ranges::read(&mut Decoder(&meta.unpack(payload)?))?;
    Some((runs, HEADER_BYTES + payload.len()))
}
