//! Every failure is reported immediately and with its reason; nothing hangs, and nothing more is delivered.

use super::*;
use crate::Subscription;

struct Dying {
    journal: Raft,
    leader: LeaderId,
    follow: Subscription,
    disk: Disk,
    _dir: TempDir,
}

impl Dying {
    async fn new() -> Self {
        let dir = TempDir::new().unwrap();
        let disk = Disk::default();
        let config = Config { cache_bytes: 0, ..config(dir.path()) };
        let journal = open_on(&disk, config).await;
        let leader = wait_for_leader(&journal).await;
        let last = journal.propose(leader, record(1)).await.unwrap();
        let follow = journal.follow(last);
        Self { journal, leader, follow, disk, _dir: dir }
    }

    /// Checks what must hold for a dead journal, whatever the cause.
    async fn check_dead_of(mut self, part: &str) {
        let reason = wait_until_dead(&self.journal).await;
        assert!(reason.contains(part), "{reason}");
        let refused = with_timeout(self.journal.propose(self.leader, "late".into())).await;
        assert_eq!(refused, Err(ProposeError::Dead { reason: reason.clone().into() }));
        let refused = with_timeout(self.journal.barrier()).await;
        assert_eq!(refused, Err(JournalError::Dead { reason: reason.into() }));
        assert!(with_timeout(self.follow.next()).await.is_none());
        assert!(with_timeout(self.journal.follow(0).next()).await.is_none());
        with_timeout(self.journal.shutdown()).await;
    }
}

async fn dies_of_a_proposal(dying: Dying, part: &str) {
    let result = with_timeout(dying.journal.propose(dying.leader, "last".into())).await;
    assert!(matches!(&result, Err(ProposeError::Dead { .. })), "{result:?}");
    dying.check_dead_of(part).await;
}

#[tokio::test]
async fn failed_sync_is_fatal() {
    let dying = Dying::new().await;
    dying.disk.disruptions.sync.store(true, SeqCst);
    dies_of_a_proposal(dying, "cannot sync").await;
}

#[tokio::test]
async fn failed_write_is_fatal() {
    let dying = Dying::new().await;
    dying.disk.disruptions.write.store(true, SeqCst);
    dies_of_a_proposal(dying, "cannot write to").await;
}

#[tokio::test]
async fn panic_in_the_writer_is_fatal() {
    let dying = Dying::new().await;
    dying.disk.disruptions.panic.store(true, SeqCst);
    dies_of_a_proposal(dying, "writer has panicked").await;
}

#[tokio::test]
async fn panic_in_the_raft_core_is_fatal() {
    let dying = Dying::new().await;
    dying.disk.disruptions.panic_append.store(true, SeqCst);
    dies_of_a_proposal(dying, "raft core has panicked").await;
}

#[tokio::test]
async fn panic_in_the_raft_worker_is_fatal() {
    let dying = Dying::new().await;
    dying.journal.core.shared.panic.store(true, SeqCst);
    dies_of_a_proposal(dying, "raft core has panicked").await;
}

/// A record that is damaged while the journal runs is detected when it is read, and not skipped.
#[tokio::test]
async fn damage_found_while_reading_is_fatal() {
    let mut dying = Dying::new().await;
    let path = dying._dir.path().join("00000000000000000000.log");
    let mut content = std::fs::read(&path).unwrap();
    let at = content.windows(8).position(|found| found == b"record 1").unwrap();
    content[at] ^= 1;
    std::fs::write(&path, content).unwrap();
    let mut follow = dying.journal.follow(0);
    while with_timeout(follow.next()).await.is_some() {}
    dying.follow = follow;
    dying.check_dead_of("checksum").await;
}
