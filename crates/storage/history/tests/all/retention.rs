//! Retention: old runs are deleted in steps and do not reappear.

use std::collections::BTreeMap;
use std::path::Path;

use history::{History, Purge, RunFilter, Settings, StateSet};
use model::{Keep, Retention, RunId, TaskState};

use crate::support::*;

fn keep(days: u32, runs: u32) -> Retention {
    let keep = Keep { days, runs };
    Retention { success: keep, failure: keep }
}

fn with(dir: &Path, change: impl FnOnce(&mut Settings)) -> History {
    let mut settings = Settings::default();
    change(&mut settings);
    History::open(dir, settings).unwrap()
}

/// Adds one run per day, the last one today, with one element each.
fn daily(history: &History, count: u64) {
    history.add((1..=count).map(|n| {
        let fact = head(n, |head, profile| {
            if n % 2 == 0 {
                profile.state = TaskState::Failed;
            }
            profile.name = "daily".into();
            head.ended_ms = NOW_MS - (count - n) * DAY_MS;
        });
        (n, vec![ended(n, 0), fact])
    }));
    history.flush().unwrap();
}

fn all(history: &History) -> Vec<u64> {
    let mut runs = runs(history, &RunFilter::default());
    runs.reverse();
    runs
}

#[test]
fn a_run_expires_when_it_is_old_and_enough_later_ones_exist() {
    let check = |days, runs, left: Vec<u64>| {
        let dir = tempfile::tempdir().unwrap();
        let history = with(dir.path(), |settings| settings.retention = keep(days, runs));
        daily(&history, 20);
        maintain(&history, NOW_MS + 1000);
        assert_eq!(all(&history), left, "{days} days, {runs} runs");
        for deleted in (1..=20).filter(|n| !left.contains(n)) {
            assert!(ordinals(&history, deleted).is_empty());
            assert_eq!(history.head(RunId(deleted)), history::Lookup::NotFound);
        }
        drop(history);
        assert_eq!(all(&open(dir.path())), left, "they stay deleted after a restart");
    };
    check(5, 0, (16..=20).collect());
    check(0, 3, (15..=20).collect()); // Three successes and three failures.
    check(5, 4, (13..=20).collect());
    check(30, 0, (1..=20).collect());
}

#[test]
fn a_period_has_gaps_if_one_of_its_runs_has_expired() {
    let dir = tempfile::tempdir().unwrap();
    let history = with(dir.path(), |settings| settings.retention = keep(5, 0));
    daily(&history, 20);
    assert!(!history.has_gaps_since(0));

    maintain(&history, NOW_MS + 1000);
    drop(history);
    let history = open(dir.path());
    assert!(history.has_gaps_since(NOW_MS - 5 * DAY_MS - 1));
    assert!(!history.has_gaps_since(NOW_MS - 5 * DAY_MS + 1));
}

#[test]
fn the_purged_look_of_a_watch_leaves_no_gap() {
    let dir = tempfile::tempdir().unwrap();
    let history = open(dir.path());
    let label = (model::definition::LOOK_LABEL.to_owned(), "inbox".to_owned());
    history.add([(1, vec![head(1, |_, profile| profile.labels = vec![label])])]);
    history.flush().unwrap();

    let mut purge = Purge::new(RunFilter::default(), false);
    while history.purge_step(&mut purge).unwrap() {}
    assert_eq!((purge.purged.runs, history.has_gaps_since(0)), (1, false));
}

#[test]
fn retention_depends_on_result_namespace_and_job() {
    let dir = tempfile::tempdir().unwrap();
    let history = with(dir.path(), |settings| {
        settings.retention =
            Retention { success: Keep { days: 1, runs: 0 }, failure: Keep { days: 9, runs: 0 } };
        settings.namespaces = BTreeMap::from([("long".to_owned(), keep(100, 0))]);
    });
    let facts = (1..=6u64).map(|n| {
        let fact = head(n, |head, profile| {
            head.ended_ms = NOW_MS - 5 * DAY_MS;
            match n {
                1 => {}
                2 => profile.state = TaskState::Failed,
                3 => profile.namespace = "long".into(),
                4 => profile.retention = Some(keep(10, 0)),
                5 => profile.retention = Some(keep(0, 1)), // It is the latest run of its job.
                _ => (profile.namespace, profile.retention) = ("long".into(), Some(keep(2, 0))),
            }
        });
        (n, vec![fact])
    });
    history.add(facts);
    history.flush().unwrap();
    maintain(&history, NOW_MS);
    assert_eq!(all(&history), [2, 3, 4, 5]);
}

#[test]
fn above_the_disk_limit_the_oldest_runs_are_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let limit = 100_000;
    let history = with(dir.path(), |settings| settings.disk_bytes_max = limit);
    for n in 1..=60u64 {
        let facts = (0..500).map(|ordinal| ended(n, ordinal));
        let end = head(n, |_, profile| profile.elements = 500);
        history.add([(n, facts.chain([end]).collect())]);
        history.flush().unwrap();
        maintain(&history, NOW_MS);
    }
    let bytes: u64 = parts(dir.path()).iter().map(|part| part.metadata().unwrap().len()).sum();
    assert!(bytes <= limit, "{bytes} bytes on disk");
    assert_eq!(history.disk_bytes(), bytes);
    let left = all(&history);
    let first = left[0];
    assert_eq!(left, (first..=60).collect::<Vec<_>>(), "the latest are kept");
    assert!(first > 5 && left.len() >= 5, "{first}");
    assert_eq!(ordinals(&history, 60).len(), 500);
}

#[test]
fn above_the_disk_limit_the_owner_who_uses_most_loses_runs() {
    let dir = tempfile::tempdir().unwrap();
    let limit = 100_000;
    let history = with(dir.path(), |settings| settings.disk_bytes_max = limit);
    // Ann has more runs and older ones, but Bob's are arrays.
    for round in 0..40u64 {
        let array = 4 * round + 4;
        let mut facts: Vec<_> = (array - 3..array).flat_map(|n| [ended(n, 0), run(n)]).collect();
        facts.extend((0..500).map(|ordinal| ended(array, ordinal)));
        facts.push(head(array, |_, profile| {
            profile.owner = "bob".into();
            profile.elements = 500;
        }));
        history.add([(round + 1, facts)]);
        history.flush().unwrap();
        maintain(&history, NOW_MS);
        assert!(history.disk_bytes() <= limit);
    }

    let (of_bob, of_ann): (Vec<u64>, Vec<u64>) =
        all(&history).into_iter().partition(|n| n % 4 == 0);
    assert_eq!(of_ann.len(), 120);
    assert!((3..30).contains(&of_bob.len()), "{of_bob:?}");
    assert_eq!(of_bob, Vec::from_iter((of_bob[0]..=160).step_by(4)), "his latest are kept");
}

#[test]
fn a_purge_deletes_the_matching_runs_and_counts_them() {
    let dir = tempfile::tempdir().unwrap();
    let history = open(dir.path());
    history.add((1..=5_000u64).map(|n| {
        let fact = head(n, |_, profile| {
            if n % 2 == 0 {
                profile.state = TaskState::Failed;
            }
        });
        (n, vec![ended(n, 0), fact])
    }));
    history.flush().unwrap();
    maintain(&history, NOW_MS);
    let before = history.disk_bytes();
    let purge = |dry| {
        let states = StateSet::from_iter([TaskState::Failed]);
        let mut purge = Purge::new(RunFilter { states, ..RunFilter::default() }, dry);
        let mut steps = 1;
        while history.purge_step(&mut purge).unwrap() {
            steps += 1;
        }
        assert!(steps >= 3, "at most a thousand runs a step");
        purge.purged
    };
    let dry = purge(true);
    assert_eq!((dry.runs, dry.elements), (2_500, 2_500));
    assert_eq!(all(&history).len(), 5_000, "a dry run changes nothing");
    let done = purge(false);
    assert_eq!((done.runs, done.elements), (2_500, 2_500));
    assert!(done.bytes * 4 > before && done.bytes < before, "{done:?} of {before}");
    let left: Vec<u64> = (1..=5_000).filter(|n| n % 2 == 1).collect();
    assert_eq!(all(&history), left);
    maintain(&history, NOW_MS);
    assert!(history.disk_bytes() < before * 3 / 4, "the space is reclaimed");
    drop(history);
    let history = open(dir.path());
    assert_eq!(all(&history), left);
    assert_eq!((ordinals(&history, 7).len(), ordinals(&history, 8).len()), (1, 0));
}

#[test]
fn a_run_that_is_still_needed_neither_expires_nor_is_purged() {
    struct Third;
    impl history::NeededRuns for Third {
        fn needed_runs(&self) -> BTreeMap<RunId, history::Need> {
            [(RunId(3), history::Need::Child)].into()
        }
    }
    let dir = tempfile::tempdir().unwrap();
    let history = with(dir.path(), |settings| settings.retention = keep(2, 0));
    history.spare(std::sync::Arc::new(Third));
    daily(&history, 6);
    maintain(&history, NOW_MS + 1000);
    assert_eq!(all(&history), [3, 5, 6]);
    let mut purge = Purge::new(RunFilter::default(), false);
    while history.purge_step(&mut purge).unwrap() {}
    assert_eq!((purge.purged.runs, purge.purged.kept, all(&history)), (2, 1, vec![3]));
}
