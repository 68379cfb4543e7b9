//! Retention removes old output, but nothing that is needed, and readers are told.

use std::collections::BTreeSet;
use std::fs;

use super::*;
use crate::frame::attempt_dir;
use crate::{FileGroupKind, Limits, Merge};

const NOBODY: &dyn Fn(Attempt) -> bool = &|_| false;
const ALL_GOES: Limits = Limits { bytes_max: 0, oldest_us: 0 };

/// Prunes until there is nothing more to remove.
fn prune(store: &Store, limits: &Limits, live: &dyn Fn(Attempt) -> bool) -> u64 {
    let mut bytes = 0;
    loop {
        let pruned = store.prune(limits, live).unwrap();
        assert!(pruned.files <= 64, "{pruned:?}");
        bytes += pruned.bytes;
        if !pruned.more {
            assert_eq!(pruned.left_bytes, total(store));
            return bytes;
        }
    }
}

fn total(store: &Store) -> u64 {
    store.file_groups().unwrap().iter().map(|group| group.bytes).sum()
}

fn segments(store: &Store) -> Vec<u32> {
    let number = |kind| match kind {
        FileGroupKind::Segment { number, .. } => Some(number),
        _ => None,
    };
    let mut numbers: Vec<u32> =
        store.file_groups().unwrap().iter().filter_map(|group| number(group.kind)).collect();
    numbers.sort_unstable();
    numbers
}

/// Writes attempts of 800 bytes each. Those in `without_end` do not end yet.
fn many(harness: &mut Harness, attempts: std::ops::Range<u32>, without_end: &BTreeSet<u32>) {
    for index in attempts {
        harness.write_words(attempt(index), Stream::Stdout, 1, 100);
        if !without_end.contains(&index) {
            harness.end(attempt(index));
            harness.wait_ended(attempt(index));
        }
    }
}

/// The chunks of an ended attempt, as `windlass logs` reads them.
fn shown(store: &Store, id: Attempt, outcome: &Outcome) -> Vec<Chunk> {
    let mut merge = Merge::default();
    match store.ended(outcome.output.unwrap()) {
        Ok(extents) => merge.extend(store, id, &extents),
        Err(error) => merge.unlisted(store, id, &error.to_string()),
    }
    merge.map(Result::unwrap).collect()
}

#[test]
fn the_oldest_segments_are_removed_down_to_the_limit() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    many(&mut harness, 0..400, &BTreeSet::new());
    let store = Store::open(dir.path());
    let before = segments(&store);
    assert!(before.len() > 15);
    let limits = Limits { bytes_max: 100_000, oldest_us: 0 };
    assert!(prune(&store, &limits, NOBODY) > 0);
    assert!(total(&store) <= 100_000 && total(&store) > 70_000, "{}", total(&store));
    let after = segments(&store);
    assert!(before.ends_with(&after), "the newest stay: {after:?}");
    assert_eq!(prune(&store, &limits, NOBODY), 0, "once is enough");
    for (id, outcome) in &harness.ended {
        let chunks = shown(&store, *id, outcome);
        if outcome.output.unwrap().segment > after[0] {
            check_account(&chunks, outcome);
        } else if outcome.output.unwrap().segment < after[0] {
            assert_eq!(chunks.len(), 1);
            let words = String::from_utf8_lossy(&chunks[0].data).into_owned();
            assert_eq!(chunks[0].stream, Stream::Mark);
            assert!(words.contains("output was removed (retention)"), "{words}");
        }
    }
}

#[test]
fn the_newest_segment_stays_and_numbers_are_not_reused() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    many(&mut harness, 0..100, &BTreeSet::new());
    let store = Store::open(dir.path());
    let newest = *segments(&store).last().unwrap();
    prune(&store, &ALL_GOES, NOBODY);
    assert_eq!(segments(&store), [newest]);
    // It is still being written, and everything in it is found.
    many(&mut harness, 100..105, &BTreeSet::new());
    for index in 100..105 {
        let outcome = &harness.ended[&attempt(index)];
        check_account(&read(&store, attempt(index), outcome), outcome);
    }
    // The next supervisor starts a new segment, even if the last one wrote nothing.
    drop(harness);
    prune(&store, &ALL_GOES, NOBODY);
    let mut harness = Harness::new(small_config(&dir));
    prune(&store, &ALL_GOES, NOBODY);
    many(&mut harness, 200..201, &BTreeSet::new());
    let numbers = segments(&store);
    assert!(numbers.iter().all(|number| *number >= newest), "{numbers:?}");
    assert!(harness.ended[&attempt(200)].output.unwrap().segment > newest);
}

#[test]
fn segments_with_output_or_ends_of_live_attempts_stay() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    let open: BTreeSet<u32> = [3, 150].into();
    many(&mut harness, 0..300, &open);
    let store = Store::open(dir.path());
    let before = segments(&store);
    // Two attempts still run, and the end of a third is not stored elsewhere yet.
    let live = |id: Attempt| open.contains(&id.element.index) || id == attempt(200);
    prune(&store, &ALL_GOES, &live);
    let kept = segments(&store);
    assert_eq!(kept.len(), 4, "of {} segments, three and the newest: {kept:?}", before.len());
    let outcome = &harness.ended[&attempt(200)];
    check_account(&read(&store, attempt(200), outcome), outcome);
    assert_eq!(store.recover(&[attempt(200)].into()).len(), 1);
    // Once the first attempt no longer retains a segment, the next one in it does.
    let first = open.iter().map(|index| attempt(*index)).collect::<Vec<_>>();
    harness.end(first[0]);
    let outcome = harness.wait_ended(first[0]);
    prune(&store, &ALL_GOES, &|id| live(id) && id != first[0]);
    assert_eq!(segments(&store).len(), 3);
    // Its end is in the newest segment. Only the beginning is missing, and has a mark.
    let chunks = shown(&store, first[0], &outcome);
    let words = String::from_utf8_lossy(&chunks[0].data).into_owned();
    assert_eq!(words, "[windlass: output was removed here (retention)]");
    prune(&store, &ALL_GOES, NOBODY);
    assert_eq!(segments(&store).len(), 1);
}

#[test]
fn removed_output_is_replaced_by_a_mark() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(Config { shared_bytes_max: 1 << 20, ..small_config(&dir) });
    harness.write_words(attempt(0), Stream::Stdout, 1, 10);
    many(&mut harness, 1..60, &BTreeSet::new());
    harness.write_words(attempt(0), Stream::Stdout, 100_000, 10);
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    let store = Store::open(dir.path());
    prune(&store, &ALL_GOES, NOBODY);
    let chunks = shown(&store, attempt(0), &outcome);
    let words = String::from_utf8_lossy(&chunks[0].data).into_owned();
    assert_eq!(words, "[windlass: 80 bytes of output missing here: it was removed (retention)]");
    assert_eq!(check_places(&chunks, 160), 80);
}

#[test]
fn output_beyond_the_maximum_age_is_removed() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    many(&mut harness, 0..100, &BTreeSet::new());
    let store = Store::open(dir.path());
    // The file system's clock may be too coarse to tell them apart.
    let day = |number: u32| std::time::UNIX_EPOCH + Duration::from_secs(86_400 * u64::from(number));
    for number in segments(&store) {
        let file = File::options().write(true).open(dir.path().join(format!("{number:08}.seg")));
        file.unwrap().set_modified(day(number)).unwrap();
    }
    let file_groups = store.file_groups().unwrap();
    assert!(file_groups.is_sorted_by_key(|group| group.written_us));
    let middle = file_groups[file_groups.len() / 2].written_us;
    prune(&store, &Limits { bytes_max: u64::MAX, oldest_us: middle }, NOBODY);
    let left = store.file_groups().unwrap();
    assert!(left.len() < file_groups.len() && left.iter().all(|group| group.written_us >= middle));
    prune(&store, &Limits { bytes_max: u64::MAX, oldest_us: u64::MAX }, NOBODY);
    assert_eq!(segments(&store).len(), 1);
}

#[test]
fn own_files_are_removed_together_and_never_while_in_use() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    for index in 0..3 {
        write_rounds(&mut harness, index, 40);
    }
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    let store = Store::open(dir.path());
    prune(&store, &ALL_GOES, &|id| id != attempt(0));
    assert!(!attempt_dir(dir.path(), attempt(0)).exists());
    assert!(
        attempt_dir(dir.path(), attempt(1)).exists()
            && attempt_dir(dir.path(), attempt(2)).exists()
    );
    let chunks = shown(&store, attempt(0), &outcome);
    let last = String::from_utf8_lossy(&chunks.last().unwrap().data).into_owned();
    assert_eq!(last, "[windlass: output was removed here (retention)]");
    check_places(&chunks, outcome.output_bytes);
    // The other attempts continue in their own files.
    write_rounds(&mut harness, 1, 5);
    harness.end(attempt(1));
    let outcome = harness.wait_ended(attempt(1));
    check_account(&shown(&store, attempt(1), &outcome), &outcome);
}

fn write_rounds(harness: &mut Harness, index: u32, rounds: u64) {
    (0..rounds)
        .for_each(|round| harness.write_words(attempt(index), Stream::Stdout, round * 20_000, 200));
    harness.end(attempt(harness.stalls));
    harness.wait_ended(attempt(harness.stalls));
    harness.stalls += 1;
}

#[test]
fn a_purge_removes_only_files_of_purged_attempts() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    (0..4).for_each(|index| write_rounds(&mut harness, index, 30));
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    harness.write_words(attempt(9), Stream::Stdout, 1, 3);
    drop(harness);
    let store = Store::open(dir.path());
    let wanted: BTreeSet<Attempt> = [1, 2, 3, 9].map(attempt).into();
    assert_eq!(store.take_over(&wanted, BTreeMap::new()).lost.len(), 4);
    fs::create_dir(dir.path().join("own/1-2-3-4-5")).unwrap();
    let before = segments(&store);
    let purged: BTreeSet<Attempt> = [0, 1, 9].map(attempt).into();
    let pruned = store.purge(&|id| purged.contains(&id)).unwrap();
    assert!(!pruned.more && pruned.files == 2 * 3 + 2, "{pruned:?}");
    assert_eq!(segments(&store), before);
    for index in [0, 1, 9] {
        assert!(!attempt_dir(dir.path(), attempt(index)).exists());
        assert!(store.lost(attempt(index)).unwrap().is_none());
    }
    assert!(
        store.lost(attempt(2)).unwrap().is_some() && attempt_dir(dir.path(), attempt(3)).exists()
    );
    assert!(dir.path().join("own/1-2-3-4-5").exists(), "what is not ours stays");
    let chunks = shown(&store, attempt(0), &outcome);
    check_places(&chunks, outcome.output_bytes);
    assert_eq!(store.purge(&|id| purged.contains(&id)).unwrap().files, 0);
}

#[test]
fn a_segment_is_removed_once_all_its_attempts_are_purged() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    many(&mut harness, 0..100, &BTreeSet::new());
    let store = Store::open(dir.path());
    let before = segments(&store);
    let purge = |upto: u32| store.purge(&|id| id.element.index < upto).unwrap().files;
    assert_eq!(purge(1), 0, "others wrote there");
    assert!(purge(50) > 0);
    let after = segments(&store);
    assert!(before.ends_with(&after) && after.len() > 1, "{after:?}");
    let chunks = shown(&store, attempt(50), &harness.ended[&attempt(50)]);
    check_account(&chunks, &harness.ended[&attempt(50)]);
    purge(100);
    assert_eq!(segments(&store), before[before.len() - 1..], "the newest is written to");
}

#[test]
fn many_files_are_removed_in_several_calls() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(Config { segment_bytes: 1000, ..small_config(&dir) });
    many(&mut harness, 0..300, &BTreeSet::new());
    let store = Store::open(dir.path());
    let mut steps = 1;
    while store.prune(&ALL_GOES, NOBODY).unwrap().more {
        steps += 1;
    }
    assert!((4..10).contains(&steps), "{steps}");
    assert_eq!(segments(&store).len(), 1);
    let unknown = store.ended(model::OutputRef { segment: 9_999, offset: 16 }).unwrap_err();
    assert!(!unknown.to_string().contains("retention"), "{unknown}");
}

#[test]
fn damaged_segments_are_removed_and_missing_ones_are_reported() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    many(&mut harness, 0..100, &BTreeSet::new());
    let store = Store::open(dir.path());
    let numbers = segments(&store);
    let file = |number: u32| dir.path().join(format!("{number:08}.seg"));
    let mut bytes = fs::read(file(numbers[1])).unwrap();
    bytes[16..5000].fill(0xf7);
    fs::write(file(numbers[1]), bytes).unwrap();
    fs::write(file(numbers[2]), [0; 5000]).unwrap();
    fs::remove_file(file(numbers[0])).unwrap();
    let gone = harness.ended.iter().find(|(_, o)| o.output.unwrap().segment == numbers[0]).unwrap();
    prune(&store, &ALL_GOES, NOBODY);
    assert_eq!(segments(&store).len(), 1);
    let words = String::from_utf8_lossy(&shown(&store, *gone.0, gone.1)[0].data).into_owned();
    assert!(words.contains("cannot open") && !words.contains("retention"), "{words}");
}
