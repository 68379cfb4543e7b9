//! Room that is kept for a task includes its headroom, and the measured load if it counts that.

use model::{By, Policy};

use super::*;

/// A full node with three CPUs, and a task of one CPU that fits there only if nothing else runs.
fn full(running: &TaskSpec, by: By) -> (World, u64) {
    let mut world = World::new(&[3]);
    (0..3).for_each(|_| _ = world.submit("ann", running.clone()));
    world.place();
    world.pass(60);
    let mut waiting = TaskSpec { priority: 80, ..task(1) };
    waiting.placement.policy = Policy::Spread;
    waiting.placement.by = by;
    match by {
        By::Reserved => waiting.placement.headroom_percent = 50,
        By::Measured => {
            let node = world.state.nodes().keys().next().unwrap();
            world.input.nodes.get_mut(node).unwrap().limits.foreign.cpu_milli = 1_500;
        }
    }
    let waiting = world.submit("bob", waiting);
    (world, waiting)
}

#[test]
fn victims_do_not_return_to_the_margin() {
    for by in [By::Reserved, By::Measured] {
        let (mut world, urgent) = full(&TaskSpec { preemptible: true, ..task(1) }, by);
        world.place();
        let first = world.attempts(|_, _| true)[0];
        world.end_attempt(first, 143, Some(StopCause::Drain));
        assert_eq!((world.place(), world.stopping()), (vec![], vec![2, 3]), "{by:?}");
        world.stop_all();
        assert_eq!(world.place(), [1, 2, urgent], "{by:?}");
    }
}

#[test]
fn a_stream_of_tasks_does_not_fill_the_margin() {
    for by in [By::Reserved, By::Measured] {
        let (mut world, waiting) = full(&limited(1, 100), by);
        let stream = world.submit("ann", array(99, limited(1, 100)));
        assert_eq!([world.place(), world.end(1), world.end(2)], [NONE; 3], "{by:?}");
        assert_eq!(world.end(3), [waiting, stream, stream], "{by:?}");
    }
}

#[test]
fn no_start_is_guaranteed_while_others_may_take_the_headroom() {
    for (headroom_percent, is_certain) in [(0, true), (25, false)] {
        let mut world = World::new(&[7]);
        let mut spec = array(2, limited(4, 60));
        spec.placement.policy = Policy::Spread;
        spec.placement.headroom_percent = headroom_percent;
        let run = world.submit("ann", spec);
        assert_eq!(world.place(), [run]);
        world.submit("bob", TaskSpec { priority: 10, ..task(2) });
        world.place();
        assert_eq!(world.expected(run).is_certain, is_certain, "{headroom_percent}%");
    }
}
