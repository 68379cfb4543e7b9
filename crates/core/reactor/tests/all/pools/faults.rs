//! Pools while providers, machines and leaders fail.

use model::OnLost;
use model::pool::{CallError, ListedState, machine_id};
use proptest::prelude::*;
use proto::record::{self, command::Kind};
use reactor::pools::Call;
use state_machine::Answer;

use super::world::{IDLE_S, Instance, START_TIMEOUT_S, World, pool};

fn starts(world: &World) -> Vec<(u64, &str)> {
    let starts = world.calls.iter().filter_map(|(second, call)| match call {
        Call::Start(id) => Some((*second, id.as_str())),
        _ => None,
    });
    starts.collect()
}

fn lose(world: &mut World) {
    let node = world.first_node();
    world.connections.remove(&node.id);
    world.commit(Kind::LoseNode(record::LoseNode {
        node_id: node.id.to_bytes(),
        epoch: node.epoch,
    }));
}

#[test]
fn refused_starts_slow_down_and_go_one_by_one_until_a_machine_joins() {
    let mut world = World::new(&[pool("p", 3, 1)]);
    world.start_error = Some(CallError::Refused("no capacity".into()));
    world.submit(3, |_| {});
    world.run(100);
    let seconds: Vec<u64> = starts(&world)[2..].iter().map(|(second, _)| *second).collect();
    let pauses: Vec<u64> = seconds.windows(2).map(|pair| pair[1] - pair[0]).collect();
    // Each round takes two seconds here.
    assert_eq!(pauses, [7, 12, 22, 42]);
    assert_eq!(world.pool("p").failures.reason, "no capacity");
    world.start_error = None;
    world.run(100);
    assert_eq!((world.state.nodes().len(), world.pool("p").failures.count), (3, 0));
}

#[test]
fn another_pool_takes_over_from_one_that_fails() {
    let mut world = World::new(&[pool("a", 3, 1), pool("b", 3, 1)]);
    world.start_error = Some(CallError::Refused("no capacity".into()));
    world.submit(1, |_| {});
    world.run(3);
    world.start_error = None;
    world.run(20);
    assert_eq!(world.sizes(), [0, 1]);
}

#[test]
fn a_machine_that_never_joins_is_stopped() {
    let mut world = World::new(&[pool("p", 1, 1)]);
    world.machines_join = false;
    world.submit(1, |_| {});
    world.run(START_TIMEOUT_S);
    let first = world.instances.keys().next().unwrap().clone();
    world.run(5);
    assert!(world.instances.is_empty());
    assert_eq!(world.pool("p").failures.reason, format!("{first} has not joined within 5m"));
}

#[test]
fn a_new_leader_asks_for_the_same_machine_again() {
    let mut world = World::new(&[pool("p", 5, 1)]);
    world.machines_join = false;
    world.list_lag_ms = 60_000;
    world.start_error = Some(CallError::TryAgain("no answer".into()));
    world.submit(1, |_| {});
    world.run(4);
    assert_eq!(world.pool("p").problem, "no answer");
    world.change_leader();
    world.start_error = None;
    world.run(100);
    let starts = starts(&world);
    assert!(starts.len() > 2 && starts.iter().all(|(_, id)| *id == starts[0].1), "{starts:?}");
    assert_eq!((world.sizes(), world.pool("p").problem.as_str()), (vec![1], ""));
}

#[test]
fn a_machine_that_is_listed_late_is_not_left_behind_by_a_removal() {
    let mut world = World::new(&[pool("p", 1, 1)]);
    world.machines_join = false;
    world.list_lag_ms = 100_000;
    world.submit(1, |_| {});
    world.run(5);
    world.commit(Kind::RemovePool(record::RemovePool { name: "p".into(), ..Default::default() }));
    world.run(130);
    assert!(world.state.pools().is_empty() && world.instances.is_empty());
}

#[test]
fn an_interruption_is_a_drain_with_a_deadline_and_brings_a_replacement() {
    let mut world = World::new(&[pool("p", 2, 1)]);
    world.submit(1, |_| {});
    world.run(5);
    world.instances.values_mut().for_each(|one| one.state = ListedState::Interrupted);
    world.run(12);
    let drain = world.first_node().drain.clone().unwrap();
    assert_eq!(drain.until_ms, Some(drain.since_ms + 60_000));
    assert_eq!(drain.because.reason, "the provider takes it away");
    world.submit(1, |_| {});
    world.run(5);
    assert_eq!(world.state.nodes().len(), 2);
}

#[test]
fn a_task_that_waits_for_its_node_runs_again_only_once_machine_and_lease_are_gone() {
    let placed_on = |world: &World| {
        let mut nodes = world.state.nodes().values();
        nodes.find(|node| !node.assigned.is_empty()).unwrap().name.clone()
    };
    for is_lost_first in [false, true] {
        let mut world = World::new(&[pool("p", 2, 1)]);
        world.submit(1, |task| task.on_lost = OnLost::Wait);
        world.run(20);
        let id = placed_on(&world);
        if is_lost_first {
            lose(&mut world)
        } else {
            world.power_off(&id)
        }
        world.run(200);
        assert_eq!(placed_on(&world), id);
        let remove = record::RemoveMachine { pool: "p".into(), id: id.clone() };
        assert!(matches!(world.apply(Kind::RemoveMachine(remove)), Answer::Refused(_)));
        if is_lost_first {
            world.power_off(&id)
        } else {
            lose(&mut world)
        }
        world.run(30);
        assert_ne!(placed_on(&world), id);
    }
}

#[test]
fn after_a_restore_all_older_machines_are_stopped_before_another_starts() {
    let mut world = World::new(&[pool("p", 9, 1)]);
    world.submit(1, |_| {});
    world.run(5);
    let snapshot = world.state.clone();
    world.submit(2, |_| {});
    world.run(5);
    world.state = snapshot;
    world.connections = Default::default();
    world.calls = Vec::new();
    let recover = record::Recover { incarnation: 2, how: "restore".into(), ..Default::default() };
    world.commit(Kind::Recover(recover));
    world.commit(Kind::EndRecovery(record::EndRecovery { incarnation: 2 }));
    world.change_leader();
    world.run(20);
    let is_stop: Vec<bool> =
        world.calls.iter().map(|(_, call)| matches!(call, Call::Stop(_))).collect();
    assert_eq!(is_stop, [true, true, true, false], "{:?}", world.calls);
    assert!(world.instances.keys().all(|id| id.starts_with("p-2-")));
    assert_eq!(world.state.nodes().len(), 1);
}

#[test]
fn a_cluster_that_was_replaced_leaves_the_machines_of_its_successor_alone() {
    let mut world = World::new(&[pool("p", 2, 1)]);
    let instance = Instance { state: ListedState::Running, visible_ms: 0 };
    world.instances.insert(machine_id("p", 2, 0), instance);
    world.submit(1, |_| {});
    world.run(30);
    assert_eq!(world.calls, []);
    assert!(world.pool("p").problem.contains("a later incarnation"));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// The world checks the maximum, and that no machine is stopped under its tasks.
    #[test]
    fn whatever_happens_all_work_ends_and_no_machine_is_left(
        steps in prop::collection::vec((0..9_u8, 0..40_u32), 1..40),
    ) {
        let mut world = World::new(&[pool("p", 3, 2)]);
        for (step, number) in steps {
            match step {
                0 | 1 => world.submit(number % 8 + 1, |_| {}),
                2 => world.finish(),
                3 => world.change_leader(),
                4 => world.start_error = Some(CallError::TryAgain("no answer".into())),
                5 => world.start_error = (number < 10).then(|| CallError::Refused("no".into())),
                6 => world.list_lag_ms = u64::from(number) * 2_000,
                7 => world.machines_join ^= true,
                _ => world.run(u64::from(number) * 5),
            }
            world.run(u64::from(number % 3));
        }
        world.start_error = None;
        world.machines_join = true;
        for _ in 0..1_000 {
            world.finish();
            world.run(if world.state.runs().iter().next().is_some() { 5 } else { 0 });
        }
        world.run(IDLE_S + 200);
        prop_assert!(world.state.runs().iter().next().is_none());
        prop_assert_eq!((world.sizes(), world.instances.len(), world.state.nodes().len()), (vec![0], 0, 0));
    }
}
