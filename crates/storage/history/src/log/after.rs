//! Reading records after a journal index, earliest first, for clients that follow a log.

use std::fs;

use super::block::{self, Entry};
use super::{FILES_PER_PAGE, Filter, Log, Record};

/// Records after a journal index, earliest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordsAfter<T> {
    /// Each with its journal index. All matching records of an entry are returned together.
    pub records: Vec<(u64, T)>,
    /// Everything up to this index was searched.
    pub index: u64,
    /// Damaged sections of the files, which may have contained matching records.
    pub damaged: u64,
}

impl<T: Record> Log<T> {
    /// Records after `after`, in whole journal entries, until there are at least `limit`. If the
    /// records right after it have already been removed, the error is the lowest index to continue
    /// after. 0 stands for the very beginning.
    pub(crate) fn after(
        &self,
        filter: &impl Filter<T>,
        after: u64,
        limit: usize,
    ) -> Result<RecordsAfter<T>, u64> {
        let mut found = RecordsAfter { records: Vec::new(), index: after, damaged: 0 };
        let (files, unwritten, last) = {
            let inner = self.lock();
            let from = inner.unwritten.partition_point(|entry| entry.at.0 <= after);
            let files = if after < inner.written { inner.files.clone() } else { Vec::new() };
            // Unwritten records are cheap to copy: they are flushed within seconds.
            (files, inner.unwritten[from..].to_vec(), inner.last)
        };
        if let Some(first) = files.first().filter(|first| after > 0 && after + 1 < **first) {
            return Err(first - 1);
        }

        let begin = files.partition_point(|first| *first <= after + 1).saturating_sub(1);
        for (nth, first) in files[begin..].iter().enumerate() {
            if nth == FILES_PER_PAGE {
                found.index = found.index.max(first - 1);
                return Ok(found);
            }
            let bytes = fs::read(self.path(*first)).unwrap_or_default();
            if !found.read(&bytes, filter, after, limit) {
                return Ok(found);
            }
        }

        // Records that were flushed in the meantime were already found in their file.
        let seen = found.index;
        for entry in unwritten.into_iter().filter(|entry| entry.at.0 > seen) {
            if !found.take(entry, filter, limit) {
                return Ok(found);
            }
        }

        found.index = found.index.max(last);
        Ok(found)
    }
}

impl<T> RecordsAfter<T> {
    /// Adds the matching records of a file; returns false when there are enough.
    fn read(&mut self, bytes: &[u8], filter: &impl Filter<T>, after: u64, limit: usize) -> bool
    where
        T: Record,
    {
        let blocks = block::blocks(bytes);
        let whole: usize = blocks.iter().map(|block| block.end - block.start).sum();
        self.damaged += u64::from(whole < bytes.len() || bytes.is_empty());
        for block in blocks.iter().filter(|block| block.last.0 > after) {
            let Some(entries) = block.entries(bytes) else {
                self.damaged += 1;
                continue;
            };
            for entry in entries.into_iter().filter(|entry| entry.at.0 > after) {
                if !self.take(entry, filter, limit) {
                    return false;
                }
            }
        }
        true
    }

    /// Adds a record if it matches; returns false when there are enough and a new entry begins.
    fn take(&mut self, entry: Entry<T>, filter: &impl Filter<T>, limit: usize) -> bool
    where
        T: Record,
    {
        let index = entry.at.0;
        if self.records.len() >= limit && index > self.index {
            return false;
        }
        self.index = index;
        if entry.record.time_ms() >= filter.since_ms() && filter.matches(&entry.record) {
            self.records.push((index, entry.record));
        }
        true
    }
}
