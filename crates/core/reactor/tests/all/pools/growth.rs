//! How many machines are started, and when they end.

use model::{Constraint, Counted, NodeId, Resources, TaskSpec, WhenFull};
use proto::record::{self, command::Kind};
use state_machine::{Answer, Refusal};

use super::world::{IDLE_S, World, admit, pool};

fn counted(text: &str) -> Counted {
    [Counted::parse_one(text).unwrap()].into_iter().collect()
}

/// The machines, of 4 CPUs and 2 GPUs and at most 10, that are started for an array.
fn machines_for(elements: u32, change: impl FnOnce(&mut TaskSpec)) -> usize {
    let mut spec = pool("p", 10, 4);
    let each = Resources { cpu_milli: 4_000, memory_bytes: 1 << 30 };
    spec.resources = Some(proto::resources(each, &counted("gpu=2")));
    let mut world = World::new(&[spec]);
    world.machines_join = false;
    world.submit(elements, change);
    world.run(10);
    let before = world.sizes()[0];
    world.machines_join = true;
    world.run(10);
    assert_eq!(world.sizes(), [before], "the estimate was right");
    before
}

#[test]
fn as_many_machines_start_as_the_work_needs_up_to_the_maximum() {
    assert_eq!([1, 4, 5, 13, 1_000_000].map(|count| machines_for(count, |_| {})), [1, 1, 2, 4, 10]);
    assert_eq!(machines_for(5, |task| task.resources.memory_bytes = 1 << 29), 3);
    assert_eq!(machines_for(5, |task| task.counted = counted("gpu=0.6")), 3);
}

#[test]
fn work_that_could_not_run_there_starts_no_machine() {
    assert_eq!(machines_for(100, |task| task.array.as_mut().unwrap().parallel_max = 5), 2);
    assert_eq!(machines_for(100, |task| task.locks = counted("db=1")), 1);
    assert_eq!(machines_for(100, |task| task.resources.cpu_milli = 5_000), 0);
    assert_eq!(machines_for(100, |task| task.placement.when_full = WhenFull::Fail), 0);
    let away = vec![Constraint::parse("!pool").unwrap()];
    assert_eq!(machines_for(100, |task| task.nodes.constraints = away), 0);
}

#[test]
fn a_gang_gets_all_its_machines_or_none() {
    let machines = |(size, share_nodes)| {
        machines_for(1, |task| {
            task.array = None;
            task.gang = Some(model::Gang { size, share_nodes, first_only: false });
            task.fill_gang();
        })
    };
    assert_eq!([(3, false), (5, true), (11, false)].map(machines), [3, 2, 0]);
}

#[test]
fn no_machine_starts_for_work_beyond_a_quota() {
    let mut world = World::new(&[pool("p", 10, 4)]);
    let quota = Some(model::Quota { cpu_milli: Some(6_000), ..Default::default() }.into());
    world.commit(Kind::SetQuota(record::SetQuota { quota, ..Default::default() }.into()));
    world.submit(100, |_| {});
    world.run(20);
    assert_eq!(world.sizes(), [2]);
}

#[test]
fn free_room_on_other_nodes_is_used_first() {
    let mut world = World::new(&[pool("p", 10, 4)]);
    world.run(20);
    world.add_own_node(8);
    world.submit(12, |_| {});
    world.run(10);
    assert_eq!(world.sizes(), [1]);
}

#[test]
fn the_pool_with_the_smallest_machines_grows_first() {
    let mut world = World::new(&[pool("large", 10, 8), pool("small", 2, 2)]);
    world.submit(3, |_| {});
    world.run(10);
    assert_eq!(world.sizes(), [0, 2]);
    world.submit(10, |_| {});
    world.run(10);
    assert_eq!(world.sizes(), [2, 2]);
}

#[test]
fn more_machines_are_not_started_for_what_an_empty_one_cannot_take() {
    let mut world = World::new(&[pool("p", 10, 4)]);
    world.submit(1, |_| {});
    world.run(5);
    world.finish();
    let node = world.first_node().id;
    world.connections[&node].limits.tasks_max = 0;
    world.submit(100, |_| {});
    world.run(10);
    assert_eq!(world.sizes(), [1]);
}

#[test]
fn idle_machines_end_down_to_the_minimum_and_busy_ones_stay() {
    let mut world = World::new(&[proto::job::Pool { min: 1, ..pool("p", 3, 1) }]);
    world.run(5);
    assert_eq!(world.sizes(), [1]);
    world.submit(3, |_| {});
    world.run(3 * IDLE_S);
    world.finish();
    world.run(IDLE_S - 1);
    assert!(world.state.nodes().values().filter(|node| node.takes_work()).count() == 3);
    world.run(10);
    assert_eq!((world.sizes(), world.instances.len()), (vec![1], 1));
    assert_eq!((world.state.nodes().len(), world.state.members().len()), (1, 1));
}

#[test]
fn a_machine_waits_for_its_output_to_be_forwarded_for_at_most_fifteen_minutes() {
    for catches_up in [true, false] {
        let mut world = World::new(&[pool("p", 1, 1)]);
        world.submit(1, |_| {});
        world.run(5);
        world.finish();
        let node = world.first_node().id;
        let behind = proto::job::Forwarding { behind_bytes: 1, ..Default::default() };
        world.connections[&node].forwarding.push(behind);
        world.run(IDLE_S + 14 * 60);
        assert_eq!(world.instances.len(), 1);
        if catches_up {
            let mut connection = world.connections.remove(&node).unwrap();
            world.change_leader();
            world.run(5);
            assert_eq!(world.instances.len(), 1, "the next leader has not heard of it yet");
            connection.forwarding.clear();
            world.connections.insert(node, connection);
        }
        world.run(if catches_up { 1 } else { 65 });
        assert!(world.instances.is_empty());
    }
}

#[test]
fn a_machine_waits_for_its_output_to_be_copied_for_at_most_fifteen_minutes() {
    for is_copied in [true, false] {
        let mut world = World::new(&[pool("p", 1, 1)]);
        world.submit(1, |_| {});
        world.run(5);
        world.finish();
        let node = world.first_node().id;
        world.scaler.wait_for_output([node].into());
        world.run(IDLE_S + 14 * 60);
        assert_eq!(world.instances.len(), 1);

        if is_copied {
            world.scaler.wait_for_output([].into());
        }
        world.run(if is_copied { 1 } else { 65 });
        assert!(world.instances.is_empty());
    }
}

#[test]
fn a_task_between_two_looks_makes_a_machine_busy() {
    let mut world = World::new(&[pool("p", 1, 1)]);
    for _ in 0..4 {
        world.submit(1, |_| {});
        world.run(if world.sizes() == [0] { 5 } else { 1 });
        world.finish();
        world.run(IDLE_S - 5);
    }
    assert_eq!(world.calls.len(), 1, "{:?}", world.calls);
}

#[test]
fn a_lower_maximum_and_a_removal_let_tasks_finish() {
    let mut world = World::new(&[pool("p", 3, 1)]);
    world.submit(3, |_| {});
    world.run(5);
    world.set(pool("p", 2, 1));
    world.run(30);
    assert_eq!(world.state.nodes().values().filter(|node| node.takes_work()).count(), 2);
    world.commit(Kind::RemovePool(record::RemovePool { name: "p".into(), ..Default::default() }));
    world.run(30);
    assert_eq!(world.instances.len(), 3);
    let resume =
        record::ResumeNode { node_id: world.first_node().id.to_bytes(), ..Default::default() };
    assert!(matches!(world.apply(Kind::ResumeNode(resume)), Answer::Refused(Refusal::Pool { .. })));
    world.finish();
    world.run(5);
    assert!(
        world.state.pools().is_empty()
            && world.instances.is_empty()
            && world.state.nodes().is_empty()
    );
}

#[test]
fn the_state_refuses_machines_beyond_the_maximum() {
    let mut world = World::new(&[pool("p", 3, 1)]);
    for (count, size) in [(4, 0), (2, 2), (2, 2), (1, 3)] {
        let start = world.start_machines("p", count);
        world.apply(start);
        assert_eq!(
            (world.sizes(), world.state.members().join_tokens().count()),
            (vec![size], size)
        );
    }
}

#[test]
fn the_token_of_a_machine_admits_one_worker_until_the_machine_ends() {
    let mut world = World::new(&[pool("p", 2, 1)]);
    let start = world.start_machines("p", 2);
    world.commit(start);
    let tokens: Vec<_> = world.pool("p").machines.values().map(|machine| machine.token).collect();
    let is_admitted = |world: &mut World, token, node, control| {
        world.apply(admit(token, NodeId::from_bytes(&[node; 16]).unwrap(), control))
            == Answer::Admitted
    };
    assert!(!is_admitted(&mut world, tokens[0], 1, true));
    assert!(is_admitted(&mut world, tokens[0], 2, false));
    assert!(!is_admitted(&mut world, tokens[0], 3, false));
    world.commit(Kind::RemovePool(record::RemovePool { name: "p".into(), ..Default::default() }));
    assert!(!is_admitted(&mut world, tokens[1], 4, false));
}

#[test]
fn an_idle_machine_that_lacks_a_gpu_does_not_keep_its_pool_from_growing() {
    let mut spec = pool("p", 2, 4);
    let each = Resources { cpu_milli: 4_000, memory_bytes: 1 << 30 };
    spec.resources = Some(proto::resources(each, &counted("gpu=2")));
    spec.min = 1;
    let mut world = World::new(&[spec]);
    world.run(10);

    let node_id = world.first_node().id.to_bytes();
    world.commit(Kind::DrainGpu(record::DrainGpu { node_id, gpu: 0, ..Default::default() }));
    world.submit(1, |task| task.counted = counted("gpu=2"));
    world.run(10);
    assert_eq!(world.sizes(), [2]);
}
