//! Reading parts, including damaged ones.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use super::{Flushes, Part, Summaries, Summary, TRAILER_BYTES, TRAILER_MAGIC};
use crate::block::{self, HEADER_BYTES, Kind, MAGIC, Meta, Table};
use crate::bytes::Decoder;
use crate::ranges::Ranges;

/// Bytes read at once while searching for blocks.
const SEARCH_BYTES: usize = 64 << 10;

impl Part {
    pub(super) fn new(
        path: PathBuf,
        flushes: Flushes,
        file: File,
        bytes: u64,
        cover: Ranges,
        oldest_ms: u64,
        metas: Vec<Meta>,
    ) -> Part {
        let mut tables: [Vec<Meta>; Kind::TABLES.len()] = Default::default();
        for meta in metas {
            if let Some(at) = Kind::TABLES.iter().position(|table| *table == meta.kind) {
                tables[at].push(meta);
            }
        }
        for table in &mut tables {
            table.sort_by_key(|meta| (meta.first, meta.last, meta.crc));
            // Damage can make a block appear twice; its rows must be read only once.
            table.dedup_by_key(|meta| (meta.first, meta.last, meta.crc, meta.rows));
            table.shrink_to_fit();
        }

        Part {
            flushes,
            path,
            file,
            tables,
            cover,
            oldest_ms,
            bytes,
            damaged: AtomicBool::new(false),
            dead_bytes: AtomicU64::new(0),
            cached: Mutex::default(),
            partly_decoded: AtomicU64::new(0),
            summaries: Mutex::default(),
            blocks_read: AtomicU64::new(0),
        }
    }

    /// Opens a part; `Ok(None)` if it is so damaged that its covered entries are unknown.
    pub(crate) fn open(path: &Path, flushes: Flushes) -> io::Result<Option<Part>> {
        let file = File::open(path)?;
        let bytes = file.metadata()?.len();
        let path = path.to_owned();

        if let Some(index) = find_index(&file, bytes)
            && let Some((cover, oldest_ms, metas)) = read_index(&file, &index, bytes)
        {
            let oldest_ms = if metas.iter().any(|meta| meta.kind == Kind::Heads) {
                oldest_ms
            } else {
                u64::MAX
            };
            let part = Part::new(path, flushes, file, bytes, cover, oldest_ms, metas);
            *part.summaries() = read_summaries(&part.file, &index, bytes).unwrap_or_default();
            if part.blocks_overrun() {
                part.mark_damaged();
            }
            return Ok(Some(part));
        }

        // The index is damaged, so the blocks have to be searched for.
        let metas = search(&file, bytes);
        let cover = metas.iter().find(|meta| meta.kind == Kind::Cover).and_then(|meta| {
            let raw = meta.unpack(&payload(&file, meta, bytes)?)?;
            Ranges::read(&mut Decoder(&raw))
        });
        let Some(cover) = cover else { return Ok(None) };
        let part = Part::new(path, flushes, file, bytes, cover, 0, metas);
        part.mark_damaged();
        Ok(Some(part))
    }

    fn blocks_overrun(&self) -> bool {
        self.all_blocks().any(|meta| meta.offset.saturating_add(meta.bytes()) > self.bytes)
    }

    /// The payload of a block as stored; `None` if it cannot be read or is damaged.
    pub(crate) fn payload(&self, meta: &Meta) -> Option<Vec<u8>> {
        let payload = payload(&self.file, meta, self.bytes)?;
        (crc32c::crc32c(&payload) == meta.crc).then_some(payload)
    }

    /// The rows of a block, from the cache if possible; `None` if it cannot be read or is damaged.
    ///
    /// Whoever asks for one of its runs often asks for the next one too, as `sacct` does.
    /// With `only_runs`, the rows of other runs may be missing.
    pub(crate) fn cached_rows<T: Table>(
        &self,
        meta: &Meta,
        is_for_one_run: bool,
        only_runs: Option<&[u64]>,
    ) -> Option<Arc<Vec<T::Row>>> {
        let has_neighbors = is_for_one_run && meta.first.run < meta.last.run;
        if !T::IS_CACHED && !has_neighbors {
            return self.read_rows::<T>(meta).map(Arc::new);
        }
        let cached = || self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        let found = cached().get(T::KIND, meta.offset);
        if let Some(rows) = found
            && let Ok(rows) = rows.downcast()
        {
            return Some(rows);
        }

        // Decoding all heads for the cache pays only once the same block is asked for again.
        if let Some(runs) = only_runs
            && T::KIND == Kind::Heads
            && self.partly_decoded.swap(meta.offset, Ordering::Relaxed) != meta.offset
        {
            self.blocks_read.fetch_add(1, Ordering::Relaxed);
            let payload = payload(&self.file, meta, self.bytes)?;
            return block::rows_of_runs::<T>(meta, &payload, runs).map(Arc::new);
        }

        let rows = Arc::new(self.read_rows::<T>(meta)?);
        cached().insert(T::KIND, meta.offset, rows.clone());
        Some(rows)
    }

    /// Frees the blocks that were only cached for their neighbors.
    pub(crate) fn forget_neighbors(&self) {
        self.cached.lock().unwrap_or_else(PoisonError::into_inner).forget_neighbors();
    }

    /// The rows of a block, read from disk; `None` if it cannot be read or is damaged.
    pub(crate) fn read_rows<T: Table>(&self, meta: &Meta) -> Option<Vec<T::Row>> {
        self.blocks_read.fetch_add(1, Ordering::Relaxed);
        block::rows::<T>(meta, &payload(&self.file, meta, self.bytes)?)
    }
}

fn payload(file: &File, meta: &Meta, file_bytes: u64) -> Option<Vec<u8>> {
    let end = meta.offset.checked_add(meta.bytes())?;
    if end > file_bytes {
        return None;
    }
    let mut payload = vec![0; meta.stored as usize];
    file.read_exact_at(&mut payload, meta.offset + HEADER_BYTES as u64).ok()?;
    Some(payload)
}

/// The header of the index block, which the trailer points to.
fn find_index(file: &File, bytes: u64) -> Option<Meta> {
    let mut trailer = [0; TRAILER_BYTES as usize];
    let trailer_at = bytes.checked_sub(TRAILER_BYTES)?;
    file.read_exact_at(&mut trailer, trailer_at).ok()?;
    let (offset, rest) = trailer.split_first_chunk::<8>()?;
    let crc = crc32c::crc32c(offset).to_le_bytes();
    if rest[..4] != crc || rest[4..] != TRAILER_MAGIC {
        return None;
    }
    let at = u64::from_le_bytes(*offset);
    header(file, at).filter(|meta| meta.kind == Kind::Index)
}

/// The content of the index block: the covered entries, when the oldest run ended, and the headers
/// of all blocks.
fn read_index(file: &File, index: &Meta, bytes: u64) -> Option<(Ranges, u64, Vec<Meta>)> {
    let raw = index.unpack(&payload(file, index, bytes.checked_sub(TRAILER_BYTES)?)?)?;
    let mut raw = Decoder(&raw);
    let cover = Ranges::read(&mut raw)?;
    let oldest_ms = raw.number()?;
    let mut metas = Vec::new();
    for _ in 0..raw.count()? {
        let offset = raw.number()?;
        metas.push(Meta::parse(raw.take(HEADER_BYTES)?, offset)?);
    }
    raw.is_empty().then_some((cover, oldest_ms, metas))
}

/// The summaries that follow the index; `None` if they are missing or damaged.
fn read_summaries(file: &File, index: &Meta, bytes: u64) -> Option<Summaries> {
    let at = index.offset.checked_add(index.bytes())?;
    let meta = header(file, at).filter(|meta| meta.kind == Kind::Summaries)?;
    let raw = meta.unpack(&payload(file, &meta, bytes)?)?;

    let mut raw = Decoder(&raw);
    let mut summaries = Summaries::new();
    while !raw.is_empty() {
        summaries.insert(raw.number()?, Arc::new(Summary::read(&mut raw)?));
    }
    Some(summaries)
}

fn header(file: &File, at: u64) -> Option<Meta> {
    let mut header = [0; HEADER_BYTES];
    file.read_exact_at(&mut header, at).ok()?;
    Meta::parse(&header, at)
}

/// Searches the file for blocks, skipping everything else.
fn search(file: &File, bytes: u64) -> Vec<Meta> {
    let mut found = Vec::new();
    let mut at = 0;
    while at < bytes {
        match header(file, at) {
            Some(meta) => {
                // The header has a checksum, so its length can be trusted; a truncated payload is
                // noticed when it is read.
                at = at.saturating_add(meta.bytes());
                found.push(meta);
            }
            None => match next_magic(file, at + 1, bytes) {
                Some(next) => at = next,
                None => break,
            },
        }
    }
    found
}

fn next_magic(file: &File, mut at: u64, bytes: u64) -> Option<u64> {
    let mut buffer = vec![0; SEARCH_BYTES];
    while at + (MAGIC.len() as u64) <= bytes {
        let length = usize::try_from(bytes - at).unwrap_or(usize::MAX).min(SEARCH_BYTES);
        file.read_exact_at(&mut buffer[..length], at).ok()?;
        if let Some(here) = buffer[..length].windows(MAGIC.len()).position(|four| four == MAGIC) {
            return Some(at + here as u64);
        }
        at += (length - (MAGIC.len() - 1)) as u64;
    }
    None
}
