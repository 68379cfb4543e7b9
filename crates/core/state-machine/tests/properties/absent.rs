//! A task on each of two nodes that may skip those which are absent.

use model::{EachNode, JobSpec, TaskSpec, TaskState};
use proto::record::{self, command::Kind};
use state_machine::Event;

use crate::new_cluster;
use crate::steps::{drain, register};
use crate::world::World;

const WAIT_MS: u64 = 10_000;

fn submitted() -> World {
    let mut world = new_cluster();
    world.apply(register(0, 0, 4), (1, 1));
    world.apply(register(1, 0, 4), (1, 1));

    let each = EachNode { wait_ms: WAIT_MS, allow_absent: true, ..EachNode::default() };
    let task = TaskSpec { each_node: Some(Box::new(each)), ..TaskSpec::new(vec!["true".into()]) };
    let job = proto::encode_job(&JobSpec { tasks: vec![task], ..JobSpec::default() });
    world.apply(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }), (1, 1));
    world
}

/// Drains these nodes, and lets the wait for them expire.
fn give_up(world: &mut World, nodes: &[u8]) {
    for node in nodes {
        world.apply(drain(*node, None), (1, 1));
    }
    world.time_ms += 2 * WAIT_MS;
    world.apply(Kind::AdvanceTime(record::AdvanceTime::default()), (1, 1));
}

/// How many elements of the run that has just ended are dead and skipped, and its exit code.
fn result(world: &World) -> (u64, u64, i32) {
    let last = world.events.iter().find_map(|event| match event {
        Event::RunEnded { last, .. } => Some(last),
        _ => None,
    });
    let last = last.expect("the run has ended");
    let count = |state: TaskState| last.tasks[0].ended.get(&state).copied().unwrap_or(0);
    (count(TaskState::Dead), count(TaskState::Skipped), last.verdict().exit_code)
}

#[test]
fn a_task_fails_if_all_its_nodes_are_absent() {
    let mut world = submitted();
    give_up(&mut world, &[0, 1]);
    assert_eq!(result(&world), (2, 0, 125));
}

#[test]
fn the_last_node_is_not_skipped_after_all_others() {
    let mut world = submitted();
    give_up(&mut world, &[0]);
    give_up(&mut world, &[1]);
    assert_eq!(result(&world), (1, 1, 125));
}
