//! Who hears of a child that has failed below a run that has succeeded.

use model::definition::AlertKind;
use model::{JobDefinition, Parent, RunId, Source, Trigger};
use proptest::prelude::*;
use proto::record::{self, command::Kind};
use state_machine::State;

use super::default_receivers::set_default;
use super::support::*;
use crate::graphs::execute;
use crate::steps::{node_id, place, report};
use crate::world::{World, restored};

fn with_children(mut definition: JobDefinition) -> JobDefinition {
    definition.job.tasks[0].graph.children = true;
    definition
}

/// Applies a command that creates a run, and places that.
fn start(state: &mut State, kind: Kind) {
    execute(state, kind);
    let placing = place(state, 0, 0, 1, false, false).unwrap();
    execute(state, placing);
}

fn submit(definition: &JobDefinition) -> Kind {
    let job = proto::encode_job(&definition.job);
    Kind::SubmitJob(record::SubmitJob { job, ..Default::default() })
}

fn start_child(state: &mut State, parent: u64, is_awaited: bool) {
    let run = state.run(RunId(parent)).unwrap();
    let attempt = run.attempt(RunId(parent), 0, 0, 1);
    let mut child = with_children(job(""));
    child.job.graph.parent = Some(Parent { attempt, fence: run.tasks[0].live[&0].fence });
    let job = proto::encode_job(&child.job);
    start(state, Kind::SubmitJob(record::SubmitJob { job, is_awaited, ..Default::default() }));
}

fn end(state: &mut State, run: u64, how: u8) {
    let assigned = &state.node(node_id(0)).unwrap().assigned;
    let which = assigned.values().position(|at| at.run.0 == run).unwrap();
    let ended = report(state, 0, which as u8, how, false).unwrap();
    execute(state, ended);
}

/// Starts run 1 with a child, a grandchild and so on, which end as given before it succeeds. Returns the kinds and
/// summaries of all messages.
fn after_descendants(definition: &JobDefinition, is_tick: bool, ends: &[u8]) -> Vec<String> {
    let mut world = World::with_job(definition);
    world.accept(set_default("ops", true));
    let mut by_hand = definition.clone();
    by_hand.job.source = Some(Box::new(Source { version: 1, ..Source::default() }));
    let first = if is_tick {
        world.proposal(1_000, vec![due(1, Trigger::Schedule)])
    } else {
        submit(&by_hand)
    };

    let mut state = world.state;
    start(&mut state, first);
    for parent in 1..=ends.len() {
        start_child(&mut state, parent as u64, false);
    }
    for (at, how) in ends.iter().enumerate().rev() {
        end(&mut state, at as u64 + 2, *how);
        state = restored(&state, 100);
    }
    end(&mut state, 1, SUCCESS);
    state.webhooks().after(0).map(|one| format!("{}: {}", one.kind, one.summary)).collect()
}

#[test]
fn a_failure_below_a_successful_run_is_told_once_unless_it_is_allowed() {
    let silent = with_children(nightly(|_| {}));
    let mut telling = silent.clone();
    telling.job.alerts = vec![webhook(AlertKind::Failed)];
    let mut allowing = silent.clone();
    allowing.job.tasks[0].graph.allow_failure = true;

    for is_tick in [true, false] {
        for definition in [&silent, &telling] {
            assert_eq!(
                after_descendants(definition, is_tick, &[SUCCESS, FAILURE]),
                ["failed: run 1 succeeded, but run 3 below it failed"]
            );
        }
        assert_eq!(after_descendants(&allowing, is_tick, &[SUCCESS, FAILURE]), [""; 0]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 50, ..ProptestConfig::default() })]

    #[test]
    fn the_nearest_failure_below_a_run_is_told_at_any_depth(
        is_tick in any::<bool>(),
        ends in prop::collection::vec(prop::sample::select(vec![SUCCESS, SUCCESS, FAILURE]), 1..4),
    ) {
        let nearest = ends.iter().position(|how| *how == FAILURE);
        let expected =
            nearest.map(|at| format!("failed: run 1 succeeded, but run {} below it failed", at + 2));
        let told = after_descendants(&with_children(nightly(|_| {})), is_tick, &ends);
        prop_assert_eq!(told, Vec::from_iter(expected));
    }
}

#[test]
fn a_failure_that_the_parent_has_waited_for_is_not_told() {
    let messages = |ends: [(u64, u8); 2]| {
        let mut world = World::with_job(&with_children(nightly(|_| {})));
        world.accept(set_default("ops", true));
        let tick = world.proposal(1_000, vec![due(1, Trigger::Schedule)]);
        let mut state = world.state;
        start(&mut state, tick);
        start_child(&mut state, 1, true);
        for (run, how) in ends {
            state = restored(&state, 100);
            end(&mut state, run, how);
        }
        state.webhooks().after(0).count()
    };
    assert_eq!(messages([(2, FAILURE), (1, SUCCESS)]), 0);
    assert_eq!(messages([(1, SUCCESS), (2, FAILURE)]), 1);
}
