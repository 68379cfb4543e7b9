//! Held runs, changed priorities, and what tasks require of their node.

use model::job::graph::JobGraph;
use model::{JobSpec, RunId, StopCause, TaskSpec};
use proto::record::{self, command::Kind};
use state_machine::{Action, Answer, Event, Refusal};

use crate::new_cluster;
use crate::steps::{hold, node_id, place, register, release, report, set_priority, submit};
use crate::world::{World, restored};

fn try_place(world: &mut World, node: u8, run: u64) -> u64 {
    let ordinals = vec![record::Range { first: 0, last: 0 }];
    let picks = vec![record::Pick { run, task: 0, ordinals, prefetched: false, borrows: false }];
    let place = record::Place { node_id: node_id(node).to_bytes(), epoch: 1, picks };
    match world.apply(Kind::Place(place), (1, 1))[..] {
        [Answer::Placed { count }] => count,
        ref other => panic!("{other:?}"),
    }
}

#[test]
fn held_runs_that_have_not_started_are_not_kept_decoded() {
    let mut world = new_cluster();
    world.apply(register(0, 0, 3), (1, 1));
    for starts_held in [true, false] {
        let graph = JobGraph { starts_held, ..JobGraph::default() }.into();
        let tasks = vec![TaskSpec::new(vec!["true".into()])];
        let job = proto::encode_job(&JobSpec { graph, tasks, ..JobSpec::default() });
        world.apply(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }), (1, 1));
    }

    // The checks of `World` would decode the runs.
    let mut state = restored(&world.state, 100);
    assert_eq!(state.runs().decoded_count(), 0, "a snapshot is read");
    let mut apply = |kind: Kind| {
        let last = world.batches.last().unwrap();
        let commands = vec![record::Command { kind: Some(kind) }];
        state.apply(state.applied() + 1, (1, 1), &record::Batch { commands, ..last.clone() });
        (state.runs().len(), state.runs().decoded_count(), state.queue().iter().count())
    };

    let submit_held = JobSpec::clone(&world.state.run(RunId(1)).unwrap().spec);
    let job = proto::encode_job(&submit_held);
    assert_eq!(apply(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() })), (3, 0, 1));
    assert_eq!(apply(Kind::HoldRun(record::HoldRun { run: 2, ..Default::default() })), (3, 0, 0));
    let set = record::SetPriority { run: 1, priority: 7, ..Default::default() };
    assert_eq!(apply(Kind::SetPriority(set)), (3, 0, 0));
    let release = record::ReleaseRun { run: 1, ..Default::default() };
    assert_eq!(apply(Kind::ReleaseRun(release)), (3, 1, 1));
    assert_eq!(state.run(RunId(1)).unwrap().spec.tasks[0].priority, 7);
}

#[test]
fn a_held_run_waits_until_it_is_released() {
    let mut world = new_cluster();
    world.apply(register(0, 0, 3), (1, 1));
    world.apply(submit(5, 1, 0, 0), (1, 1));
    let kind = place(&world.state, 0, 0, 2, false, false).unwrap();
    world.apply(kind, (1, 1));
    let started = report(&world.state, 0, 0, 0, false).unwrap();
    world.apply(started, (1, 1));
    let hold_run = hold(&world.state, 0);
    assert_eq!(
        world.apply(hold_run, (1, 1)),
        [Answer::Held(proto::peer::Held { waiting: 4, running: 1 })]
    );
    let withdrawn = world.events.iter().find_map(|event| match event {
        Event::Withdraw { attempts, .. } => Some(attempts.len()),
        _ => None,
    });
    assert_eq!(withdrawn, Some(1), "the one that has not started");
    assert!(world.state.queue().is_empty());
    assert_eq!(try_place(&mut world, 0, 1), 0);
    let returned = report(&world.state, 0, 1, 10, false).unwrap();
    world.apply(returned, (1, 1));
    assert!(world.state.queue().is_empty(), "the withdrawn element is held as well");
    let release_run = release(&world.state, 0);
    assert_eq!(world.apply(release_run.clone(), (1, 1)), [Answer::Released { was_held: true }]);
    assert_eq!(world.apply(release_run, (1, 1)), [Answer::Released { was_held: false }]);
    let run = world.state.run(RunId(1)).unwrap();
    assert_eq!((run.tasks[0].queued.len(), run.tasks[0].live.len()), (4, 1));
    assert_eq!(try_place(&mut world, 0, 1), 0, "its first element is running");
    assert_eq!((world.changes[&Action::Hold], world.changes[&Action::Release]), (1, 1));
}

#[test]
fn a_new_priority_moves_a_run_in_the_queue() {
    let mut world = new_cluster();
    for _ in 0..2 {
        world.apply(submit(1, 1, 0, 0), (1, 1));
    }
    let first = |world: &World| world.state.queue().iter().next().map(|(_, run, _)| run);
    assert_eq!(first(&world), Some(RunId(1)));
    let kind = set_priority(&world.state, 1, 90);
    assert_eq!(world.apply(kind, (1, 1)), [Answer::PrioritySet]);
    assert_eq!(first(&world), Some(RunId(2)));
    let kind = set_priority(&world.state, 1, 101);
    assert!(matches!(world.apply(kind, (1, 1))[..], [Answer::Refused(Refusal::Invalid(_))]));
}

#[test]
fn withdrawn_attempts_say_why() {
    let mut world = new_cluster();
    world.apply(register(0, 0, 3), (1, 1));
    world.apply(submit(2, 1, 0, 0), (1, 1));
    let reason = |world: &mut World, kind: Kind| {
        let placed = place(&world.state, 0, 0, 1, false, false).unwrap();
        world.apply(placed, (1, 1));
        world.apply(kind, (1, 1));
        let returned = report(&world.state, 0, 0, 10, false).unwrap();
        world.apply(returned, (1, 1));
        world.events.iter().find_map(|event| match event {
            Event::AttemptEnded(end) => {
                assert_eq!(end.outcome.stopped, Some(StopCause::Drain));
                Some(end.because.as_ref().unwrap().reason.clone())
            }
            _ => None,
        })
    };
    let kind = set_priority(&world.state, 0, 60);
    let expected = "node n0 returned it before it had started";
    assert_eq!(reason(&mut world, kind).as_deref(), Some(expected));
    let kind = hold(&world.state, 0);
    assert_eq!(reason(&mut world, kind).as_deref(), Some("the run is held by user:ann"));
}

#[test]
fn counted_resources_and_constraints_are_checked_again_when_a_plan_is_committed() {
    let mut world = new_cluster();
    for node in [0, 1] {
        world.apply(register(node, node, 3), (1, 1));
    }
    // These reserve the only license of a node, and want a label that only the second node has.
    for _ in 0..2 {
        world.apply(submit(1, 1, 0, 16 * 12), (1, 1));
    }
    assert_eq!(try_place(&mut world, 0, 1), 0);
    assert_eq!(try_place(&mut world, 1, 1), 1);
    assert_eq!(try_place(&mut world, 1, 2), 0);
    let ended = report(&world.state, 1, 0, 1, false).unwrap();
    world.apply(ended, (1, 1));
    assert_eq!(try_place(&mut world, 1, 2), 1);
}
