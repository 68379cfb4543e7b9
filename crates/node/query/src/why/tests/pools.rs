//! Tests what is said about a task that needs both a new machine and a preemption.

use proto::job::{Pool, pool::Provider};

use super::*;

fn locking(task: TaskSpec) -> TaskSpec {
    TaskSpec { locks: [("db".to_owned(), 1)].into_iter().collect(), ..task }
}

/// The codes for a task beside a full node with 2 CPUs, and an empty pool of one machine with 4.
fn codes(preemptible: bool, waiting: TaskSpec) -> Vec<ReasonCode> {
    let mut world = World::new(&[2]);
    let pool = Pool {
        name: "p".to_owned(),
        max: 1,
        idle_ms: 60_000,
        start_timeout_ms: 60_000,
        resources: Some(Resources { cpu_milli: 4_000, memory_bytes: 1 << 30 }.into()),
        provider: Some(Provider::Ec2(Default::default())),
        ..Default::default()
    };
    world.apply(Kind::SetPool(record::SetPool { pool: Some(pool), ..Default::default() }.into()));
    world.submit(locking(TaskSpec { priority: 10, preemptible, ..task(2_000) }));
    world.place();
    world.report(1, None);
    world.conditions.now_ms += 60_000;
    world.submit(waiting);
    world.why("2").iter().flat_map(|group| &group.reasons).map(|reason| reason.code).collect()
}

#[test]
fn the_pool_is_named_for_a_task_with_a_lock_only_if_it_can_preempt_the_holder() {
    let codes = [true, false].map(|preemptible| codes(preemptible, locking(task(4_000))));
    assert_eq!(codes.each_ref().map(|one| one.contains(&ReasonCode::PoolStarting)), [true, false]);
    assert!(!codes.concat().contains(&ReasonCode::PoolCannotGrow), "{codes:?}");
}

#[test]
fn the_pool_starts_a_machine_for_a_gang_that_preempts_for_its_other_member() {
    let gang = Some(model::Gang { size: 2, share_nodes: false, first_only: false });
    let mut waiting = TaskSpec { gang, ..task(2_000) };
    waiting.fill_gang();
    let codes = codes(true, waiting);
    assert!(codes.contains(&ReasonCode::PoolStarting), "{codes:?}");
}
