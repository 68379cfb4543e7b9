//! Full disks: earlier output is still shown, and each gap has a single mark.

use super::disruptions::{marks, write_words_and_wait};
use super::*;
use crate::{Limits, SpaceShortage};

/// The outcome and the chunks of an attempt whose end finds no space.
fn ended_without_room(
    disk: &FailingDisk,
    harness: &mut Harness,
    dir: &TempDir,
) -> (Outcome, Vec<Chunk>) {
    disk.set(|disruptions| disruptions.write = Some(libc::ENOSPC));
    write_words_and_wait(harness, 50_000, 40);
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    disk.set(|disruptions| disruptions.write = None);
    let chunks = read(&Store::open(dir.path()), attempt(0), &outcome);
    (outcome, chunks)
}

fn kept(chunks: &[Chunk]) -> u64 {
    chunks.iter().map(|chunk| chunk.data.len() as u64).sum()
}

#[test]
fn output_is_found_although_its_end_was_not_written() {
    for count in [20, 500, 2000] {
        let dir = TempDir::new().unwrap();
        let disk = FailingDisk::default();
        let mut harness = Harness::on(small_config(&dir), Box::new(disk.clone()));
        harness.write_words(attempt(1), Stream::Stdout, 1, 50);
        write_words_and_wait(&mut harness, 0, count);
        let (outcome, chunks) = ended_without_room(&disk, &mut harness, &dir);
        assert_eq!(outcome.output_dropped_bytes, 320);
        assert_eq!(kept(&chunks), count * 8, "of {count} words");
        check_places(&chunks, count * 8);
        // Other attempts go on in the same segment and in later ones, which changes nothing.
        (2..12).for_each(|index| harness.write_words(attempt(index), Stream::Stdout, 100_000, 500));
        harness.end(attempt(2));
        harness.wait_ended(attempt(2));
        assert_eq!(read(&Store::open(dir.path()), attempt(0), &outcome), chunks);
    }
}

#[test]
fn half_a_frame_before_an_empty_file_is_not_reported_as_damage() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    let mut harness = Harness::on(small_config(&dir), Box::new(disk.clone()));
    write_words_and_wait(&mut harness, 0, 600);
    disk.set(|disruptions| (disruptions.room, disruptions.truncate) = (Some(100), Some(libc::EIO)));
    write_words_and_wait(&mut harness, 20_000, 40);
    let (_, chunks) = ended_without_room(&disk, &mut harness, &dir);
    assert_eq!(marks(&chunks), [""; 0]);
    assert_eq!(kept(&chunks), 600 * 8);
}

#[test]
fn output_without_a_list_is_found_by_the_time_of_its_end() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    let mut harness = Harness::on(small_config(&dir), Box::new(disk.clone()));
    write_words_and_wait(&mut harness, 0, 700);
    let (_, chunks) = ended_without_room(&disk, &mut harness, &dir);
    for round in 1..10 {
        (2..12).for_each(|index| {
            harness.write_words(attempt(index), Stream::Stdout, round * 100_000, 100)
        });
        harness.end(attempt(100 + round as u32));
        harness.wait_ended(attempt(100 + round as u32));
    }
    let store = Store::open(dir.path());
    let extents = store.search_extents(attempt(0), 60_000);
    let found: Vec<Chunk> = store.read(attempt(0), &extents).map(Result::unwrap).collect();
    assert_eq!(found, chunks);
    assert!(store.search_extents(attempt(90), 60_000).is_empty(), "it wrote nothing");
}

#[test]
fn repeated_losses_on_a_full_disk_have_a_single_mark() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    let mut harness = Harness::on(small_config(&dir), Box::new(disk.clone()));
    write_words_and_wait(&mut harness, 0, 5);
    for round in 1..20 {
        // Space for a mark, but not for the output after it.
        disk.set(|disruptions| disruptions.room = Some(200));
        write_words_and_wait(&mut harness, round * 50_000, 40);
    }
    disk.set(|disruptions| disruptions.room = None);
    write_words_and_wait(&mut harness, 1_000_000, 1);
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    let chunks = read(&Store::open(dir.path()), attempt(0), &outcome);
    check_account(&chunks, &outcome);
    let lost = "[windlass: 5.9 KiB of output dropped here: the disk is full]";
    assert_eq!(marks(&chunks), [lost]);
}

/// The space of a disk of 1 GiB with `bytes` more than the minimum for output.
fn left(bytes: u64) -> Option<DiskSpace> {
    let space = DiskSpace { free: 0, size: 1 << 30 };
    Some(DiskSpace { free: space.output_floor() + bytes, ..space })
}

#[test]
fn output_stops_before_it_uses_the_nodes_reserve() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    let mut harness = Harness::on(small_config(&dir), Box::new(disk.clone()));
    write_words_and_wait(&mut harness, 0, 10);
    let none = left(0).map(|space| DiskSpace { free: space.free - 1, ..space });
    disk.set(|disruptions| disruptions.space = none);
    (1..5).for_each(|round| write_words_and_wait(&mut harness, round * 50_000, 600));
    harness.write_words(attempt(1), Stream::Stdout, 300_000, 5);
    harness.end(attempt(1));
    let refused = harness.wait_ended(attempt(1));
    let found = Store::open(dir.path()).recover(&[attempt(1)].into());
    assert_eq!(found[&attempt(1)], refused, "there is room for an end");
    assert_eq!(refused.output_dropped_bytes, 40);
    disk.set(|disruptions| disruptions.space = left(1 << 20));
    write_words_and_wait(&mut harness, 400_000, 10);
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    let chunks = read(&Store::open(dir.path()), attempt(0), &outcome);
    check_account(&chunks, &outcome);
    assert_eq!(marks(&chunks), ["[windlass: 18.8 KiB of output dropped here: the disk is full]"]);
}

#[test]
fn with_little_space_an_attempt_drops_its_older_output() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    let mut harness = Harness::on(small_config(&dir), Box::new(disk.clone()));
    let space = left(0).unwrap();
    let little = DiskSpace { free: space.own_floor() + 4000, ..space };
    disk.set(|disruptions| disruptions.space = Some(little));
    (0..30).for_each(|round| write_words_and_wait(&mut harness, round * 50_000, 500));
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    let chunks = read(&Store::open(dir.path()), attempt(0), &outcome);
    check_account(&chunks, &outcome);
    // Its share, and one of the three own files that it may have otherwise.
    let kept = outcome.output_bytes - outcome.output_dropped_bytes;
    assert!((4096 + 4000..4096 + 2 * 8192).contains(&kept), "{kept}");
    assert_eq!(chunks.last().unwrap().data.last_chunk(), Some(&(30 * 4000 - 8u64).to_le_bytes()));
    // With even less space, only attempts with little output may write.
    disk.set(|disruptions| disruptions.space = left(1));
    (1..3).for_each(|index| {
        harness.write_words(attempt(index), Stream::Stdout, 1, 100 * u64::from(index).pow(4))
    });
    (1..3).for_each(|index| harness.end(attempt(index)));
    assert_eq!(harness.wait_ended(attempt(1)).output_dropped_bytes, 0);
    assert_eq!(harness.wait_ended(attempt(2)).output_dropped_bytes, 1600 * 8 - 4096);
}

#[test]
fn with_little_space_old_output_is_removed_for_new_output() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    let store = Store::open(dir.path());
    let no_limit = Limits { bytes_max: u64::MAX, oldest_us: 0 };
    let prune =
        |shortage| store.prune_for(&no_limit, shortage, &|id| id == attempt(1)).unwrap().files;
    let mut write = |index: u32| {
        (0..4).for_each(|_| harness.write_words(attempt(index), Stream::Stdout, 1, 500));
        harness.end(attempt(index));
        harness.wait_ended(attempt(index));
    };
    let own = |all: [u32; 6]| {
        let name = |index: &u32| dir.path().join("own").join(format!("812-1-{index}-2"));
        all.into_iter().filter(|index| name(index).exists()).collect::<Vec<_>>()
    };
    let all = [0, 1, 2, 3, 4, 5];
    (0..4).for_each(&mut write);
    // Something else takes the space: existing output stays.
    let little = SpaceShortage::Low(u64::MAX);
    assert_eq!([prune(SpaceShortage::None), prune(little), prune(little)], [0, 0, 0]);
    write(4);
    assert_eq!(prune(SpaceShortage::Low(0)), 0, "there is enough");
    assert!(prune(little) > 0);
    let left = own(all);
    assert!(!left.contains(&0) && left.ends_with(&[3, 4]), "{left:?}");
    assert_eq!(prune(little), 0);
    // The node can no longer write: only live attempts and the most recent output stay.
    write(5);
    assert!(prune(SpaceShortage::Critical(1)) > 0);
    prune(SpaceShortage::Critical(u64::MAX));
    assert_eq!(own(all), [1, 5]);
}
