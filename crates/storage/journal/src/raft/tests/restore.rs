//! A journal created from a snapshot begins there and otherwise works like any other.

use super::*;
use crate::conformance::compactions::{bytes, content, read};
use crate::{Delivery, Index};

const UPTO: Index = 2_000_000_000;
const TERM: u64 = 3 << 32;

fn begins() -> (TempDir, Config) {
    let dir = TempDir::new().unwrap();
    let config = config(&dir.path().join("journal"));
    (dir, config)
}

/// Reads the snapshot and the entries up to `last`.
async fn all(journal: &Raft, last: Index) -> Vec<Bytes> {
    let mut follow = journal.follow(0);
    let Delivery::Snapshot { index, leader, reader } = with_timeout(follow.next()).await.unwrap()
    else {
        panic!("the first delivery is the snapshot")
    };
    assert_eq!((index, leader), (UPTO, LeaderId { term: TERM, node: 7 }));
    assert_eq!(read(reader).await, bytes(UPTO));
    let rest = read_until(&mut follow, last).await;
    assert!(rest.iter().map(|entry| entry.index).eq(UPTO + 1..=last));
    assert!(
        rest.iter().all(|entry| entry.leader.term > TERM),
        "terms continue after that of the snapshot"
    );
    rest.into_iter().map(|entry| entry.record).filter(|record| !record.is_empty()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn continues_after_the_snapshot() {
    let (_dir, config) = begins();
    restore(&config, UPTO, TERM, content(UPTO)).unwrap();
    let mut expected = Vec::new();
    for life in 0..3 {
        let journal = Raft::open(config.clone()).await.unwrap();
        let leader = wait_for_leader(&journal).await;
        assert_eq!(journal.member(), crate::Member { node: 7, life: 0 });
        assert_eq!(journal.newest_snapshot_index(), UPTO);
        expected.push(record(life));
        let last = journal.propose(leader, record(life)).await.unwrap();
        assert_eq!(all(&journal, last).await, expected);
        journal.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn takes_compactions_and_trims() {
    let (_dir, config) = begins();
    restore(&config, UPTO, TERM, content(UPTO)).unwrap();
    let journal = Raft::open(config.clone()).await.unwrap();
    let leader = wait_for_leader(&journal).await;
    let mut last = 0;
    for number in 0..5 {
        last = journal.propose(leader, record(number)).await.unwrap();
        journal.compact(last, content(last)).await.unwrap();
    }
    journal.shutdown().await;
    let journal = Raft::open(config).await.unwrap();
    wait_for_leader(&journal).await;
    assert_eq!(journal.newest_snapshot_index(), last);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_restores_into_an_empty_directory() {
    let (_dir, config) = begins();
    for (upto, term) in [(0, 1), (1, 0)] {
        assert!(restore(&config, upto, term, content(1)).is_err() && !config.dir.exists());
    }
    restore(&config, UPTO, TERM, content(UPTO)).unwrap();
    let refused = restore(&config, UPTO + 1, TERM, content(UPTO)).unwrap_err();
    assert!(refused.to_string().contains("there already"), "{refused}");
    let journal = Raft::open(config).await.unwrap();
    let mut membership = journal.membership();
    let known = membership.wait_for(|known| !known.members.is_empty());
    let membership = known.await.unwrap().clone();
    assert_eq!(membership.members.iter().filter(|role| role.voter).count(), 1);
}

/// Every disk error is reported, and a partially created journal is never used.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disk_failures_are_reported_at_every_operation() {
    for operations in 0.. {
        let (dir, config) = begins();
        let disk = Disk::default();
        disk.disruptions.operations.store(operations, Ordering::SeqCst);
        let made = offline::restore_on(disk.clone(), &config, UPTO, TERM, content(UPTO));
        let failed = disk.disruptions.operations.load(Ordering::SeqCst) < 0;
        if !failed {
            made.unwrap();
            assert!(operations > 8, "it was interrupted {operations} times");
            let journal = Raft::open(config).await.unwrap();
            let leader = wait_for_leader(&journal).await;
            let last = journal.propose(leader, record(1)).await.unwrap();
            assert_eq!(all(&journal, last).await, [record(1)]);
            return;
        }
        // An error after the last essential write may be left to the next opening.
        if made.is_err() {
            let again = restore(&config, UPTO, TERM, content(UPTO));
            assert!(again.is_err() || !config.dir.exists(), "a partial journal is not continued");
            std::fs::remove_dir_all(dir.path().join("journal")).unwrap_or_default();
            restore(&config, UPTO, TERM, content(UPTO)).unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_content_is_reported() {
    let (_dir, config) = begins();
    let fails: Snapshot = Box::new(|_| Err(std::io::Error::other("the file is damaged")));
    let error = restore(&config, UPTO, TERM, fails).unwrap_err();
    assert!(error.to_string().contains("the file is damaged"), "{error}");
}
