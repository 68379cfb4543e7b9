//! Tests that every implementation of [`Journal`] must pass.

// A panic is how a test fails.
#![allow(clippy::unwrap_used)]

pub mod compactions;

use std::time::Duration;

use bytes::Bytes;

use crate::{
    CommittedEntry, Index, Journal, JournalError, LeaderId, Leadership, ProposeError, Subscription,
};

/// Checks the contract of [`Journal`] on a new journal, and shuts it down.
pub async fn check(journal: impl Journal) {
    let leader = wait_for_leader(&journal).await;
    let first = proposals_are_delivered_in_order(&journal, leader).await;
    follow_starts_anywhere(&journal, first).await;
    follow_waits(&journal, leader).await;
    concurrent_proposals_all_arrive(&journal, leader).await;
    rejected_proposals_write_nothing(&journal, leader).await;
    compactions::check(&journal, leader).await;
    shutdown_ends_everything(&journal, leader).await;
}

/// Waits until this node leads.
pub async fn wait_for_leader(journal: &impl Journal) -> LeaderId {
    let mut leadership = journal.leadership();
    let leading = leadership.wait_for(|now| matches!(now, Leadership::Leader(_)));
    match with_timeout(leading).await.unwrap().clone() {
        Leadership::Leader(leader) => leader,
        other => panic!("not a leader: {other:?}"),
    }
}

/// Waits until the journal is dead, and returns the reason.
pub async fn wait_until_dead(journal: &impl Journal) -> String {
    let mut leadership = journal.leadership();
    let dead = leadership.wait_for(|now| matches!(now, Leadership::Dead(_)));
    let Leadership::Dead(reason) = with_timeout(dead).await.unwrap().clone() else {
        unreachable!()
    };
    reason.to_string()
}

/// Reads the entries up to and including `last`.
pub async fn read_until(follow: &mut Subscription, last: Index) -> Vec<CommittedEntry> {
    let mut taken: Vec<CommittedEntry> = Vec::new();
    while taken.last().is_none_or(|entry| entry.index < last) {
        taken.push(with_timeout(next_entry(follow)).await);
    }
    taken
}

/// Reads the next entry.
pub async fn next_entry(follow: &mut Subscription) -> CommittedEntry {
    let delivery = follow.next().await.expect("the journal is open");
    delivery.entry().expect("an entry, not a snapshot")
}

/// Fails the test instead of hanging.
pub async fn with_timeout<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(20), future).await.expect("timed out")
}

/// A small record that differs for each number.
pub fn record(number: usize) -> Bytes {
    format!("record {number}").into()
}

async fn proposals_are_delivered_in_order(journal: &impl Journal, leader: LeaderId) -> Index {
    let mut indices = Vec::new();
    for number in 0..20 {
        indices.push(with_timeout(journal.propose(leader, record(number))).await.unwrap());
    }
    assert!(indices.is_sorted(), "{indices:?}");
    let last = *indices.last().unwrap();
    assert!(with_timeout(journal.barrier()).await.unwrap() >= last);

    let all = read_until(&mut journal.follow(0), last).await;
    assert!(all.iter().map(|entry| entry.index).eq(1..=last), "every index, in order");
    for (number, index) in indices.iter().enumerate() {
        let entry = &all[*index as usize - 1];
        assert_eq!(entry.record, record(number));
        assert_eq!(entry.leader, leader);
    }
    let internal = all.iter().filter(|entry| !indices.contains(&entry.index));
    assert!(internal.clone().count() > 0, "each leader starts with an internal entry");
    assert!(internal.clone().all(|entry| entry.record.is_empty()));
    indices[0]
}

async fn follow_starts_anywhere(journal: &impl Journal, first: Index) {
    let middle = first + 9;
    let mut follow = journal.follow(middle);
    let entry = with_timeout(next_entry(&mut follow)).await;
    assert_eq!((entry.index, entry.record), (middle + 1, record(10)));
    assert_eq!(
        follow.try_next().unwrap().index,
        middle + 2,
        "the first read has buffered this entry as well"
    );
}

async fn follow_waits(journal: &impl Journal, leader: LeaderId) {
    let end = with_timeout(journal.barrier()).await.unwrap();
    let mut follow = journal.follow(end);
    assert_eq!(follow.try_next(), None);
    let next = background::Isolated.spawn("follower", async move { next_entry(&mut follow).await });
    let proposed = with_timeout(journal.propose(leader, "late".into())).await.unwrap();
    let next = with_timeout(next).await.unwrap();
    assert_eq!((next.index, &next.record[..]), (proposed, &b"late"[..]));
}

async fn concurrent_proposals_all_arrive(journal: &impl Journal, leader: LeaderId) {
    let before = with_timeout(journal.barrier()).await.unwrap();
    let proposals: Vec<_> =
        (0..100).map(|number| Box::pin(journal.propose(leader, record(number)))).collect();
    let mut expected = Vec::new();
    for (number, proposal) in join_all(proposals).await.into_iter().enumerate() {
        expected.push((proposal.unwrap(), record(number)));
    }
    expected.sort();
    let taken = read_until(&mut journal.follow(before), expected[99].0).await;
    let taken: Vec<_> = taken.into_iter().map(|found| (found.index, found.record)).collect();
    assert_eq!(taken, expected);
}

async fn rejected_proposals_write_nothing(journal: &impl Journal, leader: LeaderId) {
    let before = with_timeout(journal.barrier()).await.unwrap();
    let large = Bytes::from(vec![1; crate::RECORD_BYTES_MAX + 1]);
    let bytes = large.len();
    let refused = with_timeout(journal.propose(leader, large)).await;
    assert_eq!(refused, Err(ProposeError::TooLarge { bytes }));
    for requested in [
        LeaderId { term: leader.term - 1, ..leader },
        LeaderId { term: leader.term + 1, ..leader },
        LeaderId { node: leader.node + 1, ..leader },
    ] {
        let refused = with_timeout(journal.propose(requested, "no".into())).await;
        assert_eq!(refused, Err(ProposeError::NotLeader { requested, current: Some(leader) }));
    }
    assert_eq!(with_timeout(journal.barrier()).await.unwrap(), before);

    let largest = Bytes::from(vec![7; crate::RECORD_BYTES_MAX]);
    let index = with_timeout(journal.propose(leader, largest.clone())).await.unwrap();
    assert_eq!(with_timeout(next_entry(&mut journal.follow(index - 1))).await.record, largest);
    let empty = with_timeout(journal.propose(leader, Bytes::new())).await.unwrap();
    assert_eq!(with_timeout(next_entry(&mut journal.follow(index))).await.index, empty);
}

async fn shutdown_ends_everything(journal: &impl Journal, leader: LeaderId) {
    let end = with_timeout(journal.barrier()).await.unwrap();
    let mut waiting = journal.follow(end);
    let (next, ()) = with_timeout(async { tokio::join!(waiting.next(), journal.shutdown()) }).await;
    assert!(next.is_none());
    assert!(
        with_timeout(journal.follow(0).next()).await.is_none(),
        "a closed journal delivers nothing"
    );
    assert!(wait_until_dead(journal).await.contains("shut down"));
    let refused = with_timeout(journal.propose(leader, "late".into())).await;
    assert!(matches!(refused, Err(ProposeError::Dead { .. })), "{refused:?}");
    assert!(matches!(with_timeout(journal.barrier()).await, Err(JournalError::Dead { .. })));
}

/// Polls all futures concurrently.
async fn join_all<F: Future + Unpin>(mut futures: Vec<F>) -> Vec<F::Output> {
    let mut done: Vec<Option<F::Output>> = futures.iter().map(|_| None).collect();
    with_timeout(std::future::poll_fn(move |cx| {
        for (future, slot) in futures.iter_mut().zip(&mut done) {
            if slot.is_none()
                && let std::task::Poll::Ready(output) = std::pin::Pin::new(future).poll(cx)
            {
                *slot = Some(output);
            }
        }
        if done.iter().all(Option::is_some) {
            std::task::Poll::Ready(done.drain(..).flatten().collect())
        } else {
            std::task::Poll::Pending
        }
    }))
    .await
}

#[cfg(test)]
#[tokio::test]
async fn memory_journal_passes() {
    check(crate::mem::MemoryJournal::new(7)).await;
}

#[cfg(test)]
#[tokio::test]
async fn memory_journal_changes_leaders() {
    let journal = crate::mem::MemoryJournal::new(7);
    let old = wait_for_leader(&journal).await;
    journal.depose();
    let refused = journal.propose(old, "x".into()).await;
    assert_eq!(refused, Err(ProposeError::NotLeader { requested: old, current: None }));
    assert_eq!(journal.barrier().await, Err(JournalError::NotLeader { current: None }));
    let new = journal.elect();
    assert!(new > old);
    let refused = journal.propose(old, "x".into()).await;
    assert_eq!(refused, Err(ProposeError::NotLeader { requested: old, current: Some(new) }));
    journal.propose(new, "x".into()).await.unwrap();
    journal.kill("pulled the plug");
    assert_eq!(wait_until_dead(&journal).await, "pulled the plug");
}
