//! What becomes of a tick while the run of an earlier one has not ended.

use model::TickOutcome::{Max, Overlap as Skipped, Ran, Replaced};
use model::definition::Overlap;
use model::{OnLost, Retries, RunId, Trigger};
use state_machine::{Answer, Event};

use super::support::*;
use crate::steps::{lose, register};
use crate::world::World;

#[test]
fn allow_starts_every_tick() {
    let mut world = World::with_job(&overlapping(Overlap::Allow));
    world.tick(1..=3);
    assert_eq!(world.decided(), [(1, Ran), (2, Ran), (3, Ran)]);
    assert_eq!(world.live_runs(), [1, 2, 3]);
}

#[test]
fn skip_counts_a_run_until_nothing_of_it_can_run() {
    let mut definition = overlapping(Overlap::Skip);
    definition.job.tasks[0].retries =
        Retries { attempts: 1, base_ms: 100, ..Retries::default() }.into();
    definition.job.tasks[0].on_lost = OnLost::Wait;
    type Prepare = fn(&mut World);
    let cases: [(&str, Prepare); 5] = [
        ("queued", |_| ()),
        ("placed", |world| _ = world.place(1, 1)),
        ("waiting for a retry", |world| world.end(1, FAILURE)),
        ("being stopped", |world| _ = (world.place(1, 1), world.accept(cancel(1)))),
        ("on a silent node", |world| {
            world.place(1, 1);
            world.accept(lose(&world.state, 0, false).unwrap());
        }),
    ];
    for (name, prepare) in cases {
        let mut world = World::with_job(&definition);
        world.tick([1]);
        prepare(&mut world);
        world.tick([2]);
        assert_eq!(world.ledger[1].run, Some(RunId(1)), "{name}");
        world.finish();
        world.tick([3]);
        assert_eq!(world.decided(), [(1, Ran), (2, Skipped), (3, Ran)], "{name}");
    }
}

#[test]
fn a_job_that_is_removed_and_applied_again_does_not_overlap_its_runs() {
    let definition = overlapping(Overlap::Skip);
    let mut world = World::with_job(&definition);
    world.tick([1]);
    world.accept(remove_job("ann"));
    world.accept(apply(&definition));
    world.tick([2]);
    world.finish();
    world.tick([3]);
    assert_eq!(world.decided(), [(1, Ran), (2, Skipped), (3, Ran)]);
}

#[test]
fn a_tick_that_overtakes_the_removal_and_return_of_its_job_runs_once() {
    let definition = overlapping(Overlap::Allow);
    let mut world = World::with_job(&definition);
    world.tick([1]);
    world.accept(remove_job("ann"));
    world.accept(apply(&definition));
    world.tick([1, 2]);
    world.finish();
    assert_eq!(world.decided(), [(1, Ran), (2, Ran)]);
}

#[test]
fn queue_one_keeps_the_first_tick_that_has_to_wait() {
    let mut world = World::with_job(&overlapping(Overlap::QueueOne));
    world.tick(1..=3);
    assert_eq!(world.decided(), [(1, Ran), (3, Skipped)]);
    world.place(1, 1);
    world.accept(cancel(1));
    assert_eq!(world.decided(), [], "the run is still being stopped");
    world.end(1, FAILURE);
    assert_eq!(world.decided(), [(2, Ran)]);
}

#[test]
fn queue_all_runs_its_ticks_in_order_up_to_its_limit() {
    let mut world = World::with_job(&overlapping(Overlap::QueueAll(2)));
    world.tick(1..=4);
    assert_eq!(world.decided(), [(1, Ran), (4, Max)]);
    for run in [1, 2] {
        world.end(run, SUCCESS);
        assert_eq!(world.decided(), [(run + 1, Ran)]);
    }
}

#[test]
fn replace_stops_the_run_and_starts_the_latest_tick_after_its_end() {
    for overlap in [Overlap::Replace, Overlap::Terminate] {
        let mut world = World::with_job(&overlapping(overlap));
        world.tick([1]);
        world.place(1, 1);
        world.tick([2]);
        assert!(world.events.iter().any(|event| matches!(event, Event::Stop { .. })));
        world.tick([3]);
        assert_eq!(world.decided(), [(1, Ran), (2, Replaced)]);
        world.end(1, FAILURE);
        assert_eq!(world.decided(), [(3, Ran)]);
        assert_eq!(world.schedule().failures, 0, "a run that is replaced has not failed");
        world.tick([4]);
        assert_eq!(world.live_runs(), [3], "a queued run is replaced at once");
    }
}

#[test]
fn replace_waits_for_finally_and_terminate_drops_it() {
    for (overlap, live) in [(Overlap::Replace, 1), (Overlap::Terminate, 2)] {
        let mut definition = overlapping(overlap);
        let mut clean = definition.job.tasks[0].clone();
        clean.name = "clean".into();
        clean.graph.is_finally = true;
        definition.job.tasks.push(clean);
        let mut world = World::with_job(&definition);
        for second in [1, 2] {
            // The checks of the world only know jobs with one task.
            let tick = world.proposal(second * 1_000, vec![due(second, model::Trigger::Schedule)]);
            crate::graphs::execute(&mut world.state, tick);
        }
        assert_eq!(world.live_runs(), [live], "{overlap:?}");
    }
}

#[test]
fn replace_waits_for_a_silent_node_until_its_attempt_is_given_up() {
    for on_lost in [OnLost::Requeue, OnLost::Wait] {
        let mut definition = overlapping(Overlap::Replace);
        definition.job.tasks[0].on_lost = on_lost;
        let mut world = World::with_job(&definition);
        world.tick([1]);
        world.place(1, 1);
        world.tick([2]);
        assert_eq!(world.live_runs(), [1]);
        world.accept(lose(&world.state, 0, false).unwrap());
        assert_eq!(world.live_runs(), [if on_lost == OnLost::Wait { 1 } else { 2 }]);
        world.accept(register(0, 1, 100));
        assert_eq!(world.live_runs(), [2]);
    }
}

#[test]
fn ticks_of_an_outage_or_an_election_all_run_in_turn() {
    let policies = [Overlap::Skip, Overlap::QueueOne, Overlap::Allow, Overlap::Replace];
    let caught_up = policies.map(|overlap| (Trigger::CatchUp, overlap));
    let elected = [Overlap::Skip, Overlap::QueueOne].map(|overlap| (Trigger::Failover, overlap));
    for (trigger, overlap) in caught_up.into_iter().chain(elected) {
        let mut world = World::with_job(&overlapping(overlap));
        world.record(trigger, 1..=3);
        for run in 1..=3 {
            assert_eq!(world.decided(), [(run, Ran)], "{trigger} with {overlap}");
            world.end(run, FAILURE);
        }
    }
}

#[test]
fn with_allow_a_tick_on_time_passes_those_that_are_caught_up() {
    let mut world = World::with_job(&overlapping(Overlap::Allow));
    world.record(Trigger::CatchUp, [1, 2]);
    world.tick([3]);
    world.end(1, SUCCESS);
    assert_eq!(world.decided(), [(1, Ran), (3, Ran), (2, Ran)]);
}

#[test]
fn a_requested_run_obeys_the_policy_unless_it_is_forced() {
    let mut world = World::with_job(&overlapping(Overlap::QueueOne));
    let mut request = |second, force| match world.accept(run_now(second, force)) {
        Answer::TickDecided(record) => Some((record.outcome, record.run.unwrap().0)),
        Answer::TickWaits => None,
        other => panic!("{other:?}"),
    };
    assert_eq!(request(1, false), Some((Ran, 1)));
    assert_eq!(request(2, false), None);
    assert_eq!(request(3, false), Some((Skipped, 1)));
    assert_eq!(request(4, true), Some((Ran, 2)));
    world.end(1, SUCCESS);
    assert_eq!(world.live_runs(), [2], "the forced run is in the way like any other");
    assert_eq!((world.raised(), world.schedule().until_ms), (vec![], 0));
}
