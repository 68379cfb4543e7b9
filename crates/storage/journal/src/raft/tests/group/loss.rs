//! Members that have lost data, and a group that has lost its majority.

use std::collections::BTreeSet;

use super::*;

/// Replaces the old member of a node by its new one.
async fn replace(group: &Group, old: u64, node: u64) {
    let member = group.journal(node).member();
    assert_ne!(member.number(), old, "the node has a new member number");
    until("the new member", async || {
        let (leader_node, _) = group.leader().await;
        group.journal(leader_node).add_learner(member).await.ok()
    })
    .await;
    let mut voters: BTreeSet<u64> =
        group.running().map(|(_, journal)| journal.member().number()).collect();
    voters.remove(&old);
    group.promote(&voters).await;
    let (leader_node, _) = group.leader().await;
    with_timeout(group.journal(leader_node).remove(old)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_member_rejoins_as_a_new_one() {
    let mut group = Group::of(3).await;
    let (leader_node, _) = group.leader().await;
    let node = group.others(leader_node)[0];
    let last = group.commit(record(1)).await;
    group.check_same(last).await;
    let old = group.journal(node).member().number();
    group.stop(node).await;
    let dir = group.test_nodes[&node].dir.path().to_owned();
    let path = dir.join("00000000000000000000.log");
    let mut content = std::fs::read(&path).unwrap();
    let at = content.windows(8).position(|found| found == b"record 1").unwrap();
    content[at] ^= 1;
    std::fs::write(&path, &content).unwrap();
    let refused = Raft::open(group.config(node)).await.map(drop);
    assert!(matches!(refused, Err(OpenError::Damaged { .. })), "{refused:?}");

    let aside = set_aside(&dir).unwrap();
    assert_eq!(std::fs::read(aside.join("00000000000000000000.log")).unwrap(), content);
    group.test_nodes.get_mut(&node).unwrap().start = Start::Join;
    group.start(node).await;
    replace(&group, old, node).await;
    let last = group.commit(record(2)).await;
    group.check_same(last).await;
    // It keeps its new identity after a restart, and can be set aside again.
    let member = group.journal(node).member();
    group.stop(node).await;
    group.start(node).await;
    assert_eq!(group.journal(node).member(), member);
    group.stop(node).await;
    assert_ne!(set_aside(&dir).unwrap(), aside);
}

/// The member may have voted, or be the only one to have acknowledged an entry. So after losing its disk it
/// must not vote until it has been added again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_with_an_empty_disk_does_not_vote() {
    let mut group = Group::of(3).await;
    let (leader_node, _) = group.leader().await;
    let [behind, emptied] = group.others(leader_node)[..] else {
        panic!("the group has three members")
    };
    // The next entry is acknowledged by only two members.
    group.net.isolate(behind);
    let last = group.commit_among(&[leader_node], record(1)).await;
    let old = group.journal(emptied).member().number();
    group.crash(emptied);
    group.crash(leader_node);
    group.join(emptied, Start::Join).await;
    group.net.heal();
    let leaderless = tokio::time::timeout(timing().election_max * 4, group.leader()).await;
    assert!(leaderless.is_err(), "the member without the record leads: {leaderless:?}");
    let journal = group.journal(emptied);
    assert_eq!(*journal.membership().borrow(), Membership::default());

    group.start(leader_node).await;
    replace(&group, old, emptied).await;
    let next = group.commit(record(2)).await;
    let all = group.check_same(next).await;
    assert_eq!(all[last as usize - 1].record, record(1));
}

/// The files of a member are replaced by an older copy. The leader notices that acknowledged entries are
/// missing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_restored_from_an_old_copy_is_detected() {
    let mut group = Group::of(3).await;
    let (leader_node, leader) = group.leader().await;
    let node = group.others(leader_node)[0];
    let last = group.commit(record(1)).await;
    group.check_same(last).await;
    group.stop(node).await;
    let copy = TempDir::new().unwrap();
    crate::log::tests::copy_dir(group.test_nodes[&node].dir.path(), copy.path());
    group.start(node).await;
    let last = group.commit(record(2)).await;
    group.check_same(last).await;
    group.stop(node).await;
    let old = std::mem::replace(&mut group.test_nodes.get_mut(&node).unwrap().dir, copy);
    group.start(node).await;
    let number = group.journal(node).member().number();
    until("the loss", async || {
        let progress = group.journal(leader_node).progress();
        progress.iter().any(|one| one.number == number && one.lost).then_some(())
    })
    .await;
    let next = group.commit_among(&[leader_node], record(3)).await;
    assert_eq!(
        group.leader_of(&[leader_node]).await,
        (leader_node, leader),
        "the other members continue"
    );
    // After its journal has been set aside, it can rejoin like a damaged member.
    group.stop(node).await;
    set_aside(group.test_nodes[&node].dir.path()).unwrap();
    group.start(node).await;
    replace(&group, number, node).await;
    group.check_same(next).await;
    drop(old);
}

#[test]
fn member_counts_again_once_it_has_acknowledged_more() {
    use crate::raft::transport::{Link, NoTransport};

    let config = Config::default();
    let me = crate::Member { node: 1, life: 1 };
    let link = Link::new(
        me,
        config.cluster,
        timing(),
        std::sync::Arc::new(NoTransport),
        crate::blocking::Blocking::OnThreads,
    );
    link.note_matched(2, 1, 10);
    link.note_lost(2);
    link.note_matched(2, 1, 9);
    assert!(link.status_of(2).lost, "that answer was overtaken");
    link.note_matched(2, 3, 9);
    assert!(!link.status_of(2).lost);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survivor_can_become_a_group_of_one() {
    let mut group = Group::of(3).await;
    let (leader_node, before) = group.leader().await;
    let mut last = 0;
    for number in 0..10 {
        last = group.commit(record(number)).await;
    }
    group.check_same(last).await;
    let left = group.others(leader_node)[0];
    let others = group.others(left);
    for other in &others {
        group.crash(*other);
    }
    let alone = tokio::time::timeout(timing().election_max * 3, group.leader()).await;
    assert!(alone.is_err(), "one of three is not a majority");
    let config = group.config(left);
    assert!(matches!(recover_as_only_voter(&config), Err(OpenError::InUse { .. })));
    group.stop(left).await;
    let empty = Config { dir: config.dir.join("nothing"), ..config.clone() };
    assert!(recover_as_only_voter(&empty).is_err() && !empty.dir.exists());

    let recovered = recover_as_only_voter(&config).unwrap();
    assert_eq!(recovered.before.len(), 3);
    assert!(recovered.last >= last);
    group.incarnation = 4;
    group.start(left).await;
    let (_, leader) = group.leader().await;
    assert!(leader > before);
    let next = group.commit(record(99)).await;
    let all = group.check_same(next).await;
    let records = all.iter().map(|entry| &entry.record).filter(|record| !record.is_empty());
    assert!(records.cloned().eq((0..10).chain([99]).map(record)));

    // Members of the old incarnation are ignored; new ones extend the group to three again.
    group.incarnation = 3;
    group.start(others[0]).await;
    let strangers = tokio::time::timeout(timing().election_max * 3, std::future::pending::<()>());
    strangers.await.unwrap_err();
    assert_eq!(group.leader_of(&[left]).await.1, leader);
    group.stop(others[0]).await;
    group.incarnation = 4;
    for other in others {
        group.join(other, Start::Join).await;
        let member = group.journal(other).member();
        with_timeout(group.journal(left).add_learner(member)).await.unwrap();
    }
    group.promote_all().await;
    let last = group.commit(record(100)).await;
    group.check_same(last).await;
}
