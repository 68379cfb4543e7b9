//! Disks that stall, fill up or fail: tasks go on, and what is lost is reported.

use std::process::Command;
use std::sync::mpsc;

use super::*;

#[test]
fn a_stalled_disk_does_not_block_and_the_gap_is_marked() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    disk.set(|disruptions| disruptions.stalled = true);
    let config = Config { queue_bytes_max: 64 << 10, own_files: 1000, ..small_config(&dir) };
    let mut harness = Harness::on(config, Box::new(disk.clone()));
    let (tell, told) = mpsc::channel();
    let thread = std::thread::spawn(move || {
        for round in 0..2000 {
            harness.write_words(attempt(0), Stream::Stdout, round, 1000);
            harness.write_words(attempt(1), Stream::Stderr, round, 10);
        }
        harness.end(attempt(0));
        harness.end(attempt(2));
        tell.send(()).unwrap();
        harness
    });
    told.recv_timeout(PATIENCE).expect("append waited for the disk");
    let mut harness = thread.join().unwrap();
    harness.poll();
    assert!(harness.ended.is_empty());
    disk.set(|disruptions| disruptions.stalled = false);
    let outcome = harness.wait_ended(attempt(0));
    harness.wait_ended(attempt(2));
    assert!(outcome.output_dropped_bytes > 15_000_000);
    let chunks = read(&Store::open(dir.path()), attempt(0), &outcome);
    check_account(&chunks, &outcome);
    let mark = String::from_utf8(chunks.last().unwrap().data.clone()).unwrap();
    assert!(mark.ends_with("MiB of output dropped here: the disk is too slow]"), "{mark}");
    // The disk works again, so further output is kept.
    harness.write_words(attempt(1), Stream::Stdout, 3000, 10);
    harness.end(attempt(1));
    let outcome = harness.wait_ended(attempt(1));
    let chunks = read(&Store::open(dir.path()), attempt(1), &outcome);
    check_account(&chunks, &outcome);
    assert_eq!(chunks.last().unwrap().stream, Stream::Stdout);
}

#[test]
fn kept_bytes_stay_between_the_dropped_ones() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    let config = Config { queue_bytes_max: 10_000, ..small_config(&dir) };
    let mut harness = Harness::on(config, Box::new(disk.clone()));
    disk.stall(&mut harness);
    // The large writes do not fit the queue, the small ones do.
    for _ in 0..5 {
        harness.write_words(attempt(0), Stream::Stdout, 1, 2000);
        harness.write_words(attempt(0), Stream::Stdout, 1, 5);
        harness.write_words(attempt(1), Stream::Stdout, 1, 2000);
    }
    disk.set(|disruptions| disruptions.stalled = false);
    harness.end(attempt(0));
    harness.end(attempt(1));
    let store = Store::open(dir.path());
    for (id, kept, pieces) in [(attempt(0), 200, 10), (attempt(1), 0, 1)] {
        let outcome = harness.wait_ended(id);
        assert_eq!(outcome.output_bytes - outcome.output_dropped_bytes, kept);
        let chunks = read(&store, id, &outcome);
        check_account(&chunks, &outcome);
        assert_eq!(chunks.len(), pieces);
    }
}

#[test]
fn dropped_bytes_are_counted_for_their_attempt() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    let config = Config { queue_bytes_max: 1000, ..small_config(&dir) };
    let mut harness = Harness::on(config, Box::new(disk.clone()));
    for order in [[0, 1], [1, 0]] {
        disk.stall(&mut harness);
        for index in order.iter() {
            harness.write_words(attempt(*index), Stream::Stdout, 1, 200 + *index as u64)
        }
        disk.set(|disruptions| disruptions.stalled = false);
        harness.end(attempt(100 + order[0]));
        harness.wait_ended(attempt(100 + order[0]));
    }
    harness.end(attempt(0));
    harness.end(attempt(1));
    for id in [attempt(0), attempt(1)] {
        let outcome = harness.wait_ended(id);
        check_account(&read(&Store::open(dir.path()), id, &outcome), &outcome);
    }
}

#[test]
fn adjacent_losses_have_a_single_mark() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    let config = Config { queue_bytes_max: 2000, ..small_config(&dir) };
    let mut harness = Harness::on(config, Box::new(disk.clone()));
    disk.stall(&mut harness);
    harness.write_words(attempt(0), Stream::Stdout, 1, 50);
    harness.write_words(attempt(0), Stream::Stdout, 1, 1000);
    disk.set(|disruptions| (disruptions.stalled, disruptions.write) = (false, Some(libc::ENOSPC)));
    write_words_and_wait(&mut harness, 1, 1);
    disk.set(|disruptions| disruptions.write = None);
    write_words_and_wait(&mut harness, 50_000, 2);
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    let chunks = read(&Store::open(dir.path()), attempt(0), &outcome);
    check_account(&chunks, &outcome);
    assert_eq!(chunks.len(), 2);
    assert_eq!(outcome.output_bytes - outcome.output_dropped_bytes, 16);
}

#[test]
fn a_stalled_disk_does_not_keep_the_process_alive() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    disk.set(|disruptions| disruptions.stalled = true);
    let mut harness = Harness::on(small_config(&dir), Box::new(disk.clone()));
    harness.end(attempt(0));
    let begin = Instant::now();
    drop(harness);
    assert!(begin.elapsed() < PATIENCE);
    disk.set(|disruptions| disruptions.stalled = false);
}

#[test]
fn a_full_disk_drops_output_and_takes_it_again_when_there_is_room() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    let mut harness = Harness::on(small_config(&dir), Box::new(disk.clone()));
    harness.write_words(attempt(0), Stream::Stdout, 1, 10);
    harness.wait("the first words", |harness| harness.told.contains_key(&attempt(0)));
    disk.set(|disruptions| disruptions.room = Some(100));
    harness.write_words(attempt(0), Stream::Stdout, 50_000, 50);
    harness.end(attempt(1));
    let silent = harness.wait_ended(attempt(1));
    assert_eq!(silent, done(), "an end is told though the disk has no room for it");
    disk.set(|disruptions| disruptions.room = None);
    harness.write_words(attempt(0), Stream::Stdout, 90_000, 10);
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    assert_eq!((outcome.output_bytes, outcome.output_dropped_bytes), (560, 400));
    let chunks = read(&Store::open(dir.path()), attempt(0), &outcome);
    check_account(&chunks, &outcome);
    let mark = String::from_utf8(chunks[1].data.clone()).unwrap();
    assert_eq!(mark, "[windlass: 400 bytes of output dropped here: the disk is full]");
}

#[test]
fn an_end_that_cannot_be_written_is_still_reported() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    disk.set(|disruptions| disruptions.write = Some(libc::EIO));
    let mut harness = Harness::on(small_config(&dir), Box::new(disk.clone()));
    harness.write_words(attempt(0), Stream::Stdout, 1, 10);
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    assert_eq!((outcome.output_bytes, outcome.output_dropped_bytes), (80, 80));
    assert_eq!(outcome.output, None);
    disk.set(|disruptions| disruptions.write = None);
    harness.write_words(attempt(1), Stream::Stdout, 1, 10);
    harness.end(attempt(1));
    let outcome = harness.wait_ended(attempt(1));
    check_account(&read(&Store::open(dir.path()), attempt(1), &outcome), &outcome);
    assert_eq!(outcome.output_dropped_bytes, 0);
}

/// The marks among the chunks.
pub(super) fn marks(chunks: &[Chunk]) -> Vec<&str> {
    let marks = chunks.iter().filter(|chunk| chunk.stream == Stream::Mark);
    marks.map(|chunk| std::str::from_utf8(&chunk.data).unwrap()).collect()
}

#[test]
fn losses_for_different_reasons_have_separate_marks() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    let mut harness = Harness::on(small_config(&dir), Box::new(disk.clone()));
    disk.set(|disruptions| disruptions.write = Some(libc::EIO));
    write_words_and_wait(&mut harness, 0, 35);
    // Space for the mark of that gap, but not for the words after it.
    disk.set(|disruptions| (disruptions.write, disruptions.room) = (None, Some(200)));
    write_words_and_wait(&mut harness, 50_000, 40);
    disk.set(|disruptions| disruptions.room = None);
    write_words_and_wait(&mut harness, 100_000, 1);
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    let chunks = read(&Store::open(dir.path()), attempt(0), &outcome);
    check_account(&chunks, &outcome);
    let refused = "[windlass: 280 bytes of output dropped here: the disk failed: \
                   Input/output error (os error 5)]";
    let full = "[windlass: 320 bytes of output dropped here: the disk is full]";
    assert_eq!(marks(&chunks), [refused, full]);
}

#[test]
fn a_loss_after_rotated_output_has_its_own_mark() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    let mut harness =
        Harness::on(Config { own_files: 1, ..small_config(&dir) }, Box::new(disk.clone()));
    // The share of 4096 bytes, and one word in the first own file.
    write_words_and_wait(&mut harness, 0, 513);
    disk.set(|disruptions| disruptions.write = Some(libc::EIO));
    write_words_and_wait(&mut harness, 50_000, 3);
    disk.set(|disruptions| disruptions.write = None);
    // The mark for that gap begins the second own file, for which the first is deleted.
    write_words_and_wait(&mut harness, 100_000, 1);
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    let chunks = read(&Store::open(dir.path()), attempt(0), &outcome);
    check_account(&chunks, &outcome);
    let rotated = "[windlass: 8 bytes of output dropped here: \
                   the oldest output exceeds the limit of one attempt]";
    let refused = "[windlass: 24 bytes of output dropped here: the disk failed: \
                   Input/output error (os error 5)]";
    assert_eq!(marks(&chunks), [rotated, refused]);
}

/// Appends words, and waits until the writer has processed them.
pub(super) fn write_words_and_wait(harness: &mut Harness, time_us: u64, count: u64) {
    harness.write_words(attempt(0), Stream::Stdout, time_us, count);
    let sync = attempt(1_000 + time_us as u32);
    harness.end(sync);
    harness.wait_ended(sync);
}

#[test]
fn unwritten_output_does_not_count_towards_the_share() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    let mut harness = Harness::on(small_config(&dir), Box::new(disk.clone()));
    disk.set(|disruptions| disruptions.write = Some(libc::EIO));
    (0..10).for_each(|round| write_words_and_wait(&mut harness, round, 500));
    disk.set(|disruptions| disruptions.write = None);
    write_words_and_wait(&mut harness, 10, 512);
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    let store = Store::open(dir.path());
    let extents = store.ended(outcome.output.unwrap()).unwrap();
    assert!(extents.iter().all(|extent| extent.own_file == 0), "{extents:?}");
    check_account(&read(&store, attempt(0), &outcome), &outcome);
    assert_eq!(outcome.output_dropped_bytes, 40_000);
}

#[test]
fn own_files_that_could_not_be_written_replace_no_others() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    let mut harness = Harness::on(small_config(&dir), Box::new(disk.clone()));
    // The share of 4096 bytes, and one own file.
    write_words_and_wait(&mut harness, 0, 512);
    write_words_and_wait(&mut harness, 1, 500);
    for round in 2..10 {
        disk.set(|disruptions| disruptions.write = Some(libc::EIO));
        write_words_and_wait(&mut harness, round, 900);
    }
    disk.set(|disruptions| disruptions.write = None);
    write_words_and_wait(&mut harness, 10, 900);
    let extents = harness.writer.extents(attempt(0));
    assert!(extents.iter().any(|extent| extent.own_file == 1), "{extents:?}");
    // After two more files the first is deleted. What it had lost before is not counted again.
    (11..15).for_each(|round| write_words_and_wait(&mut harness, round, 900));
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    let store = Store::open(dir.path());
    check_account(&read(&store, attempt(0), &outcome), &outcome);
    // Three of five files are left.
    assert_eq!(outcome.output_bytes - outcome.output_dropped_bytes, 4096 + 3 * 7200);
}

#[test]
fn many_ends_on_a_failing_disk_cause_few_writes() {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    disk.set(|disruptions| (disruptions.stalled, disruptions.write) = (true, Some(libc::EIO)));
    let mut harness = Harness::on(small_config(&dir), Box::new(disk.clone()));
    for index in 0..2000 {
        harness.write_words(attempt(index), Stream::Stdout, 1, 1);
        harness.end(attempt(index));
    }
    disk.set(|disruptions| disruptions.stalled = false);
    harness.wait("all ends", |harness| harness.ended.len() == 2000);
    // Two batches: the items that were there when the thread woke up, and the rest.
    assert!(disk.writes() <= 8, "{} writes", disk.writes());
}

/// A small file system, unmounted on drop.
struct Tmpfs(TempDir);

impl Tmpfs {
    /// `None` if mounting is not allowed.
    fn new(size: &str) -> Option<Tmpfs> {
        let dir = TempDir::new().unwrap();
        let options = format!("size={size}");
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", &options, "tmpfs"]).arg(dir.path());
        let mounted = mount.status().is_ok_and(|status| status.success());
        mounted.then_some(Tmpfs(dir))
    }
}

impl Drop for Tmpfs {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg(self.0.path()).status();
    }
}

#[test]
fn on_a_full_file_system_every_lost_byte_is_counted() {
    let Some(tmpfs) = Tmpfs::new("128k") else {
        return testkit::skip("needs root to mount a tmpfs");
    };
    let config = Config { own_file_bytes: 64 << 10, ..small_config(&tmpfs.0) };
    let mut harness = Harness::new(config);
    for round in 0..200 {
        harness.write_words(attempt(0), Stream::Stdout, round * 20_000, 500);
        harness.write_words(attempt(1), Stream::Stderr, round * 20_000, 100);
        harness.end(attempt(100 + round as u32));
        harness.wait_ended(attempt(100 + round as u32));
    }
    harness.end(attempt(0));
    harness.end(attempt(1));
    let store = Store::open(tmpfs.0.path());
    for id in [attempt(0), attempt(1)] {
        let outcome = harness.wait_ended(id);
        assert!(outcome.output_dropped_bytes > 0);
        if outcome.output.is_some() {
            check_account(&read(&store, id, &outcome), &outcome);
        }
    }
}
