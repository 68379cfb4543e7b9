//! Checkpoints: what they count as, where the next attempt runs, and what it starts from.

use model::{Actor, Counted, RunId, StopCause, TaskState, gpus, level};
use proto::record::{AssignmentExtension, DrainGpu, ExtendLeases, SetOutlastMax, command::Kind};
use state_machine::{Answer, Event, Progress, TaskRun};

use crate::new_cluster;
use crate::steps::{
    CHECKPOINTS, cancel, drain, hold, lose, move_all, node_id, place, register, report, submit,
};
use crate::world::World;

/// The flavors that add retries and forbid a loss.
const RETRIES: u16 = 12;
const FAIL_IF_LOST: u16 = 1;

/// The ways to end that `report` knows.
const SUCCEEDS: u8 = 1;
const FAILS: u8 = 3;
const GONE: u8 = 5;
const UNSTARTED: u8 = 12;
const UNSTORED: u8 = 13;
const STORED: u8 = 14;

/// Two nodes with one CPU each, and one element that runs on the first.
fn running(flavor: u16) -> World {
    let mut world = new_cluster();
    (0..2).for_each(|node| _ = world.apply(register(node, node, 1), (1, 1)));
    world.apply(submit(1, 1, 0, CHECKPOINTS + flavor), (1, 1));
    put(&mut world, 0, false);
    ends(&mut world, 0, 0);
    world
}

fn put(world: &mut World, node: u8, prefetched: bool) {
    let kind = place(&world.state, node, 0, 1, prefetched, false).unwrap();
    assert_eq!(world.apply(kind, (1, 1)), [Answer::Placed { count: 1 }]);
}

fn ends(world: &mut World, node: u8, how: u8) {
    world.apply(report(&world.state, node, 0, how, false).unwrap(), (1, 1));
}

fn task(world: &World) -> TaskRun {
    world.state.run(RunId(1)).unwrap().tasks[0].clone()
}

/// The attempt whose checkpoint the element has, and how much of its timeout it has used.
fn progress(world: &World) -> (Option<u8>, u64) {
    let Progress { checkpoint, ran_ms, .. } = task(world).progress.get(0);
    (checkpoint.map(|stored| stored.tree[0]), ran_ms)
}

fn stops(world: &World) -> Vec<StopCause> {
    let cause = |event: &Event| match event {
        Event::Stop { cause, .. } => Some(*cause),
        _ => None,
    };
    world.events.iter().filter_map(cause).collect()
}

fn final_state(world: &World) -> Option<TaskState> {
    world.events.iter().find_map(|event| match event {
        Event::AttemptEnded(end) => end.state,
        _ => None,
    })
}

#[test]
fn after_a_periodic_checkpoint_it_keeps_its_place_and_nothing_is_counted() {
    let mut world = running(FAIL_IF_LOST);
    world.apply(submit(1, 1, 0, 0), (1, 1));
    put(&mut world, 0, true);
    for number in 1..=10 {
        let seq = task(&world).live[&0].seq;
        let which = world.state.node(node_id(0)).unwrap().assigned.range(..seq).count() as u8;
        world.apply(report(&world.state, 0, which, STORED, false).unwrap(), (1, 1));
        let live = task(&world).live[&0].clone();
        assert_eq!(
            (live.node, live.number, live.failures, live.losses),
            (node_id(0), number + 1, 0, 0)
        );
        assert_eq!(progress(&world), (Some(number as u8), 5 * u64::from(number)));
        assert_eq!(world.state.node(node_id(0)).unwrap().prefetched, 1, "the other still waits");
    }
    assert_eq!(Vec::from_iter(world.state.trees()), [[10; 32]], "only the last is kept");
}

#[test]
fn it_resumes_on_another_gpu_if_its_own_is_drained_and_never_without_one() {
    let Kind::SubmitJob(mut submission) = submit(1, 1, 0, CHECKPOINTS) else { unreachable!() };
    let mut job = proto::decode_job(&submission.job).unwrap();
    job.tasks[0].counted = Counted::of_gpus(gpus::WHOLE);
    submission.job = proto::encode_job(&job);
    let mut world = new_cluster();
    world.apply(register(0, 0, 1), (1, 1));
    world.apply(Kind::SubmitJob(submission), (1, 1));
    put(&mut world, 0, false);
    ends(&mut world, 0, 0);

    for (gpu, expected) in [(0, vec![1]), (1, vec![])] {
        let drain = DrainGpu { node_id: node_id(0).to_bytes(), gpu, ..Default::default() };
        world.apply(Kind::DrainGpu(drain), (1, 1));
        ends(&mut world, 0, STORED);
        let assigned = &world.state.node(node_id(0)).unwrap().assigned;
        assert_eq!(Vec::from_iter(assigned.values().flat_map(|at| at.gpus.iter())), expected);
    }
    assert_eq!(task(&world).queued.len(), 1);
}

#[test]
fn the_last_checkpoint_outlasts_a_loss_a_failure_and_one_that_cannot_be_stored() {
    let mut world = running(RETRIES);
    ends(&mut world, 0, STORED);
    ends(&mut world, 0, UNSTORED);
    assert_eq!((task(&world).retry_state[&0].losses, progress(&world)), (1, (Some(1), 5)));
    put(&mut world, 0, false);
    world.apply(lose(&world.state, 0, false).unwrap(), (1, 1));
    assert_eq!(progress(&world), (Some(1), 5));
    put(&mut world, 1, false);
    ends(&mut world, 1, FAILS);
    assert_eq!(progress(&world), (Some(1), 0), "a retry has its whole timeout");
    world.apply(cancel(&world.state, 0, 0, 0), (1, 1));
    assert!(world.state.trees().is_empty());
}

#[test]
fn periodic_checkpoints_are_off_after_two_unstored_ones_on_any_nodes() {
    for (level, is_off) in [(12, false), (level::HIGHEST, true)] {
        let mut world = running(0);
        for node in [0, 1] {
            assert!(!task(&world).progress.get(0).skips_periodic);
            world.apply_at(level, report(&world.state, node, 0, UNSTORED, false).unwrap(), (1, 1));
            put(&mut world, 1 - node, false);
        }
        assert_eq!(task(&world).progress.get(0).skips_periodic, is_off);

        ends(&mut world, 0, STORED);
        assert!(!task(&world).progress.get(0).skips_periodic);
    }
}

#[test]
fn an_element_does_not_risk_its_last_attempt_for_a_periodic_checkpoint() {
    let mut world = running(0);
    for _ in 1..world.state.run(RunId(1)).unwrap().spec.tasks[0].losses_max {
        ends(&mut world, 0, GONE);
        put(&mut world, 0, false);
    }
    ends(&mut world, 0, UNSTORED);
    assert!(task(&world).progress.get(0).skips_periodic);
}

#[test]
fn a_move_goes_to_its_node_or_to_the_queue() {
    let mut world = running(0);
    let moves = |world: &mut World, to| world.apply(move_all(&world.state, 0, to), (1, 1));
    assert_eq!(moves(&mut world, Some(0)), [Answer::Reached { count: 0 }]);
    assert_eq!(moves(&mut world, Some(1)), [Answer::Reached { count: 1 }]);
    assert_eq!(stops(&world), [StopCause::Checkpoint]);
    ends(&mut world, 0, STORED);
    assert_eq!(task(&world).live[&0].node, node_id(1));
    moves(&mut world, Some(0));
    ends(&mut world, 1, UNSTARTED);
    assert_eq!((task(&world).live[&0].node, progress(&world)), (node_id(0), (Some(1), 5)));
    moves(&mut world, Some(1));
    world.apply(submit(1, 1, 0, 0), (1, 1));
    put(&mut world, 1, false);
    ends(&mut world, 0, STORED);
    assert_eq!(
        (task(&world).queued.len(), task(&world).retry_state[&0].losses),
        (1, 0),
        "the node has filled"
    );
    put(&mut world, 0, false);
    moves(&mut world, None);
    ends(&mut world, 0, STORED);
    assert_eq!(task(&world).queued.len(), 1);
}

#[test]
fn an_attempt_that_is_asked_to_move_may_end_in_any_other_way() {
    for (how, state) in [(SUCCEEDS, TaskState::Succeeded), (FAILS, TaskState::Failed)] {
        let mut world = running(0);
        world.apply(move_all(&world.state, 0, Some(1)), (1, 1));
        ends(&mut world, 0, how);
        assert_eq!(final_state(&world), Some(state));
    }
    let mut world = running(0);
    world.apply(move_all(&world.state, 0, Some(1)), (1, 1));
    world.apply(cancel(&world.state, 0, 0, 0), (1, 1));
    assert_eq!(stops(&world), [StopCause::Cancel]);
    ends(&mut world, 0, STORED);
    assert_eq!(final_state(&world), Some(TaskState::Canceled));
}

#[test]
fn a_drain_asks_at_once_and_still_has_its_deadline() {
    let mut world = running(FAIL_IF_LOST);
    world.apply(drain(0, None), (1, 1));
    assert_eq!(stops(&world), [StopCause::Checkpoint]);
    world.apply(drain(0, Some(0)), (1, 1));
    assert_eq!(stops(&world), [StopCause::Drain]);
    ends(&mut world, 0, STORED);
    assert_eq!((task(&world).retry_state[&0].losses, progress(&world)), (0, (Some(1), 5)));
}

#[test]
fn a_hold_does_not_stop_a_task_at_its_checkpoint() {
    for (level, (queued, live)) in [(11, (1, 0)), (level::HIGHEST, (0, 1))] {
        let mut world = running(0);
        world.apply(hold(&world.state, 0), (1, 1));
        world.apply_at(level, report(&world.state, 0, 0, STORED, false).unwrap(), (1, 1));
        assert_eq!((task(&world).queued.len(), task(&world).live.len()), (queued, live));
        assert_eq!(progress(&world), (Some(1), 5));
    }
}

#[test]
fn a_checkpoint_at_the_end_of_an_extension_is_not_called_periodic() {
    for (ran_us, actor) in [(500_000, Actor::Lease), (1_000_000, Actor::Checkpoint)] {
        let mut world = running(0);
        let max = SetOutlastMax { max_ms: 100, ..Default::default() };
        world.apply(Kind::SetOutlastMax(max), (1, 1));
        let extend = ExtendLeases {
            node_id: node_id(0).to_bytes(),
            epoch: 1,
            changes: vec![AssignmentExtension { seq: 1, outlast_ms: 100, ..Default::default() }],
            ..Default::default()
        };
        assert_eq!(world.apply(Kind::ExtendLeases(extend), (1, 1)), [Answer::Done]);

        let Some(Kind::Report(mut report)) = report(&world.state, 0, 0, STORED, false) else {
            unreachable!()
        };
        let outcome = report.ends[0].outcome.as_mut().unwrap();
        outcome.ended_us = outcome.started_us + ran_us;
        world.apply(Kind::Report(report), (1, 1));

        let because = world.events.iter().find_map(|event| match event {
            Event::AttemptEnded(end) => end.because.clone(),
            _ => None,
        });
        assert_eq!(because.unwrap().actor, actor);
    }
}
