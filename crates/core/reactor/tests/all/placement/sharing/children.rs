//! A parent may wait for its children, so they must never wait for it.

use super::*;

#[test]
fn a_child_passes_a_reservation_that_waits_for_its_parent() {
    for timeout_s in [3600, 60] {
        let mut world = World::new(&[4]);
        world.teach("ann", 9000);
        let parent = world.submit("ann", with_children(limited(1, timeout_s)));
        world.place();
        let wide = world.submit("bob", task(4));
        // This task is like the children, but may not pass.
        world.submit("ann", task(2));
        assert_eq!(world.place(), NONE);
        assert!(!world.expected(wide).is_certain);

        let children = [(); 2].map(|()| world.submit_child(parent, task(2)));
        assert_eq!(world.place(), children);
    }
}

#[test]
fn a_child_passes_a_task_that_waits_for_the_quota_of_its_parent() {
    let mut world = World::new(&[8]);
    world.set_quota("ann", cpus(4));
    let parent = world.submit("ann", with_children(limited(1, 60)));
    world.place();
    world.submit("ann", TaskSpec { priority: 60, ..task(4) });
    let child = world.submit_child(parent, task(3));
    assert_eq!(world.place(), [child]);
}

#[test]
fn a_child_passes_another_child_that_waits_for_its_parent() {
    for (node_cpus, quota) in [(4, Quota::default()), (8, cpus(4))] {
        let mut world = World::new(&[node_cpus]);
        world.set_shares(record::SetShares { guesses: Some(false), ..Default::default() });
        world.set_quota("ann", quota);
        let [first, second] =
            [60, 90].map(|seconds| world.submit("ann", with_children(limited(1, seconds))));
        world.place();
        world.submit_child(first, TaskSpec { priority: 60, ..task(4) });
        assert_eq!(world.place(), NONE);

        let small = world.submit_child(second, task(2));
        assert_eq!(world.place(), [small], "{node_cpus} CPUs");
    }
}

#[test]
fn a_child_does_not_reserve_a_node_that_is_too_busy_even_with_a_loan() {
    let mut world = World::new(&[4]);
    world.input.nodes[&node_id(0)].limits.foreign.cpu_milli = 1000;
    let parent = world.submit("ann", with_children(task(1)));
    world.place();

    let mut child = task(4);
    child.placement.policy = model::Policy::Spread;
    child.placement.by = model::By::Measured;
    world.submit_child(parent, child);
    assert_eq!(world.place(), NONE);
    assert_eq!(world.plan_that_explains().expected, []);
}

pub(super) fn gang(size: u32, share_nodes: bool, task: TaskSpec) -> TaskSpec {
    let gang = Some(model::Gang { size, share_nodes, ..Default::default() });
    let mut task = TaskSpec { gang, ..task };
    task.fill_gang();
    task
}

#[test]
fn a_gang_borrows_the_cpus_and_the_quota_of_its_parent() {
    for (nodes, parent_cpus) in [(&[2, 2, 2][..], 1), (&[6], 1), (&[6], 3), (&[4, 2], 4)] {
        let mut world = World::new(nodes);
        world.set_quota("ann", cpus(6));
        let parent = world.submit("ann", with_children(task(parent_cpus)));
        world.place();
        let child = world.submit_child(parent, gang(3, nodes.len() < 3, task(2)));
        assert_eq!(world.place(), [child; 3], "{nodes:?}");
        assert_eq!(world.state.sharing().held("ann").resources.cpu_milli, 6000);

        world.restart();
        world.end(child);
        assert_eq!(world.state.sharing().held("ann").resources.cpu_milli, parent_cpus * 1000);
    }
}

#[test]
fn the_reservation_of_a_gang_does_not_wait_for_its_parent() {
    let mut world = World::new(&[2, 2]);
    let parent = world.submit("ann", with_children(task(2)));
    world.place();
    world.pass(3600);
    let blocker = world.submit("bob", limited(1, 60));
    world.place();
    let child = world.submit_child(parent, gang(2, false, task(2)));
    world.place();
    world.submit("bob", limited(1, 600));
    assert_eq!([world.place(), world.end(blocker)], [vec![], vec![child; 2]]);
}

#[test]
fn a_gang_preempts_for_what_it_cannot_borrow() {
    let victim = |cpus| TaskSpec { priority: 10, preemptible: true, ..task(cpus) };
    // The rest of the parent's node is taken, by a task that may be preempted or by one that may not.
    for (nodes, beside_parent, members) in [
        (&[4, 2][..], victim(2), gang(2, false, task(2))),
        (&[4, 2], task(2), gang(2, false, task(2))),
        (&[4, 4], task(2), gang(3, true, task(2))),
    ] {
        let mut world = World::new(nodes);
        let parent = world.submit("ann", on_nodes(&[0], with_children(task(2))));
        world.submit("bob", on_nodes(&[0], beside_parent));
        let elsewhere = world.submit("bob", on_nodes(&[1], victim(nodes[1])));
        world.place();
        world.pass(3600);

        let size = members.at_once() as usize;
        let child = world.submit_child(parent, members);
        assert_eq!(world.place(), NONE);
        assert_eq!(world.stopping(), [elsewhere]);
        world.stop_all();
        assert_eq!(world.place(), vec![child; size]);
    }
}

#[test]
fn a_gang_borrows_and_preempts_on_the_same_node() {
    let mut world = World::new(&[4]);
    let parent = world.submit("ann", with_children(task(1)));
    let blocker = world.submit("bob", TaskSpec { priority: 10, preemptible: true, ..task(1) });
    world.place();
    world.pass(3600);
    let child = world.submit_child(parent, gang(2, true, task(2)));
    assert_eq!(world.place(), NONE);
    assert_eq!(world.stopping(), [blocker]);

    world.stop_all();
    assert_eq!(world.place(), [child; 2]);
}

#[test]
fn only_one_gang_preempts_for_the_same_loan() {
    let mut world = World::new(&[1, 2]);
    let parent = world.submit("ann", on_nodes(&[0], with_children(task(1))));
    let victim = TaskSpec { priority: 10, preemptible: true, ..task(1) };
    world.submit("bob", on_nodes(&[1], array(2, victim)));
    world.place();
    world.pass(3600);

    for _ in 0..2 {
        world.submit_child(parent, gang(2, false, task(1)));
    }
    world.place();
    assert_eq!(world.stopping().len(), 1);
}

#[test]
fn no_later_child_takes_the_loan_of_a_gang_that_preempts() {
    let mut world = World::new(&[1, 1]);
    let parent = world.submit("ann", on_nodes(&[0], with_children(task(1))));
    world.submit("bob", on_nodes(&[1], TaskSpec { priority: 10, preemptible: true, ..task(1) }));
    world.place();
    world.pass(3600);

    let first = world.submit_child(parent, gang(2, false, task(1)));
    world.submit_child(parent, TaskSpec { priority: 5, ..task(1) });
    assert_eq!((world.place(), world.stopping()), (vec![], vec![2]));
    world.stop_all();
    assert_eq!(world.place(), [first; 2]);
}

#[test]
fn a_gang_reserves_no_more_members_beside_its_parent_than_fit_there() {
    let mut world = World::new(&[2, 1]);
    let parent = world.submit("ann", on_nodes(&[0], with_children(task(1))));
    world.submit("bob", on_nodes(&[1], limited(1, 500)));
    world.place();
    let child = world.submit_child(parent, gang(3, true, task(1)));
    world.place();
    assert_eq!(world.expected(child).nodes, [0, 0, 1].map(node_id));
}

#[test]
fn a_distributed_child_uses_the_quota_of_its_parent_on_other_nodes() {
    let mut world = World::new(&[4, 4, 4]);
    world.set_quota("ann", cpus(2));
    let parent = world.submit("ann", with_children(task(2)));
    world.place();
    // No other task gets that quota.
    world.submit("ann", task(1));

    let [first, second] = [(); 2].map(|()| world.submit_child(parent, gang(2, false, task(1))));
    assert_eq!([world.place(), world.end(first)], [[first; 2], [second; 2]]);
    assert_eq!(world.end(second), NONE);
    let each = world.submit_child(parent, on_each(0, task(1)));
    assert_eq!([world.place(), world.end(each)], [vec![each; 2], vec![each]]);
}

#[test]
fn generations_of_children_hold_at_most_twice_the_quota() {
    let mut world = World::new(&[1, 1, 1]);
    world.set_quota("ann", cpus(1));
    let on = |node| on_each(0, on_nodes(&[node], with_children(task(1))));
    let parent = world.submit("ann", on(0));
    world.place();
    let child = world.submit_child(parent, on(1));
    assert_eq!(world.place(), [child]);
    world.submit_child(child, on(2));
    assert_eq!(world.place(), NONE);
}

#[test]
fn distributed_children_take_turns_on_nodes_that_their_parents_fill() {
    for (nodes, child) in [
        (&[1, 1][..], gang(2, false, task(1))),
        (&[1, 1], on_each(0, task(1))),
        (&[2], gang(2, true, task(1))),
    ] {
        let mut world = World::new(nodes);
        world.set_quota("ann", cpus(2));
        let parents = [(); 2].map(|()| world.submit("ann", with_children(task(1))));
        world.place();
        let first = world.submit_child(parents[0], child.clone());
        let second = world.submit_child(parents[1], child);
        assert_eq!(world.place(), [first; 2]);

        world.restart();
        world.end(first);
        world.end(parents[0]);
        assert_eq!(world.attempts(|run, _| run == second).len(), 2);
    }
}

#[test]
fn a_task_on_each_node_borrows_within_its_parallel_limit() {
    let mut world = World::new(&[1, 1, 1]);
    let parents = [(); 3].map(|()| world.submit("ann", with_children(task(1))));
    world.place();
    let children = parents.map(|parent| world.submit_child(parent, on_each(2, task(1))));
    assert_eq!(world.place(), [children[0], children[0], children[1]]);
}

#[test]
fn only_waiting_parents_of_the_same_owner_lend() {
    for (owner, has_child) in [("ann", false), ("bob", true)] {
        let mut world = World::new(&[1, 1]);
        let parent = world.submit("ann", with_children(task(1)));
        let other = world.submit(owner, with_children(task(1)));
        world.place();
        if has_child {
            world.submit_child(other, task(0));
            world.place();
        }
        world.submit_child(parent, gang(2, false, task(1)));
        assert_eq!(world.place(), NONE);
    }
}

#[test]
fn each_generation_has_its_own_quota_of_tasks() {
    for cpu_count in [0, 1] {
        let mut world = World::new(&[8]);
        world.set_quota("ann", tasks(1));
        let parent = world.submit("ann", with_children(task(cpu_count)));
        world.place();
        world.submit("ann", TaskSpec { priority: 60, ..task(cpu_count) });

        let [first, second] =
            [(); 2].map(|()| world.submit_child(parent, with_children(task(cpu_count))));
        assert_eq!(world.place(), [first]);
        let grandchild = world.submit_child(first, task(cpu_count));
        assert_eq!(world.place(), [grandchild]);

        world.restart();
        assert_eq!([world.end(grandchild), world.end(first)], [vec![], vec![second]]);
    }
}

#[test]
fn no_later_element_borrows_once_the_plan_has_used_the_memory_of_the_first() {
    let mut world = World::new(&[2]);
    let mut urgent = TaskSpec { priority: 80, ..limited(1, 60) };
    urgent.resources.memory_bytes = 1 << 30;
    let parent = world.submit("ann", with_children(task(1)));
    let first = world.submit("bob", urgent.clone());
    world.place();
    let child = world.submit_child(parent, array(2, with_growing_memory(limited(1, 5))));
    assert_eq!(world.place(), [child]);

    // Its retry needs all the memory, and reserves it when a later task comes.
    world.end_as(world.attempts(|run, _| run == child)[0], out_of_memory());
    world.submit("cy", TaskSpec { priority: 10, ..task(0) });
    world.place();
    assert!(world.all_reserved().contains(&child));

    // The next plan gives half of that away, and passes over the retry in search of elements to prefetch.
    world.input = input(1, 4);
    let second = world.submit("bob", urgent);
    assert_eq!(world.end(first), [second]);
}

#[test]
fn no_start_is_guaranteed_on_cpus_that_another_child_may_borrow_first() {
    for child in [task(3), on_each(0, on_nodes(&[0], task(3))), gang(3, true, task(1))] {
        let mut world = World::new(&[3]);
        let parent = world.submit("ann", with_children(task(1)));
        world.submit("bob", limited(2, 10));
        world.place();
        let child = world.submit_child(parent, child);
        assert_eq!(world.place(), NONE);
        let expected = world.expected(child);
        assert_eq!(expected.at_ms - world.now_ms, 10 * SECOND);
        assert!(!expected.is_certain);

        let sibling = world.submit_child(parent, task(1));
        assert_eq!(world.place(), [sibling]);
    }
}

#[test]
fn a_child_on_each_node_does_not_take_the_quota_of_a_borrower_in_the_same_plan() {
    let mut world = World::new(&[4, 4]);
    world.set_quota("ann", cpus(4));
    let parents = [(); 2].map(|()| world.submit("ann", on_nodes(&[1], with_children(task(1)))));
    world.place();

    // The plan is committed node by node, so the later child comes first.
    let urgent = world.submit_child(parents[0], TaskSpec { priority: 80, ..task(3) });
    let each = world.submit_child(parents[1], on_each(0, on_nodes(&[0], task(1))));
    assert_eq!(world.place(), [urgent, each]);
}

#[test]
fn a_child_reserves_although_a_task_of_its_size_waits_for_its_parent() {
    for (nodes, wide) in [(&[2, 2][..], gang(2, false, task(2))), (&[2], task(2))] {
        let mut world = World::new(nodes);
        world.teach("ann", 9000);
        world.teach("cy", 10);
        let parent = world.submit("ann", with_children(limited(1, 86_400)));
        let stream = world.submit("cy", array(100, limited(1, 60)));
        world.place();
        world.submit("bob", TaskSpec { priority: 80, ..wide.clone() });
        let child = world.submit_child(parent, TaskSpec { priority: 60, ..wide });
        assert_eq!(world.place(), NONE);

        // The elements end one by one, and none takes the place of another.
        world.pass(30);
        let mut started = Vec::new();
        for attempt in world.attempts(|run, _| run == stream) {
            world.end_attempt(attempt, 0, None);
            started.extend(world.place());
        }
        assert_eq!(started, vec![child; nodes.len()]);
    }
}

/// The parent, run 1, holds all of its owner's quota on node 0.
fn parent_with_all_quota() -> World {
    let mut world = World::new(&[2, 4]);
    world.set_quota("ann", cpus(2));
    world.submit("ann", with_children(on_nodes(&[0], task(2))));
    world.place();
    world
}

#[test]
fn a_child_that_cannot_run_on_its_parents_node_uses_the_quota_of_its_parent() {
    for is_draining in [false, true] {
        let mut world = parent_with_all_quota();
        if is_draining {
            world.begin_drain(0);
        }
        let spec = if is_draining { task(1) } else { on_nodes(&[1], task(1)) };
        // The quota that the children use is not there for any other task.
        world.submit("ann", task(1));
        let children = [(); 3].map(|()| world.submit_child(1, spec.clone()));
        assert_eq!(world.place(), children[..2]);
        assert_eq!(world.nodes_running(children[0]), [1]);
        assert_eq!(world.end(children[0]), [children[2]]);
    }
}

#[test]
fn a_child_does_not_go_beyond_the_quota_while_that_is_promised_to_a_task_that_preempts() {
    let mut world = World::new(&[1, 1, 1]);
    world.set_quota("ann", cpus(2));
    let parent = world.submit("ann", on_nodes(&[0], with_children(task(1))));
    let victim = world.submit("bob", on_nodes(&[1], TaskSpec { preemptible: true, ..task(1) }));
    world.place();
    world.pass(60);

    let urgent = world.submit("ann", on_nodes(&[1], TaskSpec { priority: 80, ..task(1) }));
    let child = world.submit_child(parent, on_nodes(&[2], task(1)));
    assert_eq!((world.place(), world.stopping()), (vec![], vec![victim]));
    world.stop_all();
    let mut placed = [world.place(), world.place()].concat();
    placed.sort_unstable();
    assert_eq!(placed, [urgent, child]);
}

#[test]
fn a_child_that_lacks_the_memory_of_its_parent_uses_its_quota_of_cpus_elsewhere() {
    let mut world = World::new(&[2, 2]);
    world.set_quota("ann", cpus(2));
    let mut spec = task(2);
    spec.resources.memory_bytes = world.state.node(node_id(0)).unwrap().capacity.memory_bytes;
    let parent = world.submit("ann", with_children(spec.clone()));
    world.place();
    let child = world.submit_child(parent, spec);
    assert_eq!(world.place(), [child]);
}

#[test]
fn a_child_that_can_borrow_later_stays_within_the_quota() {
    let mut world = parent_with_all_quota();
    let children = [1, 2].map(|cpus| world.submit_child(1, task(cpus)));
    assert_eq!(world.place(), [children[0]]);
    assert_eq!(world.end(children[0]), [children[1]]);
    assert_eq!(world.state.sharing().held("ann").resources.cpu_milli, 2000);
}
