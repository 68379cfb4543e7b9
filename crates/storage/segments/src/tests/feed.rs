//! Reading all output from a cursor on.

use std::fs;

use super::*;
use crate::frame::FileId;
use crate::{Cursor, Limits, PortionLimit};

/// Reads as somebody who is restarted after each portion.
#[derive(Default)]
struct Follower {
    cursor: Vec<u8>,
    chunks: BTreeMap<Attempt, Vec<Chunk>>,
    ended: Vec<Attempt>,
}

impl Follower {
    fn cursor(&self) -> Cursor {
        Cursor::from_bytes(&self.cursor).unwrap()
    }

    fn read_portion(&mut self, store: &Store, cost_max: usize) -> bool {
        let mut cursor = self.cursor();
        let portion = store.read_all(&mut cursor, PortionLimit { cost_max, cost: <[u8]>::len });
        assert!(portion.error.is_none(), "{:?}", portion.error);
        for entry in portion.entries {
            self.chunks.entry(entry.chunk.attempt).or_default().push(entry.chunk);
        }
        self.ended.extend(portion.ended);
        self.cursor = cursor.to_bytes();
        portion.is_all
    }

    fn catch_up(&mut self, store: &Store) {
        while !self.read_portion(store, 1000) {}
        assert_eq!(store.unread_bytes(&self.cursor()).unwrap(), 0);
    }

    fn marks(&self, attempt: Attempt) -> Vec<String> {
        let marks = self.chunks[&attempt].iter().filter(|chunk| chunk.stream == Stream::Mark);
        marks.map(|mark| String::from_utf8(mark.data.clone()).unwrap()).collect()
    }
}

/// Writes in small frames, and waits until all of it is stored.
fn write(harness: &mut Harness, index: u32, words: u64) {
    for at in 0..words / 50 {
        harness.write_words(attempt(index), Stream::Stdout, at * 1_000_000, 50);
    }
    let silent = attempt(harness.stalls);
    harness.stalls += 1;
    harness.end(silent);
    harness.wait_ended(silent);
}

fn finish(harness: &mut Harness, index: u32) -> u64 {
    harness.end(attempt(index));
    harness.wait_ended(attempt(index)).output_bytes
}

#[test]
fn every_word_is_read_once_while_attempts_write_to_segments_and_own_files() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(Config { own_files: 1000, ..small_config(&dir) });
    let (store, mut follower, mut rng) =
        (Store::open(dir.path()), Follower::default(), testkit::Rng::new());
    follower.catch_up(&store);
    for time_us in 0..3000 {
        let (index, words) = (rng.from(0, 12) as u32, rng.from(1, 40));
        harness.write_words(attempt(index), Stream::Stdout, time_us * 20_000, words);
        if rng.from(0, 8) == 0 {
            follower.read_portion(&store, rng.from(1, 3000) as usize);
        }
    }
    let written: Vec<u64> = (0..12).map(|index| finish(&mut harness, index)).collect();
    follower.catch_up(&store);
    for (index, written) in (0..).zip(written) {
        assert_eq!(check_places(&follower.chunks[&attempt(index)], written), written);
    }
    assert_eq!(follower.ended.len(), 12);
    assert!(follower.cursor.len() < 40, "nothing is kept of attempts that have ended");
}

#[test]
fn own_files_that_were_deleted_unread_leave_a_mark_with_their_size() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    let (store, mut follower) = (Store::open(dir.path()), Follower::default());
    write(&mut harness, 1, 1000);
    follower.catch_up(&store);
    write(&mut harness, 1, 10_000);
    assert!(store.unread_bytes(&follower.cursor()).unwrap() > 16_000);
    let written = finish(&mut harness, 1);
    follower.catch_up(&store);
    assert!(check_places(&follower.chunks[&attempt(1)], written) < written);
    let [mark] = &follower.marks(attempt(1))[..] else { panic!("one mark") };
    assert!(mark.ends_with("missing here: its node had dropped it before it was forwarded]"));
}

#[test]
fn segments_that_were_deleted_unread_leave_a_mark_unless_nothing_was_read_before() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    let (store, mut early, mut late) =
        (Store::open(dir.path()), Follower::default(), Follower::default());
    for index in 0..30 {
        write(&mut harness, index, 400);
        finish(&mut harness, index);
        if index == 0 {
            early.catch_up(&store);
        }
    }
    store.prune(&Limits { bytes_max: 0, oldest_us: 0 }, &|_| false).unwrap();
    early.catch_up(&store);
    late.catch_up(&store);
    let unknown = |of: &Follower| of.chunks.keys().copied().find(|one| one.element.run.0 == 0);
    assert_eq!(early.marks(unknown(&early).unwrap()).len(), 1);
    assert_eq!(unknown(&late), None);
    check_places(&early.chunks[&attempt(29)], 3200);
}

#[test]
fn a_torn_end_is_not_behind_and_the_attempts_of_a_killed_supervisor_end_with_a_mark() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    let (store, mut follower) = (Store::open(dir.path()), Follower::default());
    write(&mut harness, 1, 1500);
    drop(harness);
    let path = FileId::Segment(1).path(dir.path());
    let bytes = fs::read(&path).unwrap();
    fs::write(&path, [&bytes[..], &bytes[16..50]].concat()).unwrap();
    store.take_over(&[attempt(1)].into(), BTreeMap::new());
    // The first read finds the attempt, the second what has become of it.
    follower.read_portion(&store, usize::MAX);
    follower.catch_up(&store);
    assert_eq!(check_places(&follower.chunks[&attempt(1)], 12_000), 12_000);
    assert_eq!(follower.marks(attempt(1)), [crate::mark::SUPERVISOR_ENDED]);
    assert!(follower.ended.contains(&attempt(1)));
}

#[test]
fn a_segment_that_takes_the_number_of_a_vanished_one_is_read_from_its_beginning() {
    let dir = TempDir::new().unwrap();
    let (store, mut follower) = (Store::open(dir.path()), Follower::default());
    for index in [1, 2] {
        let mut harness = Harness::new(small_config(&dir));
        harness.write_words(attempt(index), Stream::Stdout, index.into(), 10);
        finish(&mut harness, index);
        follower.catch_up(&store);
        assert_eq!(check_places(&follower.chunks[&attempt(index)], 80), 80);
        fs::remove_file(FileId::Segment(1).path(dir.path())).unwrap();
    }
}
