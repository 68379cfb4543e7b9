//! Where quotas, locks, preemption, children and reservations meet.

use reactor::placement::Obstacle;

use super::*;

fn locking(mut task: TaskSpec) -> TaskSpec {
    task.locks = [("db".to_owned(), 1)].into_iter().collect();
    task
}

fn humble(task: TaskSpec) -> TaskSpec {
    TaskSpec { priority: 10, preemptible: true, ..task }
}

#[test]
fn a_task_preempts_for_its_quota_or_its_lock_and_starts_once_the_victim_is_gone() {
    for is_lock in [false, true] {
        let mut world = World::new(&[16]);
        let wanted = if is_lock { locking(task(2)) } else { task(2) };
        world.set_quota("ann", cpus(if is_lock { 16 } else { 2 }));
        world.submit("bob", humble(task(2)));
        world.submit("ann", humble(wanted.clone()));
        world.place();
        world.submit("ann", wanted);
        assert_eq!((world.place(), world.expected(3).preempts), (vec![], vec![RunId(2)]));
        world.pass(30);
        assert_eq!((world.place(), world.stopping()), (vec![], vec![2]));
        world.stop_all();
        assert_eq!(world.place(), [3]);
    }
}

#[test]
fn a_child_does_not_take_room_that_is_kept_for_a_higher_priority() {
    let mut world = World::new(&[8]);
    let driver = world.submit("ann", with_children(task(1)));
    let other = world.submit("ann", limited(4, 60));
    world.place();
    let urgent = world.submit("bob", TaskSpec { priority: 90, ..task(7) });
    world.place();
    world.submit_child(driver, task(3));
    let borrower = world.submit_child(driver, task(1));
    assert_eq!(world.place(), [borrower]);
    assert_eq!(world.end(other), [urgent]);
}

#[test]
fn a_child_preempts_for_what_it_cannot_borrow() {
    let mut world = World::new(&[4]);
    let driver = world.submit("ann", with_children(task(1)));
    let victim = world.submit("bob", humble(task(1)));
    world.place();
    world.pass(30);
    let child = world.submit_child(driver, task(4));
    assert_eq!((world.place(), world.stopping()), (vec![], vec![victim]));
    world.stop_all();
    assert_eq!(world.place(), [child]);
}

#[test]
fn no_quota_is_kept_for_a_task_that_could_preempt_for_it_but_has_no_room() {
    let mut world = World::new(&[4, 2]);
    world.set_quota("ann", cpus(5));
    world.submit("bob", task(3));
    world.submit("ann", humble(task(2)));
    world.place();
    world.pass(3600);
    // The first has the reservation.
    world.submit("cy", TaskSpec { priority: 90, ..task(4) });
    world.submit("ann", TaskSpec { priority: 90, ..task(4) });
    world.place();
    world.pass(60);
    let small = world.submit("ann", limited(1, 10));
    assert_eq!((world.place(), world.stopping()), (vec![small], vec![]));
}

#[test]
fn a_short_task_passes_its_owners_wide_one_within_the_quota() {
    let mut world = World::new(&[4]);
    world.set_quota("ann", cpus(4));
    world.submit("bob", limited(1, 600));
    world.place();
    world.submit("ann", task(4));
    let short = world.submit("ann", limited(1, 5));
    assert_eq!(world.place(), [short]);
}

#[test]
fn what_is_free_of_a_quota_is_kept_for_the_older_task() {
    let mut world = World::new(&[16]);
    world.set_quota("ann", cpus(4));
    world.submit("ann", limited(1, 60));
    world.place();
    let wide = world.submit("ann", task(4));
    let narrow = world.submit("ann", task(1));
    assert_eq!(world.place(), NONE);
    let shape = world.state.shape(&world.run(narrow), (RunId(narrow), 0));
    let obstacles = &world.plan_that_explains().obstacles[&shape];
    assert!(
        matches!(obstacles[..], [Obstacle::Quota { claimed_by: Some((run, _)), .. }] if run.0 == wide)
    );
}

#[test]
fn a_child_with_the_default_priority_gets_that_of_its_parent_if_the_quota_is_lower() {
    let mut world = World::new(&[4]);
    let driver = world.submit("ann", with_children(TaskSpec { priority: 20, ..task(1) }));
    world.place();
    let child = world.submit_child(driver, task(1));
    let mut job = JobSpec::clone(&world.run(child).spec);
    job.tasks.push(TaskSpec { priority: 40, ..task(1) });
    assert!(!world.state.lower_child_priorities(&mut job));
    world.set_quota("ann", Quota { priority: Some(30), ..Quota::default() });
    assert!(world.state.lower_child_priorities(&mut job));
    assert_eq!([job.tasks[0].priority, job.tasks[1].priority], [20, 40]);
}

#[test]
fn a_grandchild_passes_a_reservation_that_waits_for_its_grandparent() {
    let mut world = World::new(&[4]);
    world.set_shares(record::SetShares { guesses: Some(false), ..Default::default() });
    let driver = world.submit("ann", with_children(task(1)));
    world.place();
    world.submit("bob", task(4));
    let child = world.submit_child(driver, with_children(task(1)));
    assert_eq!(world.place(), [child]);
    let grandchild = world.submit_child(child, task(2));
    assert_eq!(world.place(), [grandchild]);
}
