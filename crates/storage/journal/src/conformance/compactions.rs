//! Tests of compactions that every implementation of [`Journal`] must pass.

use std::io::{self, Read};
use std::sync::mpsc;

use super::*;
use crate::{Delivery, Snapshot};

/// Checks the contract of [`Journal::compact`] on a journal without snapshots.
pub(super) async fn check(journal: &impl Journal, leader: LeaderId) {
    let mut slow = journal.follow(0);
    read_until(&mut slow, with_timeout(journal.barrier()).await.unwrap()).await;
    let mut indices = Vec::new();
    for number in 0..40 {
        indices.push(with_timeout(journal.propose(leader, record(number))).await.unwrap());
    }
    let [first, second, third] = [9, 19, 29].map(|at| indices[at]);
    what_is_not_possible_is_refused(journal).await;

    assert_eq!(journal.newest_snapshot_index(), 0);
    assert_eq!(with_timeout(next_entry(&mut journal.follow_from_snapshot())).await.index, 1);
    one_at_a_time(journal, first).await;
    assert_eq!(
        with_timeout(next_entry(&mut journal.follow(0))).await.index,
        1,
        "the first compaction trims nothing"
    );
    assert_eq!(journal.newest_snapshot_index(), first);
    let mut shortest = journal.follow_from_snapshot();
    let Delivery::Snapshot { index, reader, .. } = with_timeout(shortest.next()).await.unwrap()
    else {
        panic!("the newest snapshot comes first")
    };
    assert_eq!((index, read(reader).await), (first, bytes(first)));
    assert_eq!(with_timeout(next_entry(&mut shortest)).await.index, first + 1);
    one_that_fails_changes_nothing(journal, second).await;
    let before = journal.log_bytes();
    with_timeout(journal.compact(second, content(second))).await.unwrap();
    assert!(journal.log_bytes() < before && journal.log_bytes() > 0);
    stands_for_what_is_gone(journal, leader, first, second).await;
    let same = with_timeout(journal.compact(second, content(second))).await;
    assert!(matches!(same, Err(JournalError::CompactionOutside { .. })), "{same:?}");

    with_timeout(journal.compact(third, content(third))).await.unwrap();
    stands_for_what_is_gone(journal, leader, second, third).await;
    let Delivery::Snapshot { index, reader, .. } = with_timeout(slow.next()).await.unwrap() else {
        panic!("the follower lags behind the trimmed log")
    };
    assert_eq!((index, read(reader).await), (third, bytes(third)));
    assert_eq!(with_timeout(next_entry(&mut slow)).await.index, third + 1);
    assert!(journal.free_bytes() > 0);
    with_timeout(journal.propose(leader, "and on".into())).await.unwrap();
}

async fn what_is_not_possible_is_refused(journal: &impl Journal) {
    let committed = with_timeout(journal.barrier()).await.unwrap();
    for requested in [0, committed + 1, Index::MAX] {
        let refused = with_timeout(journal.compact(requested, content(requested))).await;
        let expected = JournalError::CompactionOutside { requested, newest: 0, committed };
        assert_eq!(refused, Err(expected));
    }
}

async fn one_at_a_time(journal: &impl Journal, upto: Index) {
    let (go, gone) = mpsc::sync_channel::<()>(1);
    let (begin, begun) = tokio::sync::oneshot::channel();
    let slow: Snapshot = Box::new(move |out| {
        begin.send(()).unwrap();
        gone.recv().unwrap();
        content(upto)(out)
    });
    let second = async {
        begun.await.unwrap();
        let refused = journal.compact(upto, content(upto)).await;
        go.send(()).unwrap();
        refused
    };
    let (first, second) =
        with_timeout(async { tokio::join!(journal.compact(upto, slow), second) }).await;
    assert_eq!((first, second), (Ok(()), Err(JournalError::CompactionUnderWay)));
}

async fn one_that_fails_changes_nothing(journal: &impl Journal, upto: Index) {
    let broken: Snapshot = Box::new(move |out| {
        out.write_all(&[1; 3000])?;
        Err(io::Error::other("cannot be encoded"))
    });
    let failed = with_timeout(journal.compact(upto, broken)).await;
    match failed {
        Err(JournalError::Compaction { requested, reason }) if requested == upto => {
            assert!(reason.contains("cannot be encoded"), "{reason}");
        }
        other => panic!("{other:?}"),
    }
    let failed = with_timeout(journal.compact(upto, Box::new(|_| panic!("injected panic")))).await;
    assert!(matches!(failed, Err(JournalError::Compaction { .. })), "{failed:?}");
    assert_eq!(with_timeout(next_entry(&mut journal.follow(0))).await.index, 1);
}

/// Checks that the log starts after `trimmed`, and that earlier positions get the snapshot of `newest`.
async fn stands_for_what_is_gone(
    journal: &impl Journal,
    leader: LeaderId,
    trimmed: Index,
    newest: Index,
) {
    let mut behind = journal.follow(trimmed);
    assert_eq!(
        with_timeout(next_entry(&mut behind)).await.index,
        trimmed + 1,
        "the entry is still in the log"
    );
    for after in [0, trimmed - 1] {
        let mut follow = journal.follow(after);
        assert_eq!(follow.try_next(), None);
        let Delivery::Snapshot { index, leader: wrote, reader } =
            with_timeout(follow.next()).await.unwrap()
        else {
            panic!("entry {} was trimmed", after + 1)
        };
        assert_eq!((index, wrote), (newest, leader));
        assert_eq!(read(reader).await, bytes(newest));
        assert_eq!(with_timeout(next_entry(&mut follow)).await.index, newest + 1);
    }
}

/// A snapshot of more than one chunk.
pub fn content(upto: Index) -> Snapshot {
    Box::new(move |out| bytes(upto).chunks(70_000).try_for_each(|part| out.write_all(part)))
}

/// What [`content`] writes.
pub fn bytes(upto: Index) -> Vec<u8> {
    format!("everything up to {upto}, ").repeat(100_000).into_bytes()
}

/// Reads a snapshot to its end.
pub async fn read(mut reader: impl Read + Send + 'static) -> Vec<u8> {
    let read = move || {
        let mut found = Vec::new();
        reader.read_to_end(&mut found).unwrap();
        found
    };
    with_timeout(tokio::task::spawn_blocking(read)).await.unwrap()
}
