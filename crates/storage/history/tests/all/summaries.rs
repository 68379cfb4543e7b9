//! Searches read only the blocks that can match, and the space of each owner is known without reading.

use std::fs;
use std::path::Path;

use history::{History, Lookup, Purge, RunFilter};
use model::{RunId, TaskState};

use crate::support::*;

const RUNS: u64 = 20_000;
/// The one run that differs from all others.
const RARE: u64 = 7_000;

/// Writes a part with ten blocks of heads.
fn write(dir: &Path) {
    let history = open(dir);
    let rare = head(RARE, |head, profile| {
        head.ended_ms = NOW_MS + DAY_MS;
        profile.owner = "bob".into();
        profile.namespace = "lab".into();
        profile.labels = vec![("team".into(), "a".into())];
        profile.exit_code = 3;
        profile.rerun_of = 5;
    });
    history.add([(1, (1..=RUNS).filter(|n| *n != RARE).map(run).chain([rare]).collect())]);
    history.flush().unwrap();
}

/// Filters, each with the only run that it matches.
fn filters() -> [(RunFilter, u64); 7] {
    let any = RunFilter::default;
    [
        (RunFilter { owner: Some("bob".into()), ..any() }, RARE),
        (RunFilter { namespace: Some("lab".into()), ..any() }, RARE),
        (RunFilter { labels: vec![("team".into(), "a".into())], ..any() }, RARE),
        (RunFilter { exit_code: Some(3), ..any() }, RARE),
        (RunFilter { since_ms: Some(NOW_MS + DAY_MS), ..any() }, RARE),
        (RunFilter { until_ms: Some(NOW_MS + 2), ..any() }, 1),
        (RunFilter { ended_before_ms: Some(NOW_MS + 12), ..any() }, 1),
    ]
}

fn assert_searches_read_one_block(history: &History) {
    for (filter, expected) in filters() {
        let before = history.blocks_read();
        assert_eq!(runs(history, &filter), [expected], "{filter:?}");
        assert!(history.blocks_read() - before <= 1, "{filter:?}");
    }

    let before = history.blocks_read();
    assert_eq!(Vec::from_iter(history.reruns(RunId(5)).map(|head| head.run.0)), [RARE]);
    assert!(history.blocks_read() - before <= 1);
}

#[test]
fn opening_reads_no_block_and_a_search_only_that_of_its_match() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path());
    let history = open(dir.path());
    assert_eq!(Vec::from_iter(history.bytes_by_owner().into_keys()), ["ann", "bob"]);
    assert_eq!(history.blocks_read(), 0);
    assert_searches_read_one_block(&history);
}

#[test]
fn a_repeated_page_reads_no_block_even_if_it_spans_two() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path());
    let history = open(dir.path());
    // The first block ends with run 2,048.
    let list_with_jobs = || {
        let page = history.list(&RunFilter::default(), RunId(2_100), 100);
        assert!(page.heads.iter().map(|head| head.run.0).eq((2_000..2_100).rev()));
        assert!(page.heads.iter().all(|head| matches!(history.job(head.run), Lookup::Found(_))));
        history.blocks_read()
    };
    assert_eq!([list_with_jobs(), list_with_jobs()], [4, 4]);
}

#[test]
fn a_part_without_summaries_is_whole_and_gets_them_in_the_background() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path());
    let sizes = open(dir.path()).bytes_by_owner();

    // Released versions write nothing between the index and the trailer.
    let path = parts(dir.path()).pop().unwrap();
    let mut bytes = fs::read(&path).unwrap();
    let summaries = bytes.windows(5).rposition(|start| start == b"WHB1\x08").unwrap();
    let trailer = bytes.len() - 16;
    bytes.drain(summaries..trailer);
    fs::write(&path, bytes).unwrap();

    let history = open(dir.path());
    for (filter, expected) in filters() {
        assert_eq!(runs(&history, &filter), [expected], "{filter:?}");
    }
    maintain(&history, NOW_MS);
    assert_searches_read_one_block(&history);
    assert_eq!(history.bytes_by_owner(), sizes);
}

#[test]
fn an_owner_has_the_bytes_of_their_attempts_until_those_are_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let history = open(dir.path());
    history.add([(1, (0..5_000).map(|ordinal| ended(1, ordinal)).collect())]);
    history.flush().unwrap();
    let array = head(1, |_, profile| profile.elements = 5_000);
    let never_started = head(2, |_, profile| {
        profile.owner = "bob".into();
        profile.elements = 1_000_000;
        profile.counts = vec![vec![(TaskState::Canceled, 1_000_000)]];
    });
    history.add([(2, vec![array, canceled(2, 0..=999_999), never_started])]);
    history.flush().unwrap();

    let sizes = history.bytes_by_owner();
    let all = history.disk_bytes();
    assert!((all * 9 / 10..all).contains(&sizes["ann"]), "{sizes:?} of {all}");
    assert!((1..1_000).contains(&sizes["bob"]), "{sizes:?}");

    let of_ann = RunFilter { owner: Some("ann".into()), ..RunFilter::default() };
    let mut purge = Purge::new(of_ann, false);
    while history.purge_step(&mut purge).unwrap() {}
    for history in [history, open(dir.path())] {
        assert_eq!(Vec::from_iter(history.bytes_by_owner().into_keys()), ["bob"]);
    }
}
