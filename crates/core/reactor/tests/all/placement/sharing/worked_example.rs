//! Plays the worked example of `docs/planner.md`. Change the two together.

use super::*;

const MINUTE_S: u64 = 60;

fn stored_reservations(world: &World) -> Vec<u64> {
    world.state.sharing().reservations().iter().map(|reservation| reservation.task.0.0).collect()
}

fn play_until_minute_four() -> World {
    let mut world = World::new(&[8]);
    world.submit("ann", limited(5, 5 * MINUTE_S));
    assert_eq!(world.place(), [1]);

    world.submit("ann", task(7));
    for minutes in [20, 3, 1] {
        world.submit("ann", limited(2, minutes * MINUTE_S));
    }
    world.submit("ann", task(1));

    let commands: Vec<Kind> = world.plan().commands().collect();
    assert!(matches!(commands[..], [Kind::Place(_), Kind::Reserve(_)]));
    assert_eq!(world.place(), [5, 6], "run 5 ends in time, and run 6 takes the spare CPU");
    assert_eq!(stored_reservations(&world), [2]);
    assert_eq!(world.expected(2).at_ms, world.now_ms + 5 * MINUTE_S * SECOND);
    assert!(world.expected(2).is_certain);

    world.pass(MINUTE_S);
    assert_eq!(world.end(5), [4]);

    world.pass(3 * MINUTE_S);
    assert_eq!(world.end(4), NONE, "run 3 fits, but would delay run 2");
    world
}

#[test]
fn wide_task_starts_on_time_after_backfill() {
    let mut world = play_until_minute_four();

    world.pass(MINUTE_S);
    assert_eq!(world.end(1), [2]);
    assert_eq!(stored_reservations(&world), [3]);
}

#[test]
fn higher_priority_suspends_the_reservation() {
    let mut world = play_until_minute_four();

    world.submit("ann", TaskSpec { priority: 60, ..task(7) });
    assert_eq!(world.place(), NONE);
    assert_eq!(world.all_reserved(), [7]);
    assert_eq!(stored_reservations(&world), [2, 7]);

    world.pass(MINUTE_S);
    assert_eq!(world.end(1), [7]);
    assert_eq!(world.all_reserved(), [2]);
}
