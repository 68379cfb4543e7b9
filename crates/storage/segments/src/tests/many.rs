//! Many attempts: stored in few files, read one by one or merged.

use std::fs;

use super::*;
use crate::Merge;

#[test]
fn twenty_thousand_tiny_attempts_share_a_few_files() {
    const ATTEMPTS: u32 = 20_000;
    let dir = TempDir::new().unwrap();
    let config = Config { dir: dir.path().to_owned(), ..Config::default() };
    let mut harness = Harness::new(config);
    let begin = Instant::now();
    for index in 0..ATTEMPTS {
        harness.write_words(attempt(index), Stream::Stdout, u64::from(index), 2);
        harness.end(attempt(index));
        if index % 1000 == 0 {
            // No more than the queue can hold, however slow the disk is.
            harness.wait("room", |harness| harness.ended.len() + 10_000 > index as usize);
        }
    }
    harness.wait("all ends", |harness| harness.ended.len() == ATTEMPTS as usize);
    let rate = f64::from(ATTEMPTS) / begin.elapsed().as_secs_f64();
    eprintln!("{rate:.0} attempts a second written");
    let dropped: u64 = harness.ended.values().map(|outcome| outcome.output_dropped_bytes).sum();
    assert_eq!(dropped, 0);
    assert!(fs::read_dir(dir.path()).unwrap().count() <= 2);

    let store = Store::open(dir.path());
    let begin = Instant::now();
    for (attempt, outcome) in &harness.ended {
        check_account(&read(&store, *attempt, outcome), outcome);
    }
    let rate = f64::from(ATTEMPTS) / begin.elapsed().as_secs_f64();
    eprintln!("{rate:.0} attempts a second read");
    let wanted = (0..ATTEMPTS).step_by(7).map(attempt).collect();
    let begin = Instant::now();
    let found = store.recover(&wanted);
    eprintln!("{:?} to recover", begin.elapsed());
    assert_eq!(found.len(), wanted.len());
    assert!(found.iter().all(|(attempt, outcome)| harness.ended[attempt] == *outcome));
}

#[test]
fn ten_thousand_attempts_are_merged_by_time() {
    const ATTEMPTS: u32 = 10_000;
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(Config { segment_bytes: 1 << 20, ..small_config(&dir) });
    for round in 0..3u64 {
        for index in 0..ATTEMPTS {
            let time_us = round * 1_000_000 + u64::from(index) * 37 % 100_003;
            harness.write_words(attempt(index), Stream::Stdout, time_us, 1);
        }
        harness.end(attempt(ATTEMPTS + round as u32));
        harness.wait_ended(attempt(ATTEMPTS + round as u32));
    }
    (0..ATTEMPTS).for_each(|index| harness.end(attempt(index)));
    harness.wait("all ends", |harness| harness.ended.len() == ATTEMPTS as usize + 3);
    let store = Store::open(dir.path());
    let written: u64 = (0..ATTEMPTS).map(|index| harness.ended[&attempt(index)].output_bytes).sum();
    let dropped: u64 =
        (0..ATTEMPTS).map(|index| harness.ended[&attempt(index)].output_dropped_bytes).sum();
    let sources = (0..ATTEMPTS).map(|index| {
        let extents = store.ended(harness.ended[&attempt(index)].output.unwrap()).unwrap();
        store.read(attempt(index), &extents)
    });
    let chunks: Vec<Chunk> = Merge::new(sources).map(Result::unwrap).collect();
    let output: Vec<&Chunk> = chunks.iter().filter(|c| c.stream == Stream::Stdout).collect();
    assert_eq!(output.iter().map(|c| c.data.len() as u64).sum::<u64>() + dropped, written);
    let order = |pair: &[&Chunk]| {
        let key = |c: &Chunk| (c.time_us, c.attempt);
        key(pair[0]) <= key(pair[1])
    };
    assert!(output.windows(2).all(order));
}

#[test]
fn an_attempt_whose_clock_was_set_back_stays_in_order() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    for (index, time_us) in [(0, 500_000), (1, 100_000), (0, 200_000), (1, 300_000), (0, 600_000)] {
        harness.write_words(attempt(index), Stream::Stdout, time_us, 1);
    }
    (0..2).for_each(|index| harness.end(attempt(index)));
    (0..2).for_each(|index| drop(harness.wait_ended(attempt(index))));
    let store = Store::open(dir.path());
    let sources = (0..2).map(|index| {
        let extents = store.ended(harness.ended[&attempt(index)].output.unwrap()).unwrap();
        store.read(attempt(index), &extents)
    });
    let merged: Vec<_> = Merge::new(sources)
        .map(|chunk| chunk.map(|chunk| (chunk.attempt.element.index, chunk.time_us)).unwrap())
        .collect();
    let wanted = [(1, 100_000), (1, 300_000), (0, 500_000), (0, 200_000), (0, 600_000)];
    assert_eq!(merged, wanted);
}

#[test]
fn a_merge_goes_on_with_what_is_written_later() {
    let dir = TempDir::new().unwrap();
    let mut harness = Harness::new(small_config(&dir));
    let store = Store::open(dir.path());
    let mut merge = Merge::default();
    let mut shown = Vec::new();
    for round in 0..20u64 {
        for (index, offset_us) in
            [(0, 100_000), (1, 300_000), (0, 500_000), (round as u32, 700_000)]
        {
            harness.write_words(attempt(index), Stream::Stdout, round * 1_000_000 + offset_us, 1);
        }
        harness.end(attempt(100 + round as u32));
        harness.wait_ended(attempt(100 + round as u32));
        for (attempt, extents) in std::mem::take(&mut harness.told) {
            // Twice, as after a new greeting.
            merge.extend(&store, attempt, &extents);
            merge.extend(&store, attempt, &harness.writer.extents(attempt));
        }
        shown.extend(merge.by_ref().map(|chunk| chunk.unwrap().time_us));
    }
    assert_eq!(shown.len(), 80);
    assert!(shown.is_sorted(), "{shown:?}");
}
