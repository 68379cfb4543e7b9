//! The first task that does not fit gets a reservation, and others pass it only without delaying it.

use reactor::placement::Backfill;

use super::*;

/// Three of four CPUs are taken by `running`, and run 2 waits for all four.
fn with_wide_task(running: TaskSpec) -> World {
    let mut world = World::new(&[4]);
    world.submit("ann", running);
    world.place();
    world.submit("ann", task(4));
    assert_eq!((world.place(), world.reserved()), (vec![], Some(2)));
    world
}

#[test]
fn only_a_task_that_ends_in_time_passes() {
    let mut world = with_wide_task(limited(3, 20));
    let expected = world.expected(2);
    assert_eq!((expected.at_ms - world.now_ms, expected.is_certain), (20 * SECOND, true));
    for task in [task(1), limited(1, 20), limited(1, 19)] {
        world.submit("ann", task);
    }
    assert_eq!(world.place(), [5]);
    assert_eq!([world.end(5), world.end(1), world.end(2)], [vec![], vec![2], vec![3, 4]]);
    assert_eq!(world.reserved(), None);
}

#[test]
fn the_elements_of_an_array_do_not_pass_by_the_timeouts_of_each_other() {
    let mut world = World::new(&[2]);
    let elements = world.submit("ann", array(10, limited(1, 20)));
    assert_eq!(world.place(), [elements; 2]);
    let wide = world.submit("bob", TaskSpec { priority: 90, ..task(2) });
    world.place();

    let first = world.attempts(|run, _| run == elements)[0];
    world.end_attempt(first, 0, None);
    assert_eq!((world.place(), world.reserved()), (vec![], Some(wide)));
}

#[test]
fn the_shortest_passes_first() {
    for (backfill, first) in
        [(Backfill::Shortest, &[4][..]), (Backfill::Arrival, &[3]), (Backfill::Off, &[])]
    {
        let mut world = with_wide_task(limited(3, 20));
        world.input.backfill = backfill;
        world.submit("ann", limited(1, 10));
        world.submit("ann", limited(1, 5));
        assert_eq!(world.place(), first, "{backfill:?}");
    }
}

#[test]
fn without_a_timeout_a_task_passes_only_on_room_that_is_not_needed() {
    let mut world = World::new(&[8]);
    world.submit("ann", limited(5, 20));
    world.place();
    world.submit("ann", task(6));
    world.submit("ann", array(9, task(1)));
    assert_eq!(world.place(), [3, 3]);
    assert_eq!(world.end(1), [2]);
}

#[test]
fn a_running_task_without_a_timeout_is_expected_to_run_as_long_again() {
    let mut world = with_wide_task(task(3));
    world.set_shares(record::SetShares { guesses: Some(false), ..Default::default() });
    world.pass(10);
    world.submit("ann", limited(1, 15));
    assert_eq!(world.place(), NONE);
    let plan = world.plan();
    let expected = world.expected(2);
    assert_eq!((expected.at_ms - world.now_ms, expected.is_certain), (10 * SECOND, false));
    assert_eq!(
        plan.replan_at_ms,
        Some(world.now_ms + 5 * SECOND + 1),
        "nothing else would wake the planner"
    );
    world.pass(6);
    assert_eq!(world.place(), [3]);
}

#[test]
fn the_reservation_stays_until_a_higher_priority_comes() {
    let mut world = with_wide_task(limited(3, 20));
    world.pass(5);
    world.restart();
    // By fair share, it would now be the turn of this owner.
    world.submit("bob", task(2));
    world.submit("bob", task(1));
    assert_eq!((world.place(), world.reserved()), (vec![], Some(2)));
    world.submit("bob", TaskSpec { priority: 60, ..task(4) });
    assert_eq!((world.place(), world.reserved()), (vec![], Some(5)));
    assert_eq!(world.end(1), [5]);
}

#[test]
fn a_reservation_is_on_the_node_that_has_room_first_and_leaves_the_others_alone() {
    let mut world = World::new(&[4, 4]);
    world.submit("ann", limited(3, 100));
    world.submit("ann", limited(3, 20));
    world.place();
    world.submit("ann", task(4));
    world.submit("ann", array(2, task(1)));
    assert_eq!(world.place(), [4]);
    assert_eq!(world.end(2), [3]);
}

#[test]
fn a_canceled_task_and_one_that_never_fits_keep_no_room() {
    let mut world = with_wide_task(limited(3, 20));
    world.submit("ann", task(5));
    world.submit("ann", task(1));
    world.apply(Kind::Cancel(record::Cancel { run: 2, ..Default::default() }));
    assert_eq!((world.place(), world.reserved()), (vec![4], None));
}

#[test]
fn the_plan_that_starts_the_reserved_task_keeps_room_for_the_next() {
    let mut world = World::new(&[5]);
    world.submit("ann", limited(3, 20));
    world.place();
    world.submit("ann", limited(4, 20));
    world.place();
    world.submit("ann", task(5));
    world.submit("ann", limited(1, 99));
    assert_eq!((world.end(1), world.reserved()), (vec![2], Some(3)));
}

#[test]
fn no_start_is_promised_behind_an_older_reservation_that_is_not_renewed() {
    let mut world = World::new(&[3]);
    world.submit("cy", array(2, limited(1, 100)));
    world.place();
    let older = world.submit("bob", task(3));
    world.place();
    assert!(world.expected(older).is_certain);

    // The small task makes the younger one reserve. The older goes first once its quota allows it.
    world.set_quota("bob", cpus(1));
    let younger = world.submit("ann", task(3));
    world.submit("ann", task(1));
    world.place();
    assert_eq!(world.all_reserved(), [younger]);
    assert!(!world.expected(younger).is_certain);
}
