//! A stopped journal leaves no tasks, locks or waiting callers behind.

use super::*;

/// The number of tasks still running on this test's runtime.
fn tasks() -> usize {
    tokio::runtime::Handle::current().metrics().num_alive_tasks()
}

async fn check_leaves_nothing(end: impl AsyncFn(&mut Group)) {
    let before = tasks();
    let mut group = Group::of(3).await;
    let (leader_node, leader) = group.leader().await;
    let last = group.commit(record(1)).await;
    group.check_same(last).await;
    // A caller waits for a proposal that cannot be committed, and appends are in flight to members that are
    // unreachable.
    let away = group.others(leader_node);
    for node in away.iter() {
        group.net.isolate(*node);
    }
    let waiting = tokio::spawn({
        let proposed = group.journal(leader_node).clone();
        async move { proposed.propose(leader, record(2)).await }
    });
    until("an entry in flight", async || {
        let journal = group.journal(leader_node);
        let committed = journal.core.shared.commit_state.borrow().committed;
        journal.core.log.positions().last.filter(|last| last.index > committed).map(drop)
    })
    .await;
    waiting.abort();
    let _ = waiting.await;
    end(&mut group).await;
    until("the end of all tasks", async || (tasks() <= before).then_some(())).await;
    for node in 1..=3 {
        group.start(node).await;
    }
    group.net.heal();
    let last = group.commit(record(3)).await;
    group.check_same(last).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_leaves_no_tasks() {
    check_leaves_nothing(async |group| {
        for node in 1..=3 {
            group.stop(node).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drop_leaves_no_tasks() {
    check_leaves_nothing(async |group| (1..=3).for_each(|node| group.crash(node))).await;
}
