//! The format of a segment file: its header, its sync mark and its records.
//!
//! ```text
//!      0  magic, first index, crc
//!   4096  mark, odd turns   ┐ two slots in two blocks, written in turn: a torn write
//!   8192  mark, even turns  ┘ leaves the other one, which is one sync older
//!  12288  records, one behind the other, then zeros to the end of the file
//! ```
//!
//! A mark is written right after the `fdatasync` it describes and before the write is acknowledged, and
//! becomes durable with the next sync. So after a crash of the process the mark is current, and after a crash
//! of the machine it is at most one sync behind.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use super::disk::{self, Disk};
use super::error::{DiskError, OpenError};
use super::record::{self, Entry, EntryId, HEADER_BYTES, Kind, RecordHeader};
use crate::Index;

/// Where the records begin.
pub(crate) const RECORDS_OFFSET: u64 = 12288;
const BLOCK_BYTES: u64 = 4096;
const MAGIC: &[u8; 8] = b"WLJRNL01";
const MARK_BYTES: usize = 36;
/// No journal ever reaches this index, so adding to a valid index cannot overflow.
const FIRST_INDEX_MAX: Index = 1 << 62;
/// The file name of the preallocated space for the next segment.
const SPARE_FILE: &str = "spare.segment";

/// What may follow after the position of a mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// More records of this segment.
    Active = 1,
    /// Nothing in this segment; the next one exists.
    Sealed = 2,
    /// A truncation is in progress: any records found here and in later segments are to be removed.
    Truncating = 3,
}

/// How far a segment has been synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Mark {
    sequence: u64,
    /// The end of the last synced record.
    pub(crate) end: u64,
    /// The index after the last synced record.
    pub(crate) next: Index,
    pub(crate) phase: Phase,
}

/// An open segment.
#[derive(Debug)]
pub(crate) struct Segment {
    pub(crate) first: Index,
    pub(crate) path: Arc<Path>,
    pub(crate) file: Arc<File>,
    pub(crate) mark: Mark,
    /// The size of the file.
    pub(crate) capacity: u64,
}

/// The result of reading a segment from its beginning.
#[derive(Debug, Default)]
pub(crate) struct Scan {
    /// The offset of each record.
    pub(crate) offsets: Vec<u32>,
    /// The end of the last valid record.
    pub(crate) end: u64,
    pub(crate) last: Option<EntryId>,
    /// The highest committed index stored in any record.
    pub(crate) committed: Option<Index>,
    pub(crate) memberships: Vec<Index>,
    /// What follows the last valid record; empty if it is unwritten space.
    pub(crate) tail: &'static str,
}

/// A record that was written can no longer be read.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot read the journal's entry {index} at byte {offset} of `{}`: {found}; \
     check the disk and the kernel log, then start again", path.display()
)]
pub(crate) struct ReadError {
    pub(crate) index: Index,
    pub(crate) offset: u64,
    pub(crate) path: PathBuf,
    pub(crate) found: String,
}

impl Segment {
    /// Preallocates a segment under its temporary name.
    pub(crate) fn preallocate(disk: &Disk, dir: &Path, capacity: u64) -> Result<File, DiskError> {
        let path = dir.join(SPARE_FILE);
        let file = disk::create(&path)?;
        disk::write_in_place(&file);
        if let Err(error) = disk.allocate(&file, &path, capacity) {
            // It may have allocated the last free space of the disk.
            let _ = file.set_len(0);
            return Err(error);
        }
        Ok(file)
    }

    /// Reuses the space preallocated by an earlier process, or preallocates it.
    ///
    /// On a full disk, space that was released might not be available again.
    pub(crate) fn reuse_or_preallocate(
        disk: &Disk,
        dir: &Path,
        capacity: u64,
    ) -> Result<File, DiskError> {
        let path = dir.join(SPARE_FILE);
        let Some(file) = disk::open_unused(&path, capacity, RECORDS_OFFSET) else {
            return Self::preallocate(disk, dir, capacity);
        };
        disk.allocate(&file, &path, capacity)?;
        Ok(file)
    }

    /// Deletes the preallocated space for the next segment.
    pub(crate) fn release_spare(disk: &Disk, dir: &Path) -> Result<(), DiskError> {
        disk.remove(&dir.join(SPARE_FILE))
    }

    /// Turns preallocated space into the segment that starts with `first`. Durable when it returns.
    pub(crate) fn activate(
        disk: &Disk,
        dir: &Path,
        file: File,
        first: Index,
    ) -> Result<Self, DiskError> {
        let spare = dir.join(SPARE_FILE);
        let mut header = MAGIC.to_vec();
        header.extend_from_slice(&first.to_le_bytes());
        header.extend_from_slice(&crc32c::crc32c(&header).to_le_bytes());
        disk.write(&file, &spare, &header, 0)?;
        let mark = Mark { sequence: 1, end: RECORDS_OFFSET, next: first, phase: Phase::Active };
        disk.write(&file, &spare, &mark.encode(), mark.slot())?;
        disk.sync(&file, &spare)?;
        let path = dir.join(name(first));
        disk.rename(&spare, &path)?;
        disk.sync_dir(dir)?;
        let capacity = file.metadata().map_err(DiskError::on("look at", &path))?.len();
        Ok(Self { first, path: path.into(), file: Arc::new(file), mark, capacity })
    }

    /// Opens the segment that starts with `first` and reads its mark.
    pub(crate) fn open(dir: &Path, first: Index) -> Result<Self, OpenError> {
        let path = dir.join(name(first));
        let file = disk::open(&path)?;
        Self::from_file(file, path, first)
    }

    /// Like `open`, for a file that is already open.
    pub(crate) fn from_file(file: File, path: PathBuf, first: Index) -> Result<Self, OpenError> {
        let capacity = file.metadata().map_err(DiskError::on("look at", &path))?.len();
        if capacity < RECORDS_OFFSET {
            let found = "the file ends inside its header, so records are missing";
            return Err(OpenError::damaged(&path, capacity, found));
        }
        let mut header = [0; RECORDS_OFFSET as usize];
        file.read_exact_at(&mut header, 0).map_err(DiskError::on("read", &path))?;
        let sound = header.starts_with(MAGIC)
            && record::read_u64(&header, 8) == first
            && first <= FIRST_INDEX_MAX
            && record::read_u32(&header, 16) == crc32c::crc32c(&header[..16]);
        if !sound {
            return Err(OpenError::damaged(&path, 0, "this is not the header of this segment"));
        }
        let marks =
            [BLOCK_BYTES, 2 * BLOCK_BYTES].map(|at| Mark::decode(&header[at as usize..], at));
        let Some(mark) = marks.into_iter().flatten().max_by_key(|mark| mark.sequence) else {
            let found =
                "neither of the two marks that say how far the segment was synced can be read";
            return Err(OpenError::damaged(&path, BLOCK_BYTES, found));
        };
        Ok(Self { first, path: path.into(), file: Arc::new(file), mark, capacity })
    }

    /// Marks the segment as synced up to `end`. The mark becomes durable with the next sync of the file.
    pub(crate) fn set_mark(
        &mut self,
        disk: &Disk,
        end: u64,
        next: Index,
        phase: Phase,
    ) -> Result<(), DiskError> {
        // If the write fails, keep the old sequence number: the next mark must not overwrite the slot of the
        // last good one.
        let before = self.mark;
        self.mark = Mark { sequence: before.sequence + 1, end, next, phase };
        self.write_mark(disk).inspect_err(|_| self.mark = before)
    }

    /// Writes the current mark again.
    pub(crate) fn write_mark(&self, disk: &Disk) -> Result<(), DiskError> {
        disk.write(&self.file, &self.path, &self.mark.encode(), self.mark.slot())
    }

    pub(crate) fn sync(&self, disk: &Disk) -> Result<(), DiskError> {
        disk.sync(&self.file, &self.path)
    }

    /// Reads all records. Anything invalid below the mark is an error; above the mark it ends the scan.
    pub(crate) fn scan(&self) -> Result<Scan, OpenError> {
        self.scan_to(self.capacity)
    }

    /// Reads only the records below the mark.
    pub(crate) fn scan_below_mark(&self) -> Result<Scan, OpenError> {
        self.scan_to(self.mark.end)
    }

    fn scan_to(&self, end: u64) -> Result<Scan, OpenError> {
        let Mark { end: synced, next, .. } = self.mark;
        let damaged = |at, found: String| OpenError::damaged(&self.path, at, found);
        if self.capacity < synced {
            let found = format!("the file ends here, but was synced up to byte {synced}");
            return Err(damaged(self.capacity, found));
        }

        let mut reader = Reader::new(self)?;
        let mut scan = Scan { end: RECORDS_OFFSET, ..Scan::default() };
        loop {
            let expected = self.first + scan.offsets.len() as u64;
            if scan.end == synced && expected != next {
                let found = format!("entry {expected} comes next, but the mark says {next}");
                return Err(damaged(scan.end, found));
            }

            let limit = if scan.end < synced { synced } else { end };
            match reader.next(scan.end, limit, expected)? {
                Ok(head) => {
                    scan.offsets.push(scan.end as u32);
                    scan.end += (HEADER_BYTES + head.len) as u64;
                    scan.last = Some(head.id);
                    scan.committed = scan.committed.max(head.committed);
                    if head.kind == Kind::Membership {
                        scan.memberships.push(head.id.index);
                    }
                }
                Err(found) if scan.end < synced => {
                    let found =
                        format!("{found}, where entry {expected} was synced (up to byte {synced})");
                    return Err(damaged(scan.end, found));
                }
                Err(found) => {
                    let unwritten = found == record::ZEROS || found == END_OF_FILE;
                    scan.tail = if unwritten { "" } else { found };
                    return Ok(scan);
                }
            }
        }
    }
}

impl Scan {
    /// The index after the last record of the segment.
    pub(crate) fn next(&self, segment: &Segment) -> Index {
        segment.first + self.offsets.len() as u64
    }
}

impl Mark {
    fn slot(&self) -> u64 {
        if self.sequence % 2 == 1 { BLOCK_BYTES } else { 2 * BLOCK_BYTES }
    }

    fn encode(&self) -> [u8; MARK_BYTES] {
        let mut out = [0; MARK_BYTES];
        out[..8].copy_from_slice(&self.sequence.to_le_bytes());
        out[8..16].copy_from_slice(&self.end.to_le_bytes());
        out[16..24].copy_from_slice(&self.next.to_le_bytes());
        out[24] = self.phase as u8;
        let crc = crc32c::crc32c(&out[..32]);
        out[32..].copy_from_slice(&crc.to_le_bytes());
        out
    }

    fn decode(bytes: &[u8], at: u64) -> Option<Self> {
        let phase = match bytes[24] {
            1 => Phase::Active,
            2 => Phase::Sealed,
            3 => Phase::Truncating,
            _ => return None,
        };
        let mark = Self {
            sequence: record::read_u64(bytes, 0),
            end: record::read_u64(bytes, 8),
            next: record::read_u64(bytes, 16),
            phase,
        };
        let sound = crc32c::crc32c(&bytes[..32]) == record::read_u32(bytes, 32);
        (sound && mark.slot() == at && mark.end >= RECORDS_OFFSET).then_some(mark)
    }
}

/// Reads the records of a segment in order.
struct Reader<'a> {
    path: &'a Path,
    file: BufReader<&'a File>,
    body: Vec<u8>,
}

impl<'a> Reader<'a> {
    fn new(segment: &'a Segment) -> Result<Self, DiskError> {
        let mut file = BufReader::with_capacity(256 << 10, &*segment.file);
        file.seek(SeekFrom::Start(RECORDS_OFFSET)).map_err(DiskError::on("read", &segment.path))?;
        Ok(Self { path: &segment.path, file, body: Vec::new() })
    }

    /// Reads the record at `at`, which must be entry `expected` and end by `limit`. The inner error says what
    /// was found instead.
    fn next(
        &mut self,
        at: u64,
        limit: u64,
        expected: Index,
    ) -> Result<Result<RecordHeader, &'static str>, DiskError> {
        let mut head = [0; HEADER_BYTES];
        if limit - at < HEADER_BYTES as u64 {
            return Ok(Err(if limit == at { END_OF_FILE } else { "too few bytes for a record" }));
        }
        self.file.read_exact(&mut head).map_err(DiskError::on("read", self.path))?;
        let decoded = match RecordHeader::decode(&head) {
            Ok(decoded) => decoded,
            Err(found) => return Ok(Err(found)),
        };
        if limit - at - (HEADER_BYTES as u64) < decoded.len as u64 {
            return Ok(Err("a record that is longer than the space it has"));
        }
        self.body.resize(decoded.len, 0);
        self.file.read_exact(&mut self.body).map_err(DiskError::on("read", self.path))?;
        if !decoded.checksum_matches(&head, &self.body) {
            return Ok(Err("a record whose checksum does not match"));
        }
        if decoded.id.index != expected {
            return Ok(Err("a record of another index"));
        }
        Ok(Ok(decoded))
    }
}

/// Found instead of a record at the end of a full segment.
const END_OF_FILE: &str = "the end of the file";

/// Reads the entry at a known position.
pub(crate) fn read_entry(
    path: &Path,
    file: &File,
    offset: u64,
    index: Index,
) -> Result<Entry, ReadError> {
    let wrong = |found: String| ReadError { index, offset, path: path.to_owned(), found };
    let mut head = [0; HEADER_BYTES];
    file.read_exact_at(&mut head, offset).map_err(|error| wrong(error.to_string()))?;
    let decoded = RecordHeader::decode(&head).map_err(|found| wrong(found.to_owned()))?;
    let mut body = vec![0; decoded.len];
    file.read_exact_at(&mut body, offset + HEADER_BYTES as u64)
        .map_err(|error| wrong(error.to_string()))?;
    if !decoded.checksum_matches(&head, &body) {
        return Err(wrong("a record whose checksum does not match".to_owned()));
    }
    if decoded.id.index != index {
        return Err(wrong(format!("entry {}", decoded.id.index)));
    }
    Ok(Entry { id: decoded.id, kind: decoded.kind, body: Bytes::from(body) })
}

/// Deletes the preallocated space of a closed log.
pub(crate) fn release_spare(dir: &Path) -> io::Result<()> {
    std::fs::remove_file(dir.join(SPARE_FILE))
}

/// The file name of the segment that starts with `first`.
pub(crate) fn name(first: Index) -> String {
    format!("{first:020}.log")
}

/// The first index of a segment, from its file name.
pub(crate) fn parse_name(name: &str) -> Option<Index> {
    name.strip_suffix(".log").filter(|digits| digits.len() == 20)?.parse().ok()
}
