//! A periodic checkpoint changes nothing for the task, for its children, or for those who wait.

use super::*;

#[test]
fn a_lowered_quota_does_not_stop_a_task_at_its_checkpoint() {
    let mut world = World::new(&[4]);
    world.submit("ann", with_checkpoints(task(4)));
    world.place();
    world.set_quota("ann", cpus(2));
    let before = world.run(1).tasks[0].live[&0].fence;
    world.checkpoint(1);
    assert_eq!(world.place(), [1]);
    assert!(world.run(1).tasks[0].live[&0].fence > before);
}

#[test]
fn children_outlast_the_checkpoints_of_their_parent_and_go_on_using_its_cpus() {
    let mut world = World::new(&[1]);
    world.submit("ann", with_children(with_checkpoints(task(1))));
    world.place();
    world.submit_child(1, array(3, task(1)));
    assert_eq!(world.place(), [2]);
    world.checkpoint(1);
    world.restart();
    assert_eq!((world.place(), world.stopping()), (vec![1], vec![]));
    assert_eq!(world.end(2), [2], "the next attempt lends as well");
    assert_eq!((world.end(1), world.stopping()), (vec![], vec![]));
    assert_eq!(world.end(2), [2]);
}

#[test]
fn a_timeout_that_pauses_at_checkpoints_guarantees_no_start() {
    let is_certain_behind = |every_ms| {
        let checkpoint = Some(Box::new(model::Checkpoint { every_ms, ..Default::default() }));
        let mut world = World::new(&[2]);
        world.submit("ann", TaskSpec { checkpoint, ..limited(1, 60) });
        world.place();
        let wide = world.submit("ann", task(2));
        world.submit("ann", task(1));
        world.place();
        world.expected(wide).is_certain
    };
    assert_eq!([0, 10 * SECOND, 60 * SECOND].map(is_certain_behind), [true, false, true]);
}
