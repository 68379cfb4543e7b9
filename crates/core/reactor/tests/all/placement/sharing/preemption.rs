//! A higher priority stops the fewest and youngest attempts that allow it, and only if that helps.

use super::*;

fn victim(cpus: u64) -> TaskSpec {
    TaskSpec { preemptible: true, ..task(cpus) }
}

fn urgent(cpus: u64) -> TaskSpec {
    TaskSpec { priority: 80, ..task(cpus) }
}

/// One node that these tasks fill. Each has started a minute before the next, and the last a minute ago.
fn filled(tasks: &[TaskSpec]) -> World {
    let mut world = World::new(&[tasks.iter().map(|task| task.resources.cpu_milli / 1000).sum()]);
    for task in tasks {
        world.submit("ann", task.clone());
        world.place();
        world.pass(60);
    }
    world
}

fn stopped_for(running: &[TaskSpec], waiting: TaskSpec) -> Vec<u64> {
    let mut world = filled(running);
    world.submit("bob", waiting);
    world.place();
    world.stopping()
}

#[test]
fn the_victims_are_the_fewest_and_then_the_youngest() {
    let running = [victim(2), victim(2), victim(1), victim(1)];
    assert_eq!(stopped_for(&running, urgent(1)), [4]);
    assert_eq!(stopped_for(&running, urgent(2)), [2]);
    assert_eq!(stopped_for(&running, urgent(3)), [2, 4]);
    assert_eq!(stopped_for(&running, array(2, urgent(1))), [3, 4]);
}

#[test]
fn a_victim_is_spared_if_that_of_a_later_element_makes_room_for_both() {
    assert_eq!(stopped_for(&[victim(2), victim(1)], array(2, urgent(1))), [1]);

    let mut world = World::new(&[2, 1]);
    for cpus in [2, 1] {
        world.submit("ann", victim(cpus));
        world.place();
        world.pass(60);
    }
    world.submit("bob", array(2, urgent(1)));
    world.place();
    assert_eq!(world.stopping(), [1], "also on another node");
}

#[test]
fn a_victim_is_spared_if_a_gang_frees_enough_with_all_its_members_on_the_node() {
    let mut world = World::new(&[4]);
    world.submit("ann", victim(1));
    let gang = world.submit("ann", children::gang(3, true, victim(1)));
    assert_eq!(world.place().len(), 4);
    world.pass(60);

    world.submit("bob", urgent(3));
    world.place();
    assert_eq!(world.stopping(), [gang; 3]);
}

#[test]
fn a_victim_for_the_quota_is_spared_if_that_for_the_node_frees_it_too() {
    let mut world = World::new(&[1, 1]);
    world.set_quota("ann", cpus(2));
    for node in 0..2 {
        world.submit("ann", on_nodes(&[node], victim(1)));
        world.place();
        world.pass(60);
    }
    world.submit("ann", on_nodes(&[0], urgent(1)));
    world.place();
    assert_eq!(world.stopping(), [1]);
}

#[test]
fn nothing_is_stopped_in_vain_by_share_or_without_its_consent() {
    assert_eq!(stopped_for(&[victim(1), task(1)], urgent(2)), NONE);
    assert_eq!(stopped_for(&[task(1)], urgent(1)), NONE);
    assert_eq!(stopped_for(&[victim(1)], task(1)), NONE);
    assert_eq!(stopped_for(&[TaskSpec { priority: 80, ..victim(1) }], urgent(1)), NONE);
}

#[test]
fn the_room_goes_to_the_urgent_task_and_the_victims_lose_no_retry() {
    let once = TaskSpec { losses_max: 0, on_lost: model::OnLost::Fail, ..victim(1) };
    let mut world = filled(&[once.clone(), once]);
    world.submit("bob", urgent(2));
    world.place();
    let first = world.attempts(|_, _| true)[0];
    world.end_attempt(first, 143, Some(StopCause::Drain));
    world.restart();
    assert_eq!(
        (world.place(), world.stopping()),
        (vec![], vec![2]),
        "it does not take its room back"
    );
    world.stop_all();
    assert_eq!([world.place(), world.end(3)], [vec![3], vec![1, 2]]);
    let again = world.run(1).tasks[0].live[&0].clone();
    assert_eq!((again.number, again.failures, again.losses), (2, 0, 0));
}

#[test]
fn an_attempt_gets_its_minimum_run_time() {
    let mut world = World::new(&[1]);
    world.submit("ann", victim(1));
    world.place();
    world.pass(29);
    world.submit("bob", urgent(1));
    world.place();
    assert_eq!(
        (world.stopping(), world.plan().replan_at_ms),
        (vec![], Some(world.now_ms + SECOND))
    );
    world.pass(1);
    world.place();
    assert_eq!(world.stopping(), [1]);
}

#[test]
fn it_takes_the_right_and_room_in_the_quota() {
    let without_right = Quota { may_preempt: Some(false), ..Quota::default() };
    for quota in [without_right, Quota { cpu_milli: Some(0), ..Quota::default() }] {
        let mut world = filled(&[victim(1)]);
        world.submit("bob", urgent(1));
        world.set_quota("bob", quota);
        world.place();
        assert_eq!(world.stopping(), NONE);
    }
}

#[test]
fn the_machine_refuses_a_plan_whose_reason_is_gone() {
    let lower = record::SetPriority { run: 2, priority: 50, ..Default::default() };
    let cancel = record::Cancel { run: 2, ..Default::default() };
    for change in [Kind::SetPriority(lower), Kind::Cancel(cancel)] {
        let mut world = filled(&[victim(1)]);
        world.submit("bob", urgent(1));
        let preempt = world.plan().preempted.remove(0);
        world.apply(change);
        world.apply(Kind::Preempt(preempt));
        assert_eq!(world.stopping(), NONE);
    }
}

#[test]
fn a_victim_that_is_canceled_meanwhile_does_not_return() {
    let mut world = filled(&[victim(1)]);
    world.submit("bob", urgent(1));
    world.place();
    world.apply(Kind::Cancel(record::Cancel { run: 1, ..Default::default() }));
    let attempt = world.attempts(|_, _| true)[0];
    world.end_attempt(attempt, 143, Some(StopCause::Drain));
    assert!(world.state.run(RunId(1)).is_none());
}

#[test]
fn no_start_is_guaranteed_in_room_that_another_task_has_preempted_for() {
    let mut world = filled(&[victim(2), task(1)]);
    let first = world.submit("bob", urgent(2));
    let second = world.submit("bob", TaskSpec { priority: 70, ..task(2) });
    world.place();
    assert_eq!(world.stopping(), [1]);
    assert!(!world.expected(second).is_certain);

    world.stop_all();
    assert_eq!(world.place(), [first]);
}

#[test]
fn a_gang_that_borrows_frees_all_but_its_loan() {
    let mut world = World::new(&[8, 4]);
    let parent = world.submit("ann", on_nodes(&[0], with_children(task(1))));
    world.place();
    let child = world.submit_child(parent, on_nodes(&[0], children::gang(2, true, victim(4))));
    world.submit("ann", children::gang(3, true, victim(1)));
    assert_eq!(world.place().len(), 5);
    world.pass(60);

    let waiting = world.submit("bob", children::gang(3, true, urgent(2)));
    world.place();
    assert_eq!(world.stopping(), [child; 2]);
    world.stop_all();
    assert_eq!(world.place(), [waiting; 3]);
}

#[test]
fn a_child_that_borrows_is_preempted_only_for_what_it_has_besides_the_loan() {
    for (child_cpus, is_stopped) in [(1, false), (2, true)] {
        let mut world = World::new(&[child_cpus]);
        let parent = world.submit("ann", with_children(task(1)));
        world.place();
        let child = world.submit_child(parent, victim(child_cpus));
        assert_eq!(world.place(), [child]);
        world.pass(60);

        world.submit("bob", urgent(1));
        world.place();
        assert_eq!(world.stopping().contains(&child), is_stopped);
    }
}

#[test]
fn a_task_on_each_node_takes_the_room_that_its_victim_for_a_lock_leaves() {
    let locks: model::Counted = [("db".to_owned(), 1)].into_iter().collect();
    let mut world = World::new(&[1, 1]);
    let holder =
        world.submit("ann", on_nodes(&[1], TaskSpec { locks: locks.clone(), ..victim(1) }));
    world.place();
    world.pass(60);
    // It is younger, and so the cheaper victim if the lock is ignored.
    world.submit("ann", victim(1));
    world.place();
    world.pass(60);

    world.submit("bob", on_each(0, TaskSpec { locks, ..urgent(1) }));
    world.place();
    assert_eq!(world.stopping(), [holder]);
}
