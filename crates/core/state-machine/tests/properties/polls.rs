//! How a task with `poll` ends if its last look exits before the stop for the total timeout reaches it.

use model::{JobSpec, TaskSpec, TaskState};
use proto::record::{SubmitJob, command::Kind};
use state_machine::Event;

use crate::new_cluster;
use crate::steps::{Step, place, register, report};

/// The reports that `report` knows.
const STARTS: u8 = 0;
const SUCCEEDS: u8 = 1;
const FAILS: u8 = 3;

fn end_after_total_timeout(poll_ms: u64, how: u8) -> Option<TaskState> {
    let mut world = new_cluster();
    world.apply(register(0, 0, 1), (1, 1));
    let task = TaskSpec { poll_ms, total_timeout_ms: 1_000, ..TaskSpec::new(vec!["look".into()]) };
    let job = proto::encode_job(&JobSpec { tasks: vec![task], ..JobSpec::default() });
    world.apply(Kind::SubmitJob(SubmitJob { job, ..Default::default() }), (1, 1));
    world.apply(place(&world.state, 0, 0, 1, false, false).unwrap(), (1, 1));
    world.apply(report(&world.state, 0, 0, STARTS, false).unwrap(), (1, 1));
    world.step(Step::Wait { ms: 2_000 });
    world.apply(report(&world.state, 0, 0, how, false).unwrap(), (1, 1));
    world.events.iter().find_map(|event| match event {
        Event::AttemptEnded(end) => end.state,
        _ => None,
    })
}

#[test]
fn an_unsuccessful_look_at_the_total_timeout_is_no_failure() {
    assert_eq!(end_after_total_timeout(100, FAILS), Some(TaskState::TimedOut));
}

#[test]
fn a_successful_look_and_a_task_without_poll_keep_their_own_end() {
    assert_eq!(end_after_total_timeout(100, SUCCEEDS), Some(TaskState::Succeeded));
    assert_eq!(end_after_total_timeout(0, FAILS), Some(TaskState::Failed));
}
