//! Random sequences of output and disk errors: what is written is read back.

use proptest::prelude::*;
use proto::supervisor::Extent;

use super::*;
use crate::Merge;

#[derive(Clone, Debug)]
enum Step {
    Words {
        index: u32,
        stderr: bool,
        count: u64,
    },
    End {
        index: u32,
    },
    /// Waits until everything so far is written, so that the next steps form a new batch.
    Sync,
    Room(u64),
    Write(i32),
    Open(i32),
    Truncate(i32),
    Piece(usize),
    Lie,
    Heal,
}

fn step(disruptions: bool) -> BoxedStrategy<Step> {
    let words = (0..5u32, any::<bool>(), prop_oneof![1..20u64, 100..3000u64])
        .prop_map(|(index, stderr, count)| Step::Words { index, stderr, count });
    let end = (0..5u32).prop_map(|index| Step::End { index });
    let good = prop_oneof![8 => words, 1 => end, 2 => Just(Step::Sync)];
    if !disruptions {
        return good.boxed();
    }
    let errno = prop_oneof![Just(libc::EIO), Just(libc::ENOSPC)];
    let disruption = prop_oneof![
        4 => (0..60_000u64).prop_map(Step::Room),
        1 => errno.clone().prop_map(Step::Write),
        1 => errno.clone().prop_map(Step::Open),
        1 => errno.prop_map(Step::Truncate),
        1 => (1..5000usize).prop_map(Step::Piece),
        1 => Just(Step::Lie),
        3 => Just(Step::Heal),
    ];
    prop_oneof![4 => good, 1 => disruption].boxed()
}

/// Performs the steps. An ended attempt is followed by one with an index 10 higher.
fn play(queue_bytes_max: usize, steps: Vec<Step>) {
    let dir = TempDir::new().unwrap();
    let disk = FailingDisk::default();
    let mut harness =
        Harness::on(Config { queue_bytes_max, ..small_config(&dir) }, Box::new(disk.clone()));
    let mut lives = [0, 1, 2, 3, 4];
    let mut unused = 1000..;
    let mut sync = |harness: &mut Harness| {
        let id = attempt(unused.next().unwrap());
        harness.end(id);
        harness.wait_ended(id);
    };
    for (time_us, step) in (1_000_000..).step_by(4000).zip(steps) {
        match step {
            Step::Words { index, stderr, count } => {
                let stream = if stderr { Stream::Stderr } else { Stream::Stdout };
                harness.write_words(attempt(lives[index as usize]), stream, time_us, count);
            }
            Step::End { index } => {
                harness.end(attempt(lives[index as usize]));
                lives[index as usize] += 10;
            }
            Step::Sync => sync(&mut harness),
            Step::Room(bytes) => disk.set(|disruptions| disruptions.room = Some(bytes)),
            Step::Write(errno) => disk.set(|disruptions| disruptions.write = Some(errno)),
            Step::Open(errno) => disk.set(|disruptions| disruptions.open = Some(errno)),
            // A disk that reports false errors and cannot truncate either may contain ends that
            // were not reported. So the writer has to be done with its last false error first.
            Step::Truncate(errno) => {
                disk.set(|disruptions| disruptions.lie = false);
                sync(&mut harness);
                disk.set(|disruptions| disruptions.truncate = Some(errno));
            }
            Step::Piece(bytes) => disk.set(|disruptions| disruptions.piece = Some(bytes)),
            Step::Lie => disk.set(|disruptions| {
                *disruptions = Disruptions { lie: true, ..Disruptions::default() }
            }),
            Step::Heal => disk.set(|disruptions| *disruptions = Disruptions::default()),
        }
    }
    for index in lives.iter() {
        harness.end(attempt(*index));
    }
    let all: Vec<_> = harness.positions.keys().copied().collect();
    for id in all.iter() {
        drop(harness.wait_ended(*id));
    }
    check_ended(&dir, &harness);
}

fn check_ended(dir: &TempDir, harness: &Harness) {
    let store = Store::open(dir.path());
    let ends = store.recover(&harness.ended.keys().copied().collect());
    for (attempt, outcome) in &harness.ended {
        if let Some(at) = outcome.output.filter(|_| outcome.output_bytes > 0) {
            check_read(&store, *attempt, &store.ended(at).unwrap(), outcome);
        }
        if let Some(found) = ends.get(attempt) {
            assert_eq!(found, &Outcome { output: found.output, ..outcome.clone() });
            assert_eq!(found.output, outcome.output);
        }
        // The extents that were reported while it ran lead to the same output, except for files
        // that were rotated away since.
        let told = harness.told.get(attempt).map(Vec::as_slice).unwrap_or_default();
        if outcome.output.is_some() {
            check_read(&store, *attempt, told, outcome);
        }
    }
}

/// Reads and checks the output in `extents`. If the disk refused the end, it may have refused the
/// last output and its mark as well.
fn check_read(store: &Store, attempt: Attempt, extents: &[Extent], outcome: &Outcome) {
    let mut merge = Merge::new([store.read(attempt, extents)]);
    let chunks: Vec<_> = merge.by_ref().map(Result::unwrap).collect();
    let reached = merge.read_position(attempt).bytes;
    let refused = outcome.output_bytes.checked_sub(reached).expect("no more than was written");
    let (output_bytes, dropped) = (reached, outcome.output_dropped_bytes.checked_sub(refused));
    let output_dropped_bytes = dropped.expect("what was refused is counted");
    check_account(&chunks, &Outcome { output_bytes, output_dropped_bytes, ..outcome.clone() });
}

/// The size of a queue that often overflows, or never does.
fn queue() -> impl Strategy<Value = usize> {
    prop_oneof![30_000..60_000usize, Just(16 << 20)]
}

/// The number of cases, which `PROPTEST_CASES` overrides.
fn cases() -> u32 {
    std::env::var("PROPTEST_CASES").ok().and_then(|cases| cases.parse().ok()).unwrap_or(96)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(), max_shrink_time: 30_000, failure_persistence: None, ..Default::default() })]

    #[test]
    fn every_byte_is_read_in_its_place_or_counted(
        queue in queue(),
        steps in prop::collection::vec(step(false), 1..60),
    ) {
        play(queue, steps);
    }

    #[test]
    fn a_bad_disk_loses_bytes_but_never_the_account(
        queue in queue(),
        steps in prop::collection::vec(step(true), 1..120),
    ) {
        play(queue, steps);
    }
}

#[test]
fn streams_times_and_binary_data_are_preserved() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    let written: [(Stream, u64, &[u8]); 4] = [
        (Stream::Stdout, 1_000_000, b"one\n"),
        (Stream::Stderr, 1_000_001, &[0xff, 0x00, 0xc3, 0x28]),
        (Stream::Stdout, 1_000_002, b"two"),
        (Stream::Mark, 1_000_003, b"[windlass: a word]"),
    ];
    for (stream, time_us, bytes) in written {
        harness.writer.append(attempt(0), stream, time_us, bytes);
    }
    harness.positions.insert(attempt(0), 11);
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    let chunks = read(&Store::open(dir.path()), attempt(0), &outcome);
    let chunks: Vec<_> = chunks.iter().map(|c| (c.stream, c.time_us, c.data.as_slice())).collect();
    assert_eq!(chunks, written);
}

#[test]
fn an_attempt_without_output_has_an_end_but_no_reference() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    assert_eq!(outcome, done());
    let found = Store::open(dir.path()).recover(&[attempt(0), attempt(1)].into());
    assert_eq!(found, [(attempt(0), done())].into());
}

#[test]
fn a_new_writer_begins_a_new_segment_and_recent_ends_are_found() {
    let dir = TempDir::new().unwrap();
    for index in 0..6 {
        let mut harness = Harness::new(small_config(&dir));
        harness.write_words(attempt(index), Stream::Stdout, 1, 10);
        harness.end(attempt(index));
        assert_eq!(harness.wait_ended(attempt(index)).output.unwrap().segment, index + 1);
    }
    let found = Store::open(dir.path()).recover(&(0..9).map(attempt).collect());
    let last_four: Vec<_> = (2..6).map(attempt).collect();
    assert_eq!(found.keys().copied().collect::<Vec<_>>(), last_four);
}

#[test]
fn dropping_a_writer_writes_everything() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    for index in 0..1000 {
        harness.write_words(attempt(index), Stream::Stdout, 1, 1);
        harness.end(attempt(index));
    }
    drop(harness);
    let last = attempt(999);
    let found = Store::open(dir.path()).recover(&[last].into());
    check_account(&read(&Store::open(dir.path()), last, &found[&last]), &found[&last]);
}

#[test]
fn two_writers_share_a_directory() {
    let dir = TempDir::new().unwrap();
    let mut harnesses = [Harness::new(small_config(&dir)), Harness::new(small_config(&dir))];
    for index in 0..100 {
        let harness = &mut harnesses[index as usize % 2];
        harness.write_words(attempt(index), Stream::Stdout, 1, 200);
        harness.end(attempt(index));
        harness.wait_ended(attempt(index));
    }
    let store = Store::open(dir.path());
    for (attempt, outcome) in harnesses.iter().flat_map(|harness| &harness.ended) {
        check_account(&read(&store, *attempt, outcome), outcome);
        assert_eq!(outcome.output_dropped_bytes, 0);
    }
}

#[test]
fn a_follower_sees_everything_once_while_it_is_written() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(Config { own_files: 1000, ..small_config(&dir) });
    let store = Store::open(dir.path());
    let mut frames = store.read(attempt(0), &[]);
    let mut chunks = Vec::new();
    for round in 0..200 {
        harness.write_words(attempt(0), Stream::Stdout, round * 20_000, 1 + round % 50 * 10);
        harness.write_words(attempt(1), Stream::Stdout, round * 20_000, 10);
        harness.poll();
        frames.extend(&harness.told.remove(&attempt(0)).unwrap_or_default());
        if round == 100 {
            // A new daemon is told of everything again.
            frames.extend(&harness.writer.extents(attempt(0)));
        }
        chunks.extend(frames.by_ref().map(Result::unwrap));
    }
    harness.end(attempt(0));
    let outcome = harness.wait_ended(attempt(0));
    frames.extend(&harness.told.remove(&attempt(0)).unwrap_or_default());
    chunks.extend(frames.map(Result::unwrap));
    assert_eq!(outcome.output_dropped_bytes, 0);
    check_account(&chunks, &outcome);
    assert!(harness.writer.extents(attempt(0)).is_empty());
}
