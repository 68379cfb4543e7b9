//! Continuing where another reader stopped, and reading only the tail.

use model::{Attempt, OutputRef};
use proto::supervisor::Extent;
use tempfile::TempDir;

use super::{Harness, attempt, small_config};
use crate::{Chunk, Config, Merge, ReadPosition, Store, Stream};

/// Output, marks and rotated files, which a reader may stop at anywhere.
fn written(dir: &TempDir) -> (Store, OutputRef) {
    let mut harness = Harness::new(small_config(dir));
    let one = attempt(1);
    for round in 0..60 {
        harness.write_words(one, Stream::Stdout, round * 100_000, 60);
        harness.write_words(one, Stream::Stderr, round * 100_000 + 50_000, 3);
        if round % 7 == 0 {
            harness.writer.append(one, Stream::Mark, round * 100_000 + 60_000, b"[windlass: look]");
            harness.writer.append(one, Stream::Mark, round * 100_000 + 70_000, b"[windlass: look]");
        }
        harness.write_words(attempt(2), Stream::Stdout, round * 100_000, 40);
    }
    harness.end(one);
    let outcome = harness.wait_ended(one);
    (Store::open(dir.path()), outcome.output.unwrap())
}

fn merged(store: &Store, at: OutputRef, from: ReadPosition) -> Vec<(Chunk, ReadPosition)> {
    merged_from(store, &store.ended(at).unwrap(), from)
}

fn merged_from(
    store: &Store,
    extents: &[Extent],
    from: ReadPosition,
) -> Vec<(Chunk, ReadPosition)> {
    let one: Attempt = attempt(1);
    let mut merge = Merge::default();
    merge.begin_at(store, one, from);
    merge.extend(store, one, extents);
    let mut all = Vec::new();
    while let Some(chunk) = merge.next() {
        all.push((chunk.unwrap(), merge.read_position(one)));
    }
    all
}

#[test]
fn a_reader_can_continue_after_any_chunk() {
    let dir = TempDir::new().unwrap();
    let (store, at) = written(&dir);
    let all = merged(&store, at, ReadPosition::default());
    let marks = all.iter().filter(|(chunk, _)| chunk.stream == Stream::Mark).count();
    assert!(all.len() > 60 && marks > 2, "{} chunks, {marks} marks", all.len());
    for (count, (_, place)) in all.iter().enumerate() {
        assert!(count == 0 || *place > all[count - 1].1, "places grow");
        assert_eq!(merged(&store, at, *place), all[count + 1..], "from chunk {count} on");
    }
}

#[test]
fn a_reader_continues_without_passing_what_precedes_its_position() {
    let dir = TempDir::new().unwrap();
    let (store, at) = written(&dir);
    let extents = store.ended(at).unwrap();
    let all = merged(&store, at, ReadPosition::default());
    let mut left_bytes = u64::MAX;
    for (count, (_, place)) in all.iter().enumerate() {
        let rest = store.skip_to(attempt(1), &extents, place.bytes).unwrap();
        assert_eq!(merged_from(&store, &rest, *place), all[count + 1..], "from chunk {count} on");
        left_bytes = rest.iter().map(|extent| extent.length).sum();
    }
    assert!(left_bytes < 500, "{left_bytes} bytes are read at the end");
}

#[test]
fn skipping_to_the_end_counts_what_is_stored_of_each_stream() {
    let dir = TempDir::new().unwrap();
    let (store, at) = written(&dir);
    let extents = store.ended(at).unwrap();
    let all = merged(&store, at, ReadPosition::default());
    assert_eq!(store.skip_to_end(attempt(1), &extents, 1 << 20), None);

    for last_bytes in (1..15_000).step_by(500) {
        let (skipped, rest) = store.skip_to_end(attempt(1), &extents, last_bytes).unwrap();
        let left_bytes: u64 = rest.iter().map(|extent| extent.length).sum();
        assert!((last_bytes..last_bytes + 1_000).contains(&left_bytes), "{left_bytes}");

        let read = merged_from(&store, &rest, ReadPosition { bytes: skipped.position, marks: 0 });
        let (before, after) = all.split_at(all.len() - read.len());
        assert_eq!(read, after);
        let bytes_of = |stream| -> u64 {
            let chunks = before.iter().filter(|(chunk, _)| chunk.stream == stream);
            chunks.map(|(chunk, _)| chunk.data.len() as u64).sum()
        };
        assert_eq!(skipped.stdout_bytes, bytes_of(Stream::Stdout));
        assert_eq!(skipped.stderr_bytes, bytes_of(Stream::Stderr));
    }
}

#[test]
fn a_tail_is_the_end_of_the_whole_output() {
    let dir = TempDir::new().unwrap();
    let (store, at) = written(&dir);
    let all = merged(&store, at, ReadPosition::default());
    let bytes = |chunks: &[(Chunk, ReadPosition)]| -> Vec<u8> {
        chunks.iter().flat_map(|(chunk, _)| chunk.data.clone()).collect()
    };
    let end = all.last().unwrap().1;
    for bytes_max in [1, 7, 100, 500, 5_000, 20_000, 1 << 20] {
        let tail = store.tail(attempt(1), at, bytes_max).unwrap();
        let (whole, part) = (bytes(&all), bytes(&tail.chunks));
        assert!(part.len() <= bytes_max && part.len() + 16 >= bytes_max.min(whole.len()));
        assert!(whole.ends_with(&part), "{bytes_max}");
        assert_eq!(tail.chunks.last().unwrap().1.bytes, end.bytes);
        let (first, place) = &tail.chunks[0];
        if first.stream != Stream::Mark {
            assert_eq!(tail.position + first.data.len() as u64, place.bytes);
        }
        if bytes_max > whole.len() {
            assert_eq!((tail.position, tail.chunks.len()), (0, all.len()));
        }
    }
}

#[test]
fn a_tail_of_a_long_output_is_exact() {
    let dir = TempDir::new().unwrap();
    let config = Config { dir: dir.path().to_owned(), ..Config::default() };
    let mut harness = Harness::new(config);
    for round in 0..400 {
        harness.write_words(attempt(1), Stream::Stdout, round * 20_000, 5_000);
    }
    harness.end(attempt(1));
    let outcome = harness.wait_ended(attempt(1));
    let store = Store::open(dir.path());
    let tail = store.tail(attempt(1), outcome.output.unwrap(), 64 << 10).unwrap();
    let size: usize = tail.chunks.iter().map(|(chunk, _)| chunk.data.len()).sum();
    assert_eq!((size as u64, tail.position), (64 << 10, outcome.output_bytes - (64 << 10)));
    let (first, _) = &tail.chunks[0];
    assert_eq!(first.data[..8], (tail.position).to_le_bytes());
}
