//! With two snapshots and a trimmed log, any damage to the newest snapshot makes the journal use the older
//! one.

use std::fs;

use super::*;
use crate::log::tests::{append, entry, purge};

const OLDER: Index = 5;
const NEWEST: Index = 9;
/// Small chunks, so that even a small file has many of them.
const SMALL: Pace = Pace { chunk: 40, sync: 200 };

/// An open log with two snapshots.
struct Image {
    env: Env,
    log: Log,
    newest: PathBuf,
    content: Vec<u8>,
}

impl Image {
    fn new() -> Self {
        let env = Env::without_sync();
        let log = env.open().unwrap();
        append(&log, (0..12).map(entry)).unwrap();
        let snapshots = open(&env, &log, SMALL).unwrap();
        for index in [OLDER, NEWEST] {
            snapshots.write(head(id(index)), writes(vec![index as u8; 300])).unwrap();
        }
        purge(&log, OLDER).unwrap();
        let newest = env.path().join(format::name(NEWEST));
        let content = fs::read(&newest).unwrap();
        Self { env, log, newest, content }
    }

    /// Opens the snapshots with this content in the newest file, and returns the index of the one that is
    /// used.
    fn chosen(&self, content: &[u8]) -> Index {
        fs::write(&self.newest, content).unwrap();
        let snapshots = open(&self.env, &self.log, SMALL).unwrap();
        let (index, found) = read_newest(&snapshots).unwrap();
        assert_eq!(found, vec![index as u8; 300]);
        assert_eq!(fs::read(&self.newest).unwrap(), content, "damaged files are left unchanged");
        index
    }

    /// The offset of each chunk and of the footer.
    fn borders(&self) -> Vec<usize> {
        let begin = format::HEADER_BYTES + b"who votes".len();
        let chunk = format::CHUNK_HEADER_BYTES + SMALL.chunk;
        let mut borders: Vec<_> = (0..8).map(|number| begin + number * chunk).collect();
        borders.push(begin + 7 * chunk + format::CHUNK_HEADER_BYTES + 20);
        borders
    }
}

#[test]
fn undamaged_snapshot_is_chosen() {
    let image = Image::new();
    assert_eq!(image.chosen(&image.content), NEWEST);
    let end = *image.borders().last().unwrap();
    assert_eq!(image.content.len(), end + format::CHUNK_HEADER_BYTES + format::FOOTER_BODY_BYTES);
}

#[test]
fn flipped_bytes_are_detected() {
    let image = Image::new();
    for at in 0..image.content.len() {
        for bit in [at % 8, (at + 5) % 8] {
            let mut content = image.content.clone();
            content[at] ^= 1 << bit;
            assert_eq!(image.chosen(&content), OLDER, "bit {bit} of byte {at}");
        }
    }
}

#[test]
fn truncation_and_extra_bytes_are_detected() {
    let image = Image::new();
    for len in 0..image.content.len() {
        assert_eq!(image.chosen(&image.content[..len]), OLDER, "cut to {len} bytes");
    }
    let mut longer = image.content.clone();
    longer.push(0);
    assert_eq!(image.chosen(&longer), OLDER);
}

#[test]
fn missing_moved_and_foreign_chunks_are_detected() {
    let image = Image::new();
    let borders = image.borders();
    for two in borders.windows(2) {
        let mut content = image.content.clone();
        content.drain(two[0]..two[1]);
        assert_eq!(image.chosen(&content), OLDER, "without {two:?}");
    }
    let mut content = image.content.clone();
    content[borders[0]..borders[2]].rotate_left(borders[1] - borders[0]);
    assert_eq!(image.chosen(&content), OLDER, "swapped chunks");
    let older = fs::read(image.env.path().join(format::name(OLDER))).unwrap();
    assert_eq!(older.len(), image.content.len());
    for two in borders.windows(2) {
        let mut content = image.content.clone();
        content[two[0]..two[1]].copy_from_slice(&older[two[0]..two[1]]);
        assert_eq!(image.chosen(&content), OLDER, "a stale part at {two:?}");
    }
    assert_eq!(image.chosen(&older), OLDER, "all of it is stale");
}

#[test]
fn error_names_both_damaged_snapshots() {
    let image = Image::new();
    let older = image.env.path().join(format::name(OLDER));
    let whole = fs::read(&older).unwrap();
    for len in (0..whole.len()).step_by(13) {
        fs::write(&older, &whole[..len]).unwrap();
        fs::write(&image.newest, &image.content[..len]).unwrap();
        let refused = open(&image.env, &image.log, SMALL).map(drop).unwrap_err();
        let OpenError::NoSnapshot { purged: OLDER, unusable, .. } = &refused else {
            panic!("{refused}")
        };
        let paths: Vec<_> = unusable.iter().map(|one| &one.path).collect();
        assert_eq!(paths, [&image.newest, &older], "{refused}");
    }
}

/// While the log is complete, no snapshot is needed.
#[test]
fn damaged_snapshot_is_harmless_while_the_log_is_complete() {
    let env = Env::without_sync();
    let log = env.open().unwrap();
    append(&log, (0..8).map(entry)).unwrap();
    let snapshots = open(&env, &log, SMALL).unwrap();
    snapshots.write(head(id(4)), writes(vec![4; 300])).unwrap();
    let path = env.path().join(format::name(4));
    fs::write(&path, &fs::read(&path).unwrap()[..200]).unwrap();
    let snapshots = open(&env, &log, SMALL).unwrap();
    assert_eq!(read_newest(&snapshots), None);
    // The next compaction replaces it.
    snapshots.write(head(id(4)), writes(vec![4; 300])).unwrap();
    snapshots.write(head(id(6)), writes(vec![6; 300])).unwrap();
    assert_eq!(snapshots.trim_index(), Some(4));
}

/// An entry with the same index but another term shows that the snapshot belongs to another log.
#[test]
fn snapshot_of_another_journal_is_refused() {
    let image = Image::new();
    let (header, seed) = {
        let mut other = id(NEWEST);
        other.leader.term = 2;
        head(other).encode()
    };
    let mut content = header;
    content.extend_from_slice(&format::footer(0, 0, seed));
    assert_eq!(image.chosen(&content), OLDER);
}
