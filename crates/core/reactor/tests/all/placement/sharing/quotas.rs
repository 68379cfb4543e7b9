//! No owner gets more than its quota, and the rest goes to others.

use state_machine::PickRefusal;

use super::super::support::node_id;
use super::*;

#[test]
fn an_owner_has_its_own_quota_or_the_default() {
    let mut world = World::new(&[8]);
    world.set_quota("", cpus(1));
    world.set_quota("ann", cpus(3));
    world.submit("ann", array(9, task(1)));
    world.submit("bob", array(9, task(1)));
    assert_eq!(world.place(), [1, 1, 1, 2]);
    world.restart();
    assert_eq!([world.place(), world.end(2)], [vec![], vec![2]]);
}

#[test]
fn what_is_placed_in_advance_counts() {
    let mut world = World::new(&[2]);
    world.input = input(1, 50);
    world.set_quota("ann", cpus(5));
    world.submit("ann", array(99, task(1)));
    assert_eq!((world.place().len(), world.run(1).tasks[0].live.len()), (2, 5));
}

#[test]
fn the_machine_refuses_a_plan_that_is_older_than_the_quota() {
    for quota in [cpus(2), tasks(2)] {
        let mut world = World::new(&[8]);
        world.submit("ann", array(3, task(1)));
        let place = world.plan().places.remove(0);
        world.set_quota("ann", quota);
        let events = world.apply(Kind::Place(place));
        assert!(matches!(events[..], [Event::PickRefused { reason: PickRefusal::Quota, .. }]));
        assert!(world.state.node(node_id(0)).unwrap().assigned.is_empty());
    }
}

#[test]
fn small_tasks_do_not_pass_a_large_one_of_their_owner_for_ever() {
    let mut world = World::new(&[8]);
    world.set_quota("ann", cpus(2));
    for size in [1, 1, 2, 1] {
        world.submit("ann", task(size));
    }
    assert_eq!([world.place(), world.end(1), world.end(2)], [vec![1, 2], vec![], vec![3]]);
    assert_eq!(world.reserved(), None, "no node is kept idle for a quota");
}

#[test]
fn a_lowered_quota_stops_nothing_and_a_task_beyond_it_holds_up_no_other() {
    let mut world = World::new(&[8]);
    world.submit("ann", task(8));
    world.place();
    world.submit("ann", task(3));
    world.submit("ann", task(1));
    world.set_quota("ann", cpus(2));
    assert_eq!([world.place(), world.stopping(), world.end(1)], [vec![], vec![], vec![3]]);
}

#[test]
fn what_could_never_stay_within_the_quota_is_refused() {
    let mut world = World::new(&[8]);
    world.set_quota("ann", Quota { runs: Some(2), priority: Some(60), ..cpus(2) });
    let gang = Some(model::Gang { size: 3, ..Default::default() });
    for task in [task(3), TaskSpec { priority: 61, ..task(1) }, TaskSpec { gang, ..task(1) }] {
        assert_eq!(world.try_submit("ann", task), None);
    }
    let runs = ["ann", "ann", "ann", "bob"].map(|owner| world.try_submit(owner, task(1)));
    assert_eq!(runs, [Some(1), Some(2), None, Some(3)]);
    world.apply(Kind::SetPriority(record::SetPriority {
        run: 1,
        priority: 61,
        ..Default::default()
    }));
    assert_eq!(world.run(1).spec.tasks[0].priority, 50);
}

#[test]
fn a_quota_of_tasks_limits_elements_that_reserve_nothing() {
    let mut world = World::new(&[8]);
    world.set_quota("", tasks(2));
    world.submit("ann", array(9, task(0)));
    world.submit("bob", task(0));
    assert_eq!(world.place(), [1, 1, 2]);
    world.restart();
    assert_eq!([world.place(), world.end(1)], [vec![], vec![1, 1]]);
}

#[test]
fn a_gang_needs_a_task_of_the_quota_for_each_member_and_keeps_its_turn() {
    let gang = |size| super::children::gang(size, true, task(1));
    let mut world = World::new(&[8]);
    world.submit("ann", gang(3));
    world.set_quota("ann", tasks(2));
    assert_eq!(world.try_submit("ann", gang(3)), None);

    for task in [task(1), task(1), gang(2), task(1)] {
        world.submit("ann", task);
    }
    assert_eq!([world.place(), world.end(2), world.end(3)], [vec![2, 3], vec![], vec![4, 4]]);
}

#[test]
fn a_binding_request_of_memory_is_required_and_becomes_the_limit() {
    let mut world = World::new(&[8]);
    world.set_quota("", Quota { binds_memory: Some(true), ..Quota::default() });
    world.set_quota("bob", Quota { binds_memory: Some(false), ..Quota::default() });
    assert_eq!(world.try_submit("ann", task(1)), None);

    for (owner, own_mib, limit_mib) in [("ann", 0, 64), ("ann", 900, 64), ("bob", 900, 900)] {
        let mut task = task(1);
        task.resources.memory_bytes = 64 << 20;
        task.limits.memory_bytes = own_mib << 20;
        let run = world.submit(owner, task);
        world.restart();
        assert_eq!(world.run(run).spec.tasks[0].limits.memory_bytes, limit_mib << 20);
    }
}

#[test]
fn no_start_is_guaranteed_behind_a_task_that_needs_the_same_quota_on_another_node() {
    for (owner_ahead, is_certain) in [("ann", false), ("bob", true)] {
        let mut world = World::new(&[1, 2]);
        world.set_quota("ann", cpus(2));
        world.submit("cy", on_nodes(&[0], limited(1, 30)));
        world.submit("cy", on_nodes(&[1], limited(2, 60)));
        world.place();

        world.submit(owner_ahead, TaskSpec { priority: 60, ..on_nodes(&[0], task(1)) });
        let behind = world.submit("ann", on_nodes(&[1], limited(2, 5)));
        world.submit("cy", TaskSpec { priority: 10, ..task(0) });
        world.place();
        assert_eq!(world.expected(behind).is_certain, is_certain);
    }
}
