//! The state machine enforces headroom, and ends elements that do not want to wait for room.

use model::{RunId, TaskState};
use proto::record::{self, Range, command::Kind};
use state_machine::Answer;

use crate::new_cluster;
use crate::steps::{place, register, report, submit};

/// Flavors of jobs that keep a fifth of a node free and do not wait; the second one has retries.
const DOES_NOT_WAIT: u16 = 96;
const TRIED_AGAIN: u16 = 96 + 12;

fn reject_unplaceable(run: u64, task: u32, first: u32, last: u32) -> Kind {
    Kind::RejectUnplaceable(record::RejectUnplaceable {
        run,
        task,
        ordinals: vec![Range { first, last }],
    })
}

#[test]
fn a_node_keeps_its_headroom_and_prefetches_nothing() {
    let mut world = new_cluster();
    world.apply(register(0, 0, 5), (1, 1));
    world.apply(submit(9, 1, 0, DOES_NOT_WAIT), (1, 1));
    for (count, prefetched, placed) in [(5, false, 0), (4, false, 4), (1, false, 0), (1, true, 0)] {
        let kind = place(&world.state, 0, 0, count, prefetched, false).unwrap();
        assert_eq!(world.apply(kind, (1, 1)), [Answer::Placed { count: placed }]);
    }
}

#[test]
fn only_elements_that_were_never_placed_and_must_not_wait_are_rejected() {
    let mut world = new_cluster();
    world.apply(register(0, 0, 5), (1, 1));
    world.apply(submit(6, 1, 0, TRIED_AGAIN), (1, 1)); // Run 1.
    world.apply(submit(6, 1, 0, 0), (1, 1)); // Run 2, which may wait.
    let kind = place(&world.state, 0, 1, 2, false, false).unwrap();
    assert_eq!(world.apply(kind, (1, 1)), [Answer::Placed { count: 2 }]);
    // The first element fails and waits for its retry; the second is still running.
    let failed = report(&world.state, 0, 0, 3, false).unwrap();
    world.apply(failed, (1, 1));
    assert_eq!(
        world.apply(reject_unplaceable(1, 0, 0, 3), (1, 1)),
        [Answer::TurnedAway { count: 2 }]
    );
    let run = world.state.run(RunId(1)).unwrap();
    let task = &run.tasks[0];
    assert_eq!(task.ended, [(TaskState::Dead, 2)].into());
    assert_eq!((task.delayed.len(), task.live.len(), task.queued.len()), (1, 1, 2));
    let failure = task.first_failure.as_ref().unwrap();
    assert_eq!(
        (failure.exit_code, failure.summary.as_str()),
        (125, "dead: no node had room for it")
    );
    for wrong in [
        reject_unplaceable(2, 0, 0, 5),
        reject_unplaceable(1, 1, 0, 5),
        reject_unplaceable(9, 0, 0, 5),
    ] {
        assert!(matches!(world.apply(wrong, (1, 1))[..], [Answer::Refused(_)]));
    }
    assert_eq!(
        world.apply(reject_unplaceable(1, 0, 5, 4), (1, 1)),
        [Answer::TurnedAway { count: 0 }]
    );
}
