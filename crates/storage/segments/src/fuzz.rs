//! Entry points for the fuzzer. Whatever is on the disk, readers must not panic, must not show
//! output that is not there, and must terminate.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use model::{Attempt, OutputRef};
use proto::supervisor::Extent;

use super::frame::{
    FILE_HEADER, FRAME_HEADER, FRAME_MAGIC, FileId, Header, Kind, PAYLOAD_MAX, fix_checksums,
};
use super::read::fuzz::{frames_of, list};
use super::read::{Cursor, Limits, PortionLimit, Store};
use super::stream::Stream;

/// How many attempts of one file are read.
const ATTEMPTS_MAX: usize = 16;
/// How many extents of one end frame are read.
const EXTENTS_MAX: usize = 64;

/// Reads the bytes as a segment: once as they are, and once with valid checksums, to reach the code
/// behind the checks.
pub fn segment(bytes: &[u8]) {
    check(bytes);
    check(&mend(bytes));
}

/// Reads the bytes as each of the small lists that lie beside the segments.
pub fn lists(bytes: &[u8]) {
    list(bytes);
    Cursor::from_bytes(bytes).as_ref().map(Cursor::to_bytes);
}

fn check(bytes: &[u8]) {
    let dir = Dir::new();
    let id = FileId::Segment(1);
    fs::write(id.path(&dir.0), bytes).expect("a temporary file can be written");
    fs::write(FileId::Segment(2).path(&dir.0), FILE_HEADER)
        .expect("a temporary file can be written");
    let store = Store::open(&dir.0);

    let mut attempts = BTreeSet::new();
    let mut ends = Vec::new();
    frames_of(&dir.0, id, |offset, header: &Header| {
        assert!(offset + header.frame_length() <= bytes.len() as u64, "a frame beyond the file");
        if attempts.len() < ATTEMPTS_MAX {
            attempts.insert(header.attempt);
        }
        if header.kind == Kind::End && ends.len() < ATTEMPTS_MAX {
            ends.push((header.attempt, OutputRef { segment: 1, offset }));
        }
    });

    let found = store.recover(&attempts);
    assert!(found.keys().all(|attempt| attempts.contains(attempt)));

    let all = [id.extent(FILE_HEADER.len() as u64, u64::MAX)];
    for attempt in &attempts {
        read(&store, *attempt, &all, bytes.len());
    }
    for (attempt, at) in ends {
        if let Ok(mut extents) = store.ended(at) {
            extents.truncate(EXTENTS_MAX);
            read(&store, attempt, &extents, bytes.len());
        }
    }
    read_all(&store, bytes.len());

    let first = attempts.first().copied();
    let limits = Limits { bytes_max: 0, oldest_us: 0 };
    let kept = |store: &Store| {
        let pruned = store.prune(&limits, &|attempt| Some(attempt) == first);
        pruned.expect("a temporary file can be removed").files == 0
    };
    assert_eq!(kept(&store), first.is_some(), "a segment is kept by the attempts in it");
    assert!(kept(&store), "nothing is removed twice");
}

/// Reads everything. However the extents overlap, each shows at most the bytes it covers.
fn read(store: &Store, attempt: Attempt, extents: &[Extent], length: usize) {
    let mut bytes = 0;
    for chunk in store.read(attempt, extents) {
        let Ok(chunk) = chunk else { continue };
        assert_eq!(chunk.attempt, attempt);
        assert!(chunk.data.len() <= PAYLOAD_MAX);
        bytes += if chunk.stream == Stream::Mark { 0 } else { chunk.data.len() };
    }
    assert!(bytes <= length * extents.len().max(1), "{bytes} bytes of output in {length}");
}

/// Reads as for forwarding, which must get to the end and show no frame twice.
fn read_all(store: &Store, length: usize) {
    let mut cursor = Cursor::default();
    let mut bytes = 0;
    for _ in 0..=length / FRAME_HEADER {
        let portion = store.read_all(&mut cursor, PortionLimit { cost_max: 100, cost: |_| 10 });
        let chunks = portion.entries.iter().map(|entry| &entry.chunk);
        let output = chunks.filter(|chunk| chunk.stream != Stream::Mark);
        bytes += output.map(|chunk| chunk.data.len()).sum::<usize>();
        if portion.is_all {
            break;
        }
    }
    assert!(bytes <= length, "{bytes} bytes of output in {length}");
    assert_eq!(store.unread_bytes(&cursor).ok(), Some(0));
}

/// A copy in which everything that looks like a frame has valid checksums.
fn mend(bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    let mut at = 0;
    while let Some(found) = bytes[at..].windows(4).position(|four| four == FRAME_MAGIC) {
        at += found;
        let Some(length) = fix_checksums(&mut bytes[at..], FileId::Segment(1), at as u64) else {
            break;
        };
        at += FRAME_HEADER + length;
    }
    bytes
}

/// A temporary directory that is removed on drop.
struct Dir(PathBuf);

impl Dir {
    fn new() -> Dir {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Relaxed);
        let name = format!("windlass-fuzz-{}-{number}", std::process::id());
        let dir = std::env::temp_dir().join(name);
        fs::create_dir(&dir).expect("a temporary directory can be created");
        Dir(dir)
    }
}

impl Drop for Dir {
    fn drop(&mut self) {
        let _: io::Result<()> = fs::remove_dir_all(Path::new(&self.0));
    }
}
