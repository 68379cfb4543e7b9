//! Picks that no longer hold when they are committed are refused individually, each with its own
//! reason.

use model::RunId;
use proto::record::{self, Batch, Command, Header, Pick, Range, command::Kind};
use state_machine::{Event, PickRefusal};

use crate::steps::{cancel, lose, node_id, place, register, report, submit};
use crate::world::World;

fn pick(run: u64, task: u32, first: u32, last: u32) -> Pick {
    Pick { run, task, ordinals: vec![Range { first, last }], prefetched: false, borrows: false }
}

fn placing(epoch: u64, picks: Vec<Pick>) -> Kind {
    Kind::Place(record::Place { node_id: node_id(0).to_bytes(), epoch, picks })
}

/// Commits the commands as one batch. Returns the number of placed elements and the refused picks.
fn commit(world: &mut World, kinds: Vec<Kind>) -> (usize, Vec<(RunId, PickRefusal)>) {
    world.index += 1;
    let header = Header { leader_term: 1, leader_node: 1, incarnation: 1, ..Header::default() };
    let commands = kinds.into_iter().map(|kind| Command { kind: Some(kind) }).collect();
    let batch = Batch { header: Some(header), commands };
    let applied = world.state.apply(world.index, (1, 1), &batch);
    assert_eq!(world.state.check_invariants(), Vec::<String>::new());
    let (mut placed, mut refused) = (0, Vec::new());
    for event in applied.events {
        match event {
            Event::Assigned { items, .. } => placed += items.len(),
            Event::PickRefused { run, reason } => refused.push((run, reason)),
            _ => {}
        }
    }
    (placed, refused)
}

#[test]
fn stale_picks_are_refused_with_their_reason_and_the_rest_is_placed() {
    let mut world = crate::new_cluster();
    world.apply(register(0, 0, 4), (1, 1));
    world.apply(submit(9, 1, 0, 0), (1, 1)); // Run 1.
    world.apply(submit(9, 1, 0, 3), (1, 1)); // Run 2, with a parallel limit of 2.
    let picks = vec![
        pick(1, 0, 0, 0),  // Valid.
        pick(1, 0, 0, 1),  // The first element has just been placed.
        pick(1, 7, 1, 1),  // No such task.
        pick(1, 0, 2, 1),  // An inverted range.
        pick(1, 0, 1, 8),  // Too few CPUs.
        pick(2, 0, 0, 2),  // Above the parallel limit.
        pick(99, 0, 0, 0), // No such run.
        pick(2, 0, 0, 1),  // Valid.
    ];
    use PickRefusal::*;
    let refused = [(1, NotQueued), (1, Invalid), (1, Invalid), (1, NoRoom), (2, Parallel)];
    let mut refused = refused.map(|(run, reason)| (RunId(run), reason)).to_vec();
    refused.push((RunId(99), RunEnded));
    assert_eq!(commit(&mut world, vec![placing(1, picks)]), (3, refused));

    // The run is canceled while one of its elements is still placed.
    let all = cancel(&world.state, 0, 1, 0);
    commit(&mut world, vec![all]);
    let refused = vec![(RunId(1), RunCanceled)];
    assert_eq!(commit(&mut world, vec![placing(1, vec![pick(1, 0, 1, 1)])]), (0, refused));

    // If the plan was made for another epoch, all its picks are refused.
    let picks = vec![pick(2, 0, 2, 2), pick(2, 0, 3, 3)];
    let refused = vec![(RunId(2), NodeEpoch), (RunId(2), NodeEpoch)];
    assert_eq!(commit(&mut world, vec![placing(7, picks)]), (0, refused));
}

#[test]
fn an_element_returned_in_a_batch_is_not_placed_again_in_that_batch() {
    let mut world = crate::new_cluster();
    world.apply(register(0, 0, 2), (1, 1));
    world.apply(submit(1, 1, 0, 0), (1, 1));
    let kind = place(&world.state, 0, 0, 1, false, false).unwrap();
    let gone = |world: &World| report(&world.state, 0, 0, 5, false).unwrap();
    let again = || placing(1, vec![pick(1, 0, 0, 0)]);
    assert_eq!(commit(&mut world, vec![kind]), (1, vec![]));
    // The element is lost and placed again in one batch. This works once, because the next
    // placement in the same batch would have the same fence.
    let lost = gone(&world);
    assert_eq!(commit(&mut world, vec![lost, again()]), (1, vec![]));
    let attempt = proto::job::Attempt { run: 1, task: 0, index: 5, number: 3 };
    let outcome = proto::job::Outcome {
        ending: Some(proto::job::outcome::Ending::Gone(proto::job::Gone {})),
        ..Default::default()
    };
    let end = proto::job::AttemptEnd { attempt: Some(attempt), outcome: Some(outcome) };
    let ends = Kind::Report(record::Report {
        node_id: node_id(0).to_bytes(),
        epoch: 1,
        ends: vec![end],
        ..Default::default()
    });
    let lost = gone(&world);
    let refused = vec![(RunId(1), PickRefusal::JustReturned)];
    assert_eq!(commit(&mut world, vec![lost, again(), ends, again()]), (1, refused));
}

#[test]
fn a_plan_from_before_a_loss_is_refused_after_the_node_returns() {
    let mut world = crate::new_cluster();
    world.apply(register(0, 0, 4), (1, 1));
    world.apply(submit(2, 1, 0, 0), (1, 1));
    let loss = lose(&world.state, 0, false).unwrap();
    commit(&mut world, vec![loss.clone(), register(0, 0, 4), loss]);
    assert!(!world.state.node(node_id(0)).unwrap().is_lost, "the second loss is stale");
    let refused = vec![(RunId(1), PickRefusal::NodeEpoch)];
    assert_eq!(commit(&mut world, vec![placing(1, vec![pick(1, 0, 0, 0)])]), (0, refused));
}
