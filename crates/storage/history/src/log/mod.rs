//! An append-only log of records, such as the audit. Logs are separate from the parts, because they
//! have their own retention.
//!
//! Records are added together with the facts of their journal entry, but written first, so that
//! history's durable index never covers a record that is not on disk. A replayed entry is
//! recognized by its index and not written again. The log is a sequence of files made of blocks;
//! the oldest file is removed when the log is too large or the file too old.
//!
//! It must never omit a matching record without reporting the damage.

mod after;
mod block;
mod keys;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub use after::RecordsAfter;
use block::Entry;
pub use block::Position;
use keys::KeyIndex;

use crate::bytes::{Decoder, Encoder};

/// The approximate size of a file.
const FILE_BYTES: u64 = 8 << 20;
/// The maximum size of all files.
const BYTES_MAX: u64 = 512 << 20;
/// Records in one block.
const ENTRIES_MAX: usize = 2048;
/// Files to search for one page.
const FILES_PER_PAGE: usize = 4;
/// How long records are kept if there is space: 400 days, in milliseconds.
const RETENTION_MS: u64 = 400 * 86_400_000;

/// What a log stores.
pub(crate) trait Record: Clone {
    /// The name of the log: of its directory, and the extension of its files.
    const NAME: &'static str;

    /// When it was made, Unix milliseconds. This never decreases from one record to the next.
    fn time_ms(&self) -> u64;

    /// Approximate bytes of memory outside of the value itself.
    fn heap_bytes(&self) -> usize;

    /// Encodes everything but the time.
    fn encode(&self, to: &mut Encoder);

    /// The reverse of [`Record::encode`].
    fn decode(time_ms: u64, from: &mut Decoder<'_>) -> Option<Self>;

    /// Moves past an encoded record, much faster than decoding it. Returns its key: the value that
    /// records are most often searched by.
    fn skip<'a>(from: &mut Decoder<'a>) -> Option<&'a [u8]>;
}

/// Selects records.
pub(crate) trait Filter<T> {
    /// Older records do not match, Unix milliseconds.
    fn since_ms(&self) -> u64;

    /// The key that all matching records have, if there is one.
    fn key(&self) -> Option<&str> {
        None
    }

    /// Whether a record matches, apart from its time.
    fn matches(&self, record: &T) -> bool;
}

/// A page of records, latest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogPage<T> {
    /// Each with its position. There may be fewer than requested even if more pages follow.
    pub records: Vec<(Position, T)>,
    /// The next page has the records before this position; `None` on the last page.
    pub next: Option<Position>,
    /// Damaged sections of the files, which may have contained matching records.
    pub damaged: u64,
}

/// A log.
pub(crate) struct Log<T> {
    dir: PathBuf,
    inner: Mutex<Inner<T>>,
}

struct Inner<T> {
    /// The first journal index of each file, in order.
    files: Vec<u64>,
    /// The keys of the files that have been examined; `None` for a damaged file.
    keys: BTreeMap<u64, Option<Arc<KeyIndex>>>,
    /// The length of the last file's undamaged part.
    length: u64,
    /// The highest journal index ever added.
    last: u64,
    /// The highest journal index with a record in a file.
    written: u64,
    unwritten: Vec<Entry<T>>,
    unwritten_bytes: usize,
    /// The age of files counts up to this time at most, even if records are dated later.
    latest_ms: u64,
}

impl<T: Record> Log<T> {
    pub(crate) fn open(dir: PathBuf) -> io::Result<Log<T>> {
        let mut inner = Inner {
            files: Self::list_files(&dir)?,
            keys: BTreeMap::new(),
            length: 0,
            last: 0,
            written: 0,
            unwritten: Vec::new(),
            unwritten_bytes: 0,
            latest_ms: u64::MAX,
        };

        // Find the last record, in the newest file that has one.
        for (nth, first) in inner.files.iter().rev().enumerate() {
            let bytes = fs::read(dir.join(file_name::<T>(*first)))?;
            let found = block::blocks(&bytes);
            if nth == 0 {
                inner.length = found.last().map_or(0, |block| block.end as u64);
                if inner.length < bytes.len() as u64 {
                    tracing::warn!(
                        dir = %dir.display(),
                        "the end of the {} is incomplete; it is rewritten from the entries that the journal still has", T::NAME
                    );
                }
            }
            if let Some(last) = found.last() {
                inner.last = last.last.0;
                inner.written = inner.last;
                break;
            }
        }
        Ok(Log { dir, inner: Mutex::new(inner) })
    }

    /// The first journal index of each file in the directory, in order.
    fn list_files(dir: &Path) -> io::Result<Vec<u64>> {
        let entries = match fs::read_dir(dir) {
            Ok(entries) => entries,
            // The directory is created with the first file.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(error),
        };

        let mut files = Vec::new();
        for entry in entries {
            files.extend(entry?.file_name().to_str().and_then(parse_name::<T>));
        }
        files.sort_unstable();
        Ok(files)
    }

    /// Adds the records of a journal entry, unless they have been added before.
    pub(crate) fn add(&self, index: u64, records: Vec<T>) {
        let mut inner = self.lock();
        if index <= inner.last {
            return;
        }
        inner.last = index;
        for (record, nth) in records.into_iter().zip(0..) {
            inner.unwritten_bytes += size_of::<Entry<T>>() + record.heap_bytes();
            inner.unwritten.push(Entry { at: (index, nth), record });
        }
    }

    /// The files, each with its path below the directory of history.
    pub(crate) fn paths(&self) -> Vec<(String, PathBuf)> {
        let files = self.lock().files.clone();
        let named =
            |first: &u64| (format!("{}/{}", T::NAME, file_name::<T>(*first)), self.path(*first));
        files.iter().map(named).collect()
    }

    /// Replaces this log by another one, whose files have taken the place of its own.
    pub(crate) fn replace(&self, other: Log<T>) {
        *self.lock() = other.inner.into_inner().unwrap_or_else(PoisonError::into_inner);
    }

    /// Approximate bytes of memory that wait to be written.
    pub(crate) fn pending(&self) -> usize {
        self.lock().unwritten_bytes
    }

    /// Writes all waiting records durably. After an error they are still there.
    pub(crate) fn flush(&self) -> io::Result<()> {
        let mut inner = self.lock();
        if inner.unwritten.is_empty() {
            return Ok(());
        }

        let first = inner.unwritten[0].at.0;
        let is_new = inner.files.is_empty() || inner.length >= FILE_BYTES;
        let name = if is_new { first } else { inner.files[inner.files.len() - 1] };
        let start = if is_new { 0 } else { inner.length };
        if is_new && inner.files.is_empty() {
            fs::create_dir_all(&self.dir)?;
            system::durable::sync_directory(self.dir.parent().unwrap_or(&self.dir))?;
        }

        let path = self.path(name);
        let file = OpenOptions::new().create(true).truncate(false).write(true).open(&path)?;
        // The end of the file may contain an incomplete write from before a crash.
        file.set_len(start)?;
        let written = write_blocks(&file, start, &inner.unwritten);
        if written.is_err() {
            // Otherwise readers would find the partly written records twice, and a damaged end.
            let _ = file.set_len(start);
        }
        let length = written?;
        if is_new {
            system::durable::sync_directory(&self.dir)?;
            if inner.files.last() != Some(&name) {
                inner.files.push(name);
            }
        }

        inner.length = length;
        inner.written = inner.unwritten.last().map_or(inner.written, |entry| entry.at.0);
        let now_ms = inner.unwritten.last().map_or(0, |entry| entry.record.time_ms());
        let now_ms = now_ms.min(inner.latest_ms);
        inner.unwritten.clear();
        inner.unwritten_bytes = 0;
        if is_new {
            self.remove_old_files(&mut inner, now_ms);
        }
        Ok(())
    }

    /// Tells the time, so that a record from a clock that is ahead does not make all others old.
    pub(crate) fn set_time(&self, now_ms: u64) {
        self.lock().latest_ms = now_ms;
    }

    /// Removes the oldest files while the log is too large or they are too old.
    fn remove_old_files(&self, inner: &mut Inner<T>, now_ms: u64) {
        while inner.files.len() > 1 {
            let too_many = inner.files.len() as u64 * FILE_BYTES > BYTES_MAX;
            let oldest = self.path(inner.files[0]);
            let is_old = || {
                let bytes = fs::read(&oldest).unwrap_or_default();
                let last = block::blocks(&bytes).last().map_or(0, |block| block.last_ms);
                last.saturating_add(RETENTION_MS) < now_ms
            };
            if !too_many && !is_old() {
                return;
            }
            // If a file cannot be removed, the next new file triggers another attempt.
            if let Err(error) = fs::remove_file(&oldest) {
                return tracing::warn!(%error, path = %oldest.display(), "cannot remove old {}", T::NAME);
            }
            let removed = inner.files.remove(0);
            inner.keys.remove(&removed);
        }
    }

    /// At most `limit` records before `before`, latest first.
    pub(crate) fn page(
        &self,
        filter: &impl Filter<T>,
        before: Option<Position>,
        limit: usize,
    ) -> LogPage<T> {
        let before = before.unwrap_or((u64::MAX, u32::MAX));
        let mut page = LogPage { records: Vec::new(), next: None, damaged: 0 };

        let files = {
            let inner = self.lock();
            for entry in inner.unwritten.iter().rev().filter(|entry| entry.at < before) {
                if !page.take(entry.clone(), filter, limit) {
                    return page;
                }
            }

            let may_match = |first: &u64| match (inner.keys.get(first), filter.key()) {
                (Some(Some(keys)), Some(key)) => keys.may_contain(key),
                _ => true,
            };
            inner.files.iter().copied().filter(may_match).collect::<Vec<u64>>()
        };

        let mut scanned_to = None;
        for (nth, first) in files.iter().rev().filter(|first| **first <= before.0).enumerate() {
            if nth == FILES_PER_PAGE {
                page.next = scanned_to;
                return page;
            }
            let bytes = self.read_blocks(*first, filter.key());
            if !page.read(&bytes, filter, before, limit) {
                return page;
            }
            scanned_to = Some((*first, 0));
        }
        page
    }

    fn path(&self, first: u64) -> PathBuf {
        self.dir.join(file_name::<T>(first))
    }

    fn lock(&self) -> MutexGuard<'_, Inner<T>> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> LogPage<T> {
    /// Adds the matching records of a file, latest first; returns false when the page is full.
    fn read(
        &mut self,
        bytes: &[u8],
        filter: &impl Filter<T>,
        before: Position,
        limit: usize,
    ) -> bool
    where
        T: Record,
    {
        let blocks = block::blocks(bytes);
        let whole: usize = blocks.iter().map(|block| block.end - block.start).sum();
        self.damaged += u64::from(whole < bytes.len());
        let is_wanted = |key: &[u8]| filter.key().is_none_or(|wanted| wanted.as_bytes() == key);
        for block in blocks.iter().rev().filter(|block| block.first < before) {
            if block.last_ms < filter.since_ms() {
                return false;
            }
            let Some(entries) = block.entries_by_key(bytes, is_wanted) else {
                self.damaged += 1;
                continue;
            };
            for entry in entries.into_iter().rev().filter(|entry| entry.at < before) {
                if !self.take(entry, filter, limit) {
                    return false;
                }
            }
        }
        true
    }

    fn take(&mut self, entry: Entry<T>, filter: &impl Filter<T>, limit: usize) -> bool
    where
        T: Record,
    {
        let Entry { at, record } = entry;
        if record.time_ms() < filter.since_ms() {
            return false;
        }
        if filter.matches(&record) {
            if self.records.len() >= limit {
                self.next = self.records.last().map(|(at, _)| *at);
                return false;
            }
            self.records.push((at, record));
        }
        true
    }
}

/// Writes records durably, beginning at `start`; returns where they end.
fn write_blocks<T: Record>(file: &File, start: u64, entries: &[Entry<T>]) -> io::Result<u64> {
    let mut length = start;
    for entries in entries.chunks(ENTRIES_MAX) {
        let bytes = block::encode(entries);
        file.write_all_at(&bytes, length)?;
        length += bytes.len() as u64;
    }
    file.sync_data()?;
    Ok(length)
}

fn file_name<T: Record>(first: u64) -> String {
    format!("{first:020}.{}", T::NAME)
}

/// Whether this can be the path of a file of the log, below the directory of history.
pub(crate) fn is_path<T: Record>(path: &str) -> bool {
    let name = path.strip_prefix(T::NAME).and_then(|rest| rest.strip_prefix('/'));
    name.is_some_and(|name| {
        parse_name::<T>(name).is_some_and(|first| name == file_name::<T>(first))
    })
}

fn parse_name<T: Record>(name: &str) -> Option<u64> {
    name.strip_suffix(T::NAME)?.strip_suffix('.')?.parse().ok()
}
