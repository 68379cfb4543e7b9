//! Ranges and watches over spans, compared with a naive store that has every key.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use etcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use etcd_api::etcdserverpb::{RangeRequest, WatchCreateRequest};
use etcd_api::mvccpb::event::EventType;
use etcd_api::mvccpb::{Event, KeyValue};
use model::{ArraySpec, RunId, TaskSpec, TaskState};
use proptest::prelude::*;

use crate::range;
use crate::revisions::{CHANGES_MAX, Revisions};
use crate::span::Content;
use crate::value::Elements;
use crate::watch::{Compacted, Watcher};

type Naive = BTreeMap<Bytes, KeyValue>;

fn elements(run: u64, state: TaskState) -> Arc<Elements> {
    let array = Some(ArraySpec { first: 3, last: 30_000_000, step: 3, parallel_max: 0 });
    let spec = TaskSpec { array, ..TaskSpec::new(vec!["true".to_owned()]) };
    Arc::new(Elements::new(RunId(run), 0, &spec, state))
}

/// Adds a revision that gives these elements a state.
fn put(revisions: &mut Revisions, elements: &Arc<Elements>, ordinals: Range<u32>) {
    let revision = revisions.newest + 1;
    let mut edit = revisions.keys.edit(revision);
    edit.put_elements(elements, ordinals);
    let changes = edit.changes;
    revisions.add(revision, changes);
}

fn put_naive(naive: &mut Naive, revision: i64, elements: &Arc<Elements>, ordinals: Range<u32>) {
    for ordinal in ordinals {
        let keys = [Content::Task(elements.clone()), Content::Status(elements.clone())];
        let keys = keys.map(|content| Bytes::from(content.key(ordinal)));
        let id = &keys[0]["/task/".len()..];
        naive.retain(|key, _| !key.ends_with(id) || keys.contains(key));
        for key in keys.clone() {
            let new =
                KeyValue { key: key.clone(), create_revision: revision, ..Default::default() };
            let kv = naive.entry(key).or_insert(new);
            if kv.value != elements.json(ordinal) {
                kv.value = elements.json(ordinal);
                kv.mod_revision = revision;
                kv.version += 1;
            }
        }
    }
}

fn everything() -> RangeRequest {
    RangeRequest { key: "/".into(), range_end: "\0".into(), ..Default::default() }
}

fn watcher(key: &'static str, end: &'static str, start_revision: i64) -> Watcher {
    let request = WatchCreateRequest {
        key: key.into(),
        range_end: end.into(),
        start_revision,
        prev_kv: true,
        ..Default::default()
    };
    Watcher::new(&request, 0)
}

fn apply(naive: &mut Naive, events: Vec<Event>) {
    for event in events {
        let kv = event.kv.clone().unwrap();
        let old = match event.r#type() {
            EventType::Put => naive.insert(kv.key.clone(), kv),
            EventType::Delete => Some(naive.remove(&kv.key).expect("it has existed")),
        };
        assert_eq!(old, event.prev_kv);
    }
}

fn steps() -> impl Strategy<Value = Vec<(u64, TaskState, u32, u32)>> {
    let states = [TaskState::Waiting, TaskState::Queued, TaskState::Failed, TaskState::Canceled];
    prop::collection::vec(
        (1..3_u64, prop::sample::select(states.to_vec()), 0..20_u32, 1..9_u32),
        1..16,
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn every_revision_has_the_keys_of_the_naive_store(
        steps in steps(),
        bounds in any::<[prop::sample::Index; 2]>(),
        (limit, target, is_descending) in (0..9_usize, 0..5, any::<bool>()),
    ) {
        let mut revisions = Revisions::default();
        let mut past = vec![Naive::new()];
        for (run, state, first, count) in steps {
            let elements = elements(run, state);
            let mut naive = past.last().unwrap().clone();
            put(&mut revisions, &elements, first..first + count);
            put_naive(&mut naive, revisions.newest, &elements, first..first + count);
            past.push(naive);
        }
        let last = past.last().unwrap();
        for (naive, revision) in past.iter().zip(0..) {
            let kvs = range::answer(&revisions.keys_at(revision), &everything()).unwrap().kvs;
            prop_assert_eq!(kvs, naive.values().cloned().collect::<Vec<_>>());
            let mut watched = naive.clone();
            apply(&mut watched, watcher("/", "\0", revision + 1).advance(&revisions).unwrap());
            prop_assert_eq!(&watched, last);
        }

        let keys: Vec<_> = last.keys().cloned().collect();
        let [key, range_end] = bounds.map(|bound| bound.get(&keys).clone());
        let mut expected: Vec<_> =
            last.values().filter(|kv| kv.key >= key && kv.key < range_end).cloned().collect();
        let count = expected.len();
        expected.sort_by_key(|kv| match SortTarget::try_from(target).unwrap() {
            SortTarget::Key => (0, Bytes::new()),
            SortTarget::Version => (kv.version, Bytes::new()),
            SortTarget::Create => (kv.create_revision, Bytes::new()),
            SortTarget::Mod => (kv.mod_revision, Bytes::new()),
            SortTarget::Value => (0, kv.value.clone()),
        });
        if is_descending {
            expected.reverse();
        }
        expected.truncate(if limit == 0 { count } else { limit });
        let sort_order = if is_descending { SortOrder::Descend } else { SortOrder::None }.into();
        let request = RangeRequest {
            key, range_end, limit: limit as i64, sort_target: target, sort_order, ..everything()
        };
        let answer = range::answer(&revisions.keys, &request).unwrap();
        prop_assert_eq!((answer.count, answer.more), (count as i64, expected.len() < count));
        prop_assert_eq!(answer.kvs, expected);
    }
}

#[test]
fn too_many_keys_are_refused_but_can_be_counted_and_paged() {
    let mut revisions = Revisions::default();
    put(&mut revisions, &elements(1, TaskState::Queued), 0..10_000_000);
    let refused = range::answer(&revisions.keys, &everything()).unwrap_err();
    assert!(refused.message().contains("has 20000000 keys"), "{refused}");
    let page = range::answer(&revisions.keys, &RangeRequest { limit: 2, ..everything() }).unwrap();
    assert_eq!((page.kvs.len(), page.more, page.count), (2, true, 20_000_000));
}

#[test]
fn fewer_keys_are_refused_only_if_they_do_not_fit_with_their_values() {
    let mut revisions = Revisions::default();
    put(&mut revisions, &elements(1, TaskState::Queued), 0..50_000);
    let refused = range::answer(&revisions.keys, &everything()).unwrap_err();
    assert!(refused.message().contains("has 100000 keys"), "{refused}");
    let bare = range::answer(&revisions.keys, &RangeRequest { keys_only: true, ..everything() });
    assert_eq!(bare.unwrap().kvs.len(), 100_000);
}

#[test]
fn a_revision_that_is_too_large_ends_only_the_watches_that_it_concerns() {
    let mut revisions = Revisions::default();
    put(&mut revisions, &elements(1, TaskState::Queued), 0..1);
    put(&mut revisions, &elements(2, TaskState::Queued), 0..10_000_000);
    let mut all = watcher("/", "\0", 1);
    assert_eq!(all.advance(&revisions).unwrap().len(), 2, "what came before is sent");
    assert_eq!(all.advance(&revisions), Err(Compacted(3)));
    assert_eq!(watcher("/node/", "/node0", 1).advance(&revisions), Ok(Vec::new()));
}

#[test]
fn a_response_has_only_whole_revisions() {
    let mut revisions = Revisions::default();
    (1..=3).for_each(|run| put(&mut revisions, &elements(run, TaskState::Queued), 0..3_000));
    let mut all = watcher("/", "\0", 1);
    for next in 2..=4 {
        assert_eq!((all.advance(&revisions).unwrap().len(), all.next), (6_000, next));
    }
}

#[test]
fn a_watch_that_falls_behind_is_compacted() {
    let mut revisions = Revisions::default();
    let states = [TaskState::Queued, TaskState::Waiting].map(|state| elements(1, state));
    (0..=CHANGES_MAX / 2).for_each(|at| put(&mut revisions, &states[at % 2], 0..1));
    assert_eq!(watcher("/", "\0", 1).advance(&revisions), Err(Compacted(2)));
    assert!(watcher("/", "\0", 2).advance(&revisions).is_ok());
}

#[test]
fn a_watch_that_may_miss_deletes_is_compacted() {
    let mut revisions = Revisions::default();
    (1..=3).for_each(|run| put(&mut revisions, &elements(run, TaskState::Queued), 0..1));
    revisions.complete_from = 2;
    assert_eq!(watcher("/task/", "/task0", 2).advance(&revisions), Err(Compacted(3)));
    assert!(watcher("/task/", "/task0", 3).advance(&revisions).is_ok());
    assert!(watcher("/task/", "/task0", 0).advance(&revisions).is_ok(), "it knows no keys");
    assert!(watcher("/task/status/queued/", "/task0", 2).advance(&revisions).is_ok());
}
