//! Tests of the explanations for locks, and of the list of locks.

use super::*;

fn locking(amount: u64, task: TaskSpec) -> TaskSpec {
    TaskSpec { locks: [("db".to_owned(), amount)].into_iter().collect(), ..task }
}

/// A cluster with the lock `db`, in which runs with these amounts are placed as far as possible.
fn with_lock(size: u64, amounts: &[u64]) -> World {
    let mut world = World::new(&[8]);
    world.apply(Kind::SetLock(record::SetLock { name: "db".into(), size, ..Default::default() }));
    for amount in amounts {
        world.submit(locking(*amount, task(1000)));
    }
    world.place();
    world
}

fn lock_reason(world: &World, run: &str) -> Option<Reason> {
    let reasons = world.why(run).into_iter().flat_map(|why| why.reasons);
    reasons.into_iter().find(|reason| reason.code == Locked)
}

#[test]
fn a_held_lock_is_reported_with_its_holders() {
    let mut world = with_lock(1, &[1, 1]);
    let reason = lock_reason(&world, "2").unwrap();
    assert_eq!(reason.text, "the lock `db` is held by run 1");
    assert!(reason.change.contains("`windlass lock set db 2`"), "{reason:?}");
    assert!(matches!(reason.holders[..], [Holder { run: RunId(1), elements: 1, .. }]));
    world.report(1, exited(0));
    assert!(lock_reason(&world, "2").is_none() && !world.plan(0).is_empty());
}

#[test]
fn a_lock_with_room_names_the_run_that_is_ahead() {
    let world = with_lock(3, &[1, 1, 2, 1]);
    let text = |run| lock_reason(&world, run).unwrap().text;
    assert_eq!(text("3"), "it needs 2 of the lock `db`; 2 of 3 are held by runs 1, 2");
    assert_eq!(text("4"), "run 3 is ahead of it in the queue for the lock `db`");
    let lock = &crate::locks::locks(&world.view.state)["db"];
    assert_eq!((lock.size, lock.held, &lock.holders[..], lock.waiting), (3, 2, &[1, 2][..], 2));
}

#[test]
fn a_lock_that_is_too_small_says_which_size_would_do() {
    let reason = lock_reason(&with_lock(2, &[3]), "1").unwrap();
    assert_eq!(reason.text, "it needs 3 of the lock `db`, whose size is only 2");
    assert!(reason.change.contains("`windlass lock set db 3`"), "{reason:?}");
}

#[test]
fn the_elements_of_an_array_wait_for_those_that_are_being_placed() {
    let mut world = with_lock(2, &[]);
    world.submit(locking(1, array(1000, 5, 0)));
    let text = lock_reason(&world, "1").unwrap().text;
    assert!(text.ends_with("held by elements that are being placed"), "{text}");
}

#[test]
fn a_run_that_needs_more_than_the_size_is_ahead_of_nobody() {
    let world = with_lock(2, &[3, 1, 2, 1]);
    let reason = lock_reason(&world, "4").unwrap();
    assert_eq!(reason.text, "run 3 is ahead of it in the queue for the lock `db`");
}

#[test]
fn a_lock_with_enough_for_all_who_wait_is_no_reason() {
    let mut world = with_lock(3, &[]);
    (0..3).for_each(|_| world.submit(locking(1, task(8000))));
    world.place();
    assert!(lock_reason(&world, "3").is_none());
}

/// Ann's run 1 uses half of the CPUs. Her runs 3 and 4 and Bob's runs 5 and 6 wait for the lock that run 2 holds.
fn with_two_owners() -> World {
    let mut world = with_lock(1, &[]);
    world
        .apply(Kind::SetShares(record::SetShares { fair_share: Some(true), ..Default::default() }));
    world.submit(task(4000));
    (2..=4).for_each(|_| world.submit(locking(1, task(1000))));
    world.place();
    world.report(1, None);
    world.conditions.now_ms += 60_000;
    (5..=6).for_each(|_| world.submit_as("bob", locking(1, task(1000))));
    world
}

/// Ends the holder of the lock, and returns the run that gets it.
fn hand_over(world: &mut World, holder: u64) -> u64 {
    world.report(holder, exited(0));
    let ready = world.view.state.nodes().keys().map(|id| (*id, 0));
    let input = reactor::placement::PlacementInput::of(ready);
    let plan = reactor::placement::plan(&world.view.state, &input);
    plan.commands().for_each(|kind| world.apply(kind));
    crate::locks::locks(&world.view.state)["db"].holders[0]
}

fn texts(world: &World, run: &str, code: ReasonCode) -> Vec<String> {
    let reasons = world.why(run).into_iter().flat_map(|why| why.reasons);
    reasons.filter(|reason| reason.code == code).map(|reason| reason.text).collect()
}

#[test]
fn a_task_that_was_passed_for_a_lock_is_not_behind_the_owner_who_passed_it() {
    let mut world = with_two_owners();
    let is_behind_owner = |world: &World, run| !texts(world, run, ReasonCode::FairShare).is_empty();
    assert!(is_behind_owner(&world, "3"));
    assert_eq!(hand_over(&mut world, 2), 5);
    assert!(!is_behind_owner(&world, "3"));
    assert!(is_behind_owner(&world, "4"));
    world.submit_as("eve", task(8000));
    let text = &texts(&world, "3", ReasonCode::FairShare)[0];
    assert!(text.contains("`eve`") && !text.contains("`bob`"), "{text}");
    world.cancel(7);
    assert_eq!(hand_over(&mut world, 5), 3);
}

#[test]
fn a_task_that_was_passed_for_a_lock_is_named_as_ahead_while_it_can_start() {
    let mut world = with_two_owners();
    assert_eq!(texts(&world, "6", Locked), ["the lock `db` is held by run 2"]);
    assert_eq!(hand_over(&mut world, 2), 5);
    let held = "the lock `db` is held by run 5";
    let ahead = "run 3 is ahead of it in the queue for the lock `db`";
    assert_eq!(texts(&world, "6", Locked), [held, ahead]);
    let quota = Some(model::Quota { cpu_milli: Some(0), ..Default::default() }.into());
    let quota = record::SetQuota { owner: "ann".into(), quota, ..Default::default() };
    world.apply(Kind::SetQuota(quota.into()));
    assert_eq!(texts(&world, "6", Locked), [held]);
    assert_eq!(hand_over(&mut world, 5), 6);
}

#[test]
fn the_advice_for_a_lock_follows_from_how_much_is_missing() {
    let change = |amounts: &[u64]| {
        lock_reason(&with_lock(2, amounts), &amounts.len().to_string()).unwrap().change
    };
    assert!(change(&[1, 2]).starts_with("one of them ends, or `windlass lock set db 3`"));
    assert!(change(&[1, 1, 2]).starts_with("enough of them end, or `windlass lock set db 4`"));
}

#[test]
fn a_run_that_preempts_for_a_lock_is_named_as_ahead() {
    let mut world = with_lock(2, &[]);
    world.submit(locking(1, TaskSpec { preemptible: true, priority: 10, ..task(1000) }));
    world.place();
    world.report(1, None);
    world.conditions.now_ms += 60_000;
    world.submit(locking(2, TaskSpec { priority: 80, ..task(1000) }));
    world.submit(locking(1, task(1000)));
    assert_eq!(texts(&world, "3", Locked), ["run 2 is ahead of it in the queue for the lock `db`"]);
}
