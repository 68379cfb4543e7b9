//! Partitions in all directions. An isolated member cannot lead or confirm anything, and does not disturb the
//! group when it returns.

use super::*;

/// Longer than several elections take.
async fn a_while() {
    tokio::time::timeout(timing().election_max * 3, std::future::pending::<()>())
        .await
        .unwrap_err();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deposed_leader_commits_nothing() {
    let group = Group::of(3).await;
    let (old, leader) = group.leader().await;
    group.net.isolate(old);
    let journal = group.journal(old).clone();
    let late = tokio::spawn(async move { journal.propose(leader, "too late".into()).await });
    let refused = with_timeout(group.journal(old).barrier()).await;
    assert_eq!(refused, Err(JournalError::NoMajority), "no member confirms its leadership");

    let others = group.others(old);
    let (_, next) = group.leader_of(&others).await;
    assert!(next > leader);
    let last = group.commit_among(&others, record(1)).await;
    assert_eq!(with_timeout(late).await.unwrap(), Err(ProposeError::Unknown), "it steps down");
    assert!(!matches!(*group.journal(old).leadership().borrow(), Leadership::Leader(_)));

    group.net.heal();
    let last = last.max(group.commit(record(2)).await);
    let all = group.check_same(last).await;
    assert!(all.iter().all(|entry| &entry.record[..] != b"too late"));
    let refused = with_timeout(group.journal(old).propose(leader, "again".into())).await;
    assert!(matches!(refused, Err(ProposeError::NotLeader { .. })), "{refused:?}");
}

/// A leader that can only send, or only receive, is replaced in both cases.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_a_one_way_partition_is_replaced() {
    for heard in [true, false] {
        let group = Group::of(3).await;
        let (old, leader) = group.leader().await;
        let others = group.others(old);
        for other in &others {
            if heard {
                group.net.cut(*other, old);
            } else {
                group.net.cut(old, *other);
            }
        }
        let (_, next) = group.leader_of(&others).await;
        assert!(next > leader);
        group.commit_among(&others, record(1)).await;
        group.net.heal();
        let last = group.commit(record(2)).await;
        group.check_same(last).await;
    }
}

/// Without the pre-vote, it would return with a higher term and depose the leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn returning_follower_does_not_disturb_the_leader() {
    let group = Group::of(3).await;
    let (node, leader) = group.leader().await;
    let away = group.others(node)[0];
    let cuts: [&dyn Fn(); 3] = [
        &|| group.net.isolate(away),
        &|| (1..=3).for_each(|other| group.net.cut(away, other)),
        &|| (1..=3).for_each(|other| group.net.cut(other, away)),
    ];
    for cut in cuts {
        cut();
        a_while().await;
        group.commit_among(&[node], record(1)).await;
        group.net.heal();
        let last = group.commit_among(&[node], record(2)).await;
        group.check_same(last).await;
        a_while().await;
        assert_eq!(group.leader().await, (node, leader), "it still leads");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_of_five_tolerates_two_failures() {
    let group = Group::of(5).await;
    let (old, _) = group.leader().await;
    let other = group.others(old)[0];
    group.net.isolate(old);
    group.net.isolate(other);
    let rest: Vec<u64> = group.others(old).into_iter().filter(|node| *node != other).collect();
    for number in 0..20 {
        group.commit_among(&rest, record(number)).await;
    }
    group.net.heal();
    let last = group.commit(record(99)).await;
    group.check_same(last).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delays_and_losses_change_nothing() {
    let group = Group::of(3).await;
    group.net.set(NetworkConditions { delay_ms: 10, lost_of: 20, twice_of: 5 });
    let mut last = 0;
    for number in 0..60 {
        last = group.commit(record(number)).await;
    }
    group.net.set(NetworkConditions::default());
    let all = group.check_same(last).await;
    // Repeated proposals may be there twice, but in order.
    let mut records: Vec<_> = all.into_iter().map(|entry| entry.record).collect();
    records.retain(|record| record.starts_with(b"record"));
    records.dedup();
    assert!(records.into_iter().eq((0..60).map(record)));
}

/// A leader that steps down lets another member be elected first.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resigning_leader_is_replaced() {
    let group = Group::of(3).await;
    let (node, leader) = group.leader().await;
    let last = group.commit(record(1)).await;
    group.journal(node).resign().await;
    let (next, next_leader) = group.leader_of(&group.others(node)).await;
    assert!(next_leader > leader && next != node);
    let index = group.commit(record(2)).await;
    assert!(index > last);
    group.check_same(index).await;
}
