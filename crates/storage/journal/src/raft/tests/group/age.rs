//! A member never reports a lower age than that of the changes it lacks.

use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// The test runs on one thread, so blocking it suspends all members, like a suspended process.
#[tokio::test]
async fn age_grows_while_the_leader_is_suspended() {
    let group = Group::of(3).await;
    let (node, _) = group.leader().await;
    let journal = group.journal(node);
    until("a message from the leader", async || journal.age().filter(|age| *age < SECOND)).await;
    let begun = Instant::now();
    while begun.elapsed() < SECOND {
        std::thread::yield_now();
    }
    let age = journal.age().unwrap();
    assert!(age >= SECOND, "{age:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resumed_leader_reports_its_state_as_stale() {
    let group = Group::of(3).await;
    for round in 0..5 {
        let (cut, _) = group.leader().await;
        group.net.isolate(cut);
        let last = group.commit_among(&group.others(cut), record(round)).await;
        let acknowledged = Instant::now();
        group.net.heal();
        let journal = group.journal(cut);
        until("the missing entries", async || {
            let (since, age) = (acknowledged.elapsed(), journal.age());
            let lacks = journal.core.shared.commit_state.borrow().committed < last;
            assert!(!lacks || age.is_none_or(|age| age >= since), "{age:?}, {since:?}");
            (!lacks).then_some(())
        })
        .await;
    }
}
