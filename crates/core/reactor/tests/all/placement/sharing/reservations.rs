//! Several reservations at once, each of which holds only what its task needs.

use reactor::placement::RESERVATIONS_MAX;

use super::*;

/// The task may only run on this node.
fn on(world: &World, node: usize, mut task: TaskSpec) -> TaskSpec {
    task.nodes.names = vec![world.state.nodes().values().nth(node).unwrap().id.to_string()];
    task
}

/// On each node, one of two CPUs is taken for a minute, and a task waits for both.
fn with_a_wide_task_each(nodes: usize) -> (World, Vec<u64>) {
    let mut world = World::new(&vec![2; nodes]);
    (0..nodes).for_each(|node| _ = world.submit("ann", on(&world, node, limited(1, 60))));
    world.place();
    let wide = (0..nodes).map(|node| world.submit("ann", on(&world, node, task(2)))).collect();
    (world, wide)
}

#[test]
fn tasks_that_wait_for_different_nodes_each_get_a_reservation() {
    let (mut world, wide) = with_a_wide_task_each(2);
    world.submit("ann", array(2, task(1)));
    assert_eq!((world.place(), world.all_reserved()), (vec![], wide.clone()));
    world.restart();
    assert_eq!(world.end(2), [wide[1]]);
}

#[test]
fn there_are_no_more_reservations_than_stated() {
    let (mut world, _) = with_a_wide_task_each(RESERVATIONS_MAX + 2);
    let narrow = world.submit("ann", array(99, task(1)));
    assert_eq!((world.place(), world.all_reserved().len()), (vec![narrow; 2], RESERVATIONS_MAX));
}

#[test]
fn a_reservation_does_not_change_the_order_on_other_nodes() {
    let mut world = World::new(&[2, 1]);
    world.submit("ann", on(&world, 0, limited(2, 500)));
    let blocker = world.submit("ann", on(&world, 1, task(1)));
    world.place();
    world.submit("ann", on(&world, 0, task(2)));
    let older = world.submit("ann", limited(1, 400));
    world.submit("ann", limited(1, 5));
    assert_eq!(world.end(blocker), [older]);
}

#[test]
fn a_task_that_waits_for_memory_leaves_the_cpus_to_others() {
    let with_gib = |gib: u64, mut task: TaskSpec| {
        task.resources.memory_bytes = gib << 30;
        task
    };
    let mut world = World::new(&[8]);
    world.submit("ann", with_gib(6, limited(1, 60)));
    world.place();
    world.submit("ann", with_gib(8, task(1)));
    world.submit("ann", with_gib(1, task(1)));
    let lean = world.submit("ann", array(6, task(1)));
    assert_eq!(world.place(), [lean; 6]);
}
