//! Members that lag behind the trimmed log receive a snapshot.

use super::*;
use crate::Delivery;
use crate::conformance::compactions::{bytes, content, read};

/// Commits many entries, and trims the log with two compactions. Returns the last entry.
async fn trim(group: &Group) -> Index {
    let (leader_node, _) = group.leader().await;
    let mut last = 0;
    for _ in 0..2 {
        for number in 0..20 {
            last = group.commit(record(number).repeat(2000).into()).await;
        }
        with_timeout(group.journal(leader_node).compact(last, content(last))).await.unwrap();
    }
    for number in 0..5 {
        last = group.commit(record(number)).await;
    }
    last
}

/// Checks that the node has this snapshot and all entries after it, up to `last`.
async fn check_has(group: &Group, node: u64, snapshot: Index, last: Index) {
    let journal = group.journal(node);
    // By the time this entry is committed there, the log has been trimmed.
    let committed = || journal.core.shared.commit_state.borrow().committed;
    until("the snapshot", async || (committed() >= snapshot).then_some(())).await;
    assert_eq!(journal.newest_snapshot_index(), snapshot);
    let mut follow = journal.follow(0);
    let first = tokio::time::timeout(TIMEOUT, follow.next()).await.expect("the snapshot arrives");
    let Delivery::Snapshot { index, reader, .. } = first.unwrap() else {
        panic!("the log was trimmed")
    };
    assert_eq!((index, read(reader).await), (snapshot, bytes(snapshot)));
    let rest = read_until(&mut follow, last).await;
    assert!(rest.iter().map(|entry| entry.index).eq(snapshot + 1..=last));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn returning_member_receives_a_snapshot() {
    let mut group = Group::of(3).await;
    let (leader_node, _) = group.leader().await;
    let away = group.others(leader_node)[0];
    let mut before = group.journal(away).follow(0);
    let first = group.commit(record(1)).await;
    read_until(&mut before, first).await;
    group.net.isolate(away);
    let last = trim(&group).await;
    let snapshot = group.journal(leader_node).newest_snapshot_index();
    group.net.heal();
    check_has(&group, away, snapshot, last).await;
    // A subscription on that member gets the snapshot too.
    let next = with_timeout(before.next()).await.unwrap();
    assert!(matches!(next, Delivery::Snapshot { index, .. } if index == snapshot), "{next:?}");
    // After a restart it begins with the snapshot, and it can become the leader.
    group.stop(away).await;
    group.start(away).await;
    check_has(&group, away, snapshot, last).await;
    group.crash(leader_node);
    let last = group.commit(record(2)).await;
    check_has(&group, away, snapshot, last).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_member_receives_a_snapshot_despite_an_interruption() {
    let mut group = Group::of(1).await;
    let last = trim(&group).await;
    let snapshot = group.journal(1).newest_snapshot_index();
    for node in [2, 3] {
        group.join(node, Start::Join).await;
    }
    group.net.set(NetworkConditions { delay_ms: 40, ..NetworkConditions::default() });
    let member = group.journal(2).member();
    with_timeout(group.journal(1).add_learner(member)).await.unwrap();
    until("a snapshot in transit", async || {
        group.journal(2).handler.in_progress.try_lock().is_err().then_some(())
    })
    .await;
    group.net.isolate(2);
    group.crash(2);
    group.start(2).await;
    group.net.set(NetworkConditions::default());
    group.net.heal();
    check_has(&group, 2, snapshot, last).await;
    let member = group.journal(3).member();
    with_timeout(group.journal(1).add_learner(member)).await.unwrap();
    check_has(&group, 3, snapshot, last).await;
    group.promote_all().await;
    let last = group.commit(record(1)).await;
    for node in 2..=3 {
        check_has(&group, node, snapshot, last).await;
    }
}

/// If every member makes its own compactions, no snapshots are sent.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_snapshot_is_sent_if_members_make_their_own() {
    let group = Group::of(3).await;
    let (leader_node, leader) = group.leader().await;
    let mut newest = 0;
    for round in 0..3 {
        for number in 0..10 {
            newest = group.commit(record(round * 10 + number)).await;
        }
        for (node, journal) in group.running() {
            read_until(&mut journal.follow(newest - 1), newest).await;
            let made = with_timeout(journal.compact(newest, content(newest))).await;
            assert_eq!(made, Ok(()), "on node {node}");
        }
    }
    let last = group.commit(record(99)).await;
    for node in 1..=3 {
        check_has(&group, node, newest, last).await;
    }
    assert_eq!(group.leader().await, (leader_node, leader));
}
