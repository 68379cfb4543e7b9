//! The journal waits for a disk that stalls, and continues without a snapshot that could not be written.

use std::sync::mpsc;
use std::time::Duration;

use super::*;
use crate::conformance::compactions::{bytes, content, read};
use crate::snapshot::{LogBounds, Pace, SnapshotHeader, Snapshots};
use crate::{Delivery, Index};

/// Longer than all timeouts below.
const STALL: Duration = Duration::from_secs(2);

fn short_timers(dir: &Path) -> Config {
    let timing = Timing {
        heartbeat: Duration::from_millis(50),
        election_min: Duration::from_millis(150),
        election_max: Duration::from_millis(300),
        ..Timing::default()
    };
    Config { timing, ..config(dir) }
}

/// Blocks every disk operation until the sender is used.
fn stall(disk: &Disk) -> mpsc::Sender<()> {
    let (end, ended) = mpsc::channel::<()>();
    let (begin, begun) = mpsc::channel();
    let disk = disk.clone();
    std::thread::spawn(move || {
        let _stall = disk.disruptions.stall.lock().unwrap();
        begin.send(()).unwrap();
        ended.recv().unwrap();
    });
    begun.recv().unwrap();
    end
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_disk_is_waited_for() {
    let dir = TempDir::new().unwrap();
    let disk = Disk::default();
    let journal = open_on(&disk, short_timers(dir.path())).await;
    let journal = Arc::new(journal);
    let leader = wait_for_leader(&*journal).await;
    let end = stall(&disk);
    let proposals: Vec<_> = (0..10)
        .map(|number| {
            let journal = journal.clone();
            tokio::spawn(async move { journal.propose(leader, record(number)).await })
        })
        .collect();
    let mut last = journal.follow(journal.core.shared.commit_state.borrow().committed);
    assert!(tokio::time::timeout(STALL, last.next()).await.is_err(), "nothing is committed");
    assert!(proposals.iter().all(|proposal| !proposal.is_finished()), "all proposals wait");
    assert_eq!(*journal.leadership().borrow(), Leadership::Leader(leader));
    end.send(()).unwrap();
    let mut indices = Vec::new();
    for proposal in proposals {
        indices.push(with_timeout(proposal).await.unwrap().unwrap());
    }
    assert_eq!(wait_for_leader(&*journal).await, leader, "it still leads");
    let upto = *indices.iter().max().unwrap();
    journal.shutdown().await;

    let journal = open(dir.path()).await;
    let found = read_until(&mut journal.follow(0), upto).await;
    assert_eq!(found.iter().filter(|entry| entry.record.starts_with(b"record")).count(), 10);
}

/// After a failed compaction, the journal must continue and accept the next one.
async fn goes_on(journal: &Raft, leader: LeaderId, upto: Index) {
    journal.propose(leader, "and on".into()).await.unwrap();
    assert_eq!(wait_for_leader(journal).await, leader);
    with_timeout(journal.compact(upto, content(upto))).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_failure_only_fails_the_compaction() {
    let dir = TempDir::new().unwrap();
    let disk = Disk::default();
    let journal = open_on(&disk, config(dir.path())).await;
    let leader = wait_for_leader(&journal).await;
    let upto = journal.propose(leader, record(1)).await.unwrap();
    for operation in 0.. {
        disk.disruptions.once.store(operation, SeqCst);
        let (requested, reason) = match with_timeout(journal.compact(upto, content(upto))).await {
            Err(JournalError::Compaction { requested, reason }) => (requested, reason),
            Err(error) => panic!("operation {operation} failed: {error}"),
            Ok(()) => {
                disk.disruptions.once.store(i64::MAX, SeqCst);
                assert!(operation > 8, "create, header, three chunks, footer, sync, rename");
                break;
            }
        };
        assert_eq!(requested, upto);
        assert!(reason.contains("cannot ") && reason.contains("check the disk"), "{reason}");
        let files = crate::log::tests::read_files(dir.path());
        assert!(files.keys().all(|name| !name.contains("snapshot")), "{:?}", files.keys());
        journal.propose(leader, "and on".into()).await.unwrap();
    }
    goes_on(&journal, leader, upto + 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compaction_on_a_full_disk_fails_with_a_remedy() {
    let dir = TempDir::new().unwrap();
    let disk = Disk::default();
    let journal = open_on(&disk, config(dir.path())).await;
    let leader = wait_for_leader(&journal).await;
    let upto = journal.propose(leader, record(1)).await.unwrap();
    disk.disruptions.full.store(true, SeqCst);
    let refused = with_timeout(journal.compact(upto, content(upto))).await.unwrap_err().to_string();
    for part in ["the disk is full", "free space on", "continues with its log"] {
        assert!(refused.contains(part), "`{part}` in: {refused}");
    }
    journal.propose(leader, "and on".into()).await.unwrap();
    disk.disruptions.full.store(false, SeqCst);
    goes_on(&journal, leader, upto).await;
}

/// The state after a crash between installing a received snapshot and trimming the log.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn received_snapshot_newer_than_the_log_is_used() {
    let dir = TempDir::new().unwrap();
    let journal = open(dir.path()).await;
    let leader = wait_for_leader(&journal).await;
    let last = journal.propose(leader, record(1)).await.unwrap();
    journal.shutdown().await;
    let snapshots = {
        let (disk, path) = (Disk::default(), dir.path().to_owned());
        Snapshots::open(disk, path, Pace::default(), LogBounds::default(), |_| Ok(None)).unwrap()
    };
    let upto = last + 50;
    let id = crate::log::EntryId { index: upto, leader };
    let membership = types::encode_membership(&journal.core.shared.membership_at(last));
    let head = SnapshotHeader { id, membership, installed: true };
    snapshots.write(head, content(upto)).unwrap();

    for _ in 0..2 {
        let journal = open(dir.path()).await;
        let leader = wait_for_leader(&journal).await;
        let mut follow = journal.follow(last);
        let Delivery::Snapshot { index, reader, .. } = with_timeout(follow.next()).await.unwrap()
        else {
            panic!("the log ends before the snapshot")
        };
        assert_eq!((index, read(reader).await), (upto, bytes(upto)));
        let next = journal.propose(leader, record(2)).await.unwrap();
        assert_eq!(read_until(&mut follow, next).await.last().unwrap().record, record(2));
        journal.shutdown().await;
    }
}
