//! Recording ticks, pauses, backfills, the author's token, and restores.

use model::TickOutcome::{Paused, Ran, Refused, Restore};
use model::Trigger;
use model::definition::{AlertKind, Overlap};
use proto::record::DueTick;
use state_machine::{Answer, AppliedJob, Refusal, Schedule};

use super::support::*;
use crate::steps::{Step, create_token, recover, revoke_token};
use crate::world::World;

#[test]
fn the_same_ticks_recorded_twice_count_once() {
    let mut world = World::with_job(&overlapping(Overlap::Allow));
    let ticks = |last| (1..=last).map(|second| due(second, Trigger::Schedule)).collect();
    let [first, longer] = [2, 3].map(|last| world.proposal(3_000, ticks(last)));
    for proposal in [first.clone(), first, longer] {
        world.accept(proposal);
    }
    assert_eq!(world.decided(), [(1, Ran), (2, Ran)]);
    assert_eq!(world.state.jobs().next_due_ms(), Some(3_000));
}

#[test]
fn ticks_of_an_earlier_version_or_with_unknown_words_are_ignored() {
    let mut world = World::with_job(&overlapping(Overlap::Allow));
    let good = due(1, Trigger::Schedule);
    let stale = world.proposal(1_000, vec![good.clone()]);
    world.accept(apply(&overlapping(Overlap::Skip)));
    world.accept(stale);
    for bad in [
        DueTick { trigger: "whim".into(), ..good.clone() },
        DueTick { outcome: Ran.to_string(), ..good.clone() },
        DueTick { outcome: Paused.to_string(), more: u64::MAX, ..good.clone() },
    ] {
        world.accept(world.proposal(1_000, vec![good.clone(), bad]));
    }
    assert_eq!((world.decided(), world.schedule().until_ms), (vec![], 0));
}

#[test]
fn the_ticks_of_a_pause_are_missed_without_an_alert() {
    let mut world = World::with_job(&overlapping(Overlap::QueueOne));
    world.tick([1, 2]);
    world.accept(set_paused(true));
    world.end(1, SUCCESS);
    world.tick([3]);
    assert_eq!(world.state.jobs().totals().paused, 1);
    world.accept(set_paused(false));
    world.tick([4]);
    assert_eq!(world.decided(), [(1, Ran), (2, Paused), (3, Paused), (4, Ran)]);
    assert_eq!(world.raised(), []);
}

#[test]
fn a_schedule_pauses_after_failures_in_a_row() {
    let mut world = World::with_job(&nightly(|schedule| schedule.pause_after_failures = 2));
    for (run, how) in (1..).zip([FAILURE, SUCCESS, FAILURE]) {
        world.tick([run]);
        world.end(run, how);
    }
    // A cancellation neither counts nor breaks the row.
    world.tick([4]);
    world.accept(cancel(4));
    assert_eq!(world.schedule().paused, None);
    world.record(Trigger::CatchUp, [5, 6]);
    world.alerts.clear();
    world.end(5, FAILURE);
    assert_eq!(world.decided().last(), Some(&(6, Paused)));
    assert_eq!(world.raised(), [(5, AlertKind::Failed), (6, AlertKind::Missed)]);
    world.accept(set_paused(false));
    world.tick([7]);
    world.end(6, FAILURE);
    assert_eq!(world.schedule().paused, None, "the count begins again");
}

#[test]
fn a_backfill_takes_turns_with_the_due_ticks_and_runs_during_a_pause() {
    let mut world = World::with_job(&nightly(|schedule| {
        schedule.overlap = Overlap::Replace;
        schedule.pause_after_failures = 1;
    }));
    world.accept(backfill(1..=3));
    world.tick([10]);
    assert_eq!((world.decided(), world.live_runs()), (vec![(1, Ran)], vec![1]));
    world.end(1, FAILURE);
    assert_eq!((world.raised(), &world.schedule().paused), (vec![], &None));
    assert_eq!((world.decided(), world.live_runs()), (vec![(10, Ran)], vec![2]));
    world.accept(set_paused(true));
    world.end(2, SUCCESS);
    world.end(3, SUCCESS);
    assert_eq!(world.decided(), [(2, Ran), (3, Ran)]);
    assert_eq!(world.schedule().last.as_ref().unwrap().last_ms, 10_000);
}

#[test]
fn a_canceled_backfill_refuses_the_ticks_that_have_not_started() {
    let mut world = World::with_job(&nightly(|_| ()));
    world.accept(backfill(1..=3));
    let too_many = backfill(1..Schedule::WAITING_MAX as u64);
    assert!(matches!(world.refuse(too_many), Refusal::Full { .. }));
    assert_eq!(world.accept(backfill([])), Answer::Backfilled { dropped: 2, downstream: vec![] });
    world.end(1, SUCCESS);
    assert_eq!(world.decided(), [(1, Ran), (2, Refused), (3, Refused)]);
    assert_eq!((world.live_runs(), world.raised()), (vec![], vec![]));
}

/// The job is applied with the token `t0`, which lasts a second. `t2` lasts for ever.
fn with_tokens() -> World {
    let mut world = World::with_node();
    world.accept(create_token(0, 1_000));
    world.accept(create_token(2, 0));
    world.accept(apply_with("t0", &nightly(|_| ())));
    world
}

#[test]
fn without_the_token_of_its_author_a_job_is_paused_until_it_is_applied_again() {
    for loss in [Step::RevokeToken { which: 0 }, Step::Wait { ms: 1_000 }] {
        let mut world = with_tokens();
        world.accept(backfill([1, 2]));
        world.step(loss);
        world.end(1, SUCCESS);
        world.tick([3]);
        assert_eq!(world.decided(), [(1, Ran), (2, Refused)]);
        assert_eq!(world.raised(), [(2, AlertKind::Failed), (3, AlertKind::Missed)]);
        for request in [set_paused(false), run_now(4, true), backfill([1])] {
            assert!(matches!(world.refuse(request), Refusal::AuthorRevoked { .. }));
        }
        let again = world.accept(apply_with("t2", &nightly(|_| ())));
        assert_eq!(again, Answer::JobsApplied(vec![AppliedJob { version: 2, changed: true }]));
        world.tick([4]);
        assert_eq!(world.decided(), [(3, Paused), (4, Ran)]);
    }
}

#[test]
fn a_job_is_paused_if_its_token_is_revoked_while_it_is_being_applied() {
    let mut world = with_tokens();
    world.accept(revoke_token(0));
    world.accept(apply_with("t0", &overlapping(Overlap::Allow)));
    world.tick([1]);
    assert_eq!(world.schedule().paused_ticks().unwrap().count, 1);
}

#[test]
fn applying_again_does_not_end_a_pause_that_a_person_wanted() {
    let mut world = with_tokens();
    world.accept(set_paused(true));
    world.accept(revoke_token(0));
    world.accept(apply_with("t2", &nightly(|_| ())));
    assert_eq!(world.schedule().paused.as_ref().unwrap().because.actor.to_string(), "user:ann");
}

#[test]
fn the_token_of_an_earlier_version_does_not_matter() {
    let mut world = with_tokens();
    world.accept(apply_with("t2", &overlapping(Overlap::Allow)));
    world.accept(revoke_token(0));
    world.tick([1]);
    assert_eq!(world.decided(), [(1, Ran)]);
}

#[test]
fn ticks_before_a_restore_are_unknown_and_do_not_run() {
    let mut world = World::with_job(&nightly(|_| ()));
    world.time_ms = 9_499;
    world.accept(recover(&world.state, 0, 1));
    assert_eq!(world.schedule().unknown_until_ms, 9_500);
    let outcome = Restore.to_string();
    let range = DueTick { outcome, more: 8, last_ms: 9_000, ..due(1, Trigger::CatchUp) };
    world.accept(world.proposal(9_500, vec![range]));
    assert_eq!((world.ledger[0].count, world.ledger[0].last_ms), (9, 9_000));
    assert_eq!((world.decided(), world.live_runs()), (vec![(1, Restore)], vec![]));
    assert!(world.alerts[0].summary.contains("may not have run"), "{:?}", world.alerts);
}

#[test]
fn a_backfill_whose_ticks_are_refused_raises_one_alert() {
    let mut world = with_tokens();
    world.accept(backfill(1..=4));
    world.accept(revoke_token(0));
    world.end(1, SUCCESS);
    assert_eq!(world.raised(), [(2, AlertKind::Failed)]);
}

#[test]
fn a_backfill_that_a_restore_drops_is_told_of_and_its_repeats_are_stale() {
    let mut world = World::with_job(&nightly(|_| ()));
    for second in 1..=3 {
        world.tick([second]);
        world.end(second, SUCCESS);
    }
    world.accept(backfill(1..=3));
    world.accept(recover(&world.state, 0, 1));
    let range = "--from 1970-01-01T00:00:02Z --to 1970-01-01T00:00:03Z";
    assert!(world.alerts[0].summary.contains(range), "{:?}", world.alerts);
    let result = world.schedule().tick_states().results.result(3_000);
    assert_eq!(result, Some(model::TickResult::Stale));
}
