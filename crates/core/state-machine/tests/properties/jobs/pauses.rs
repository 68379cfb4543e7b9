//! The ticks of a pause are one range, and a pause stays with its schedule when the job is edited.

use model::TickOutcome::{self, Excluded, Paused, Ran, Restore};
use model::definition::{AlertKind, Timing};
use model::{JobDefinition, ScheduleSpec, Trigger, level};
use proto::record::DueTick;

use super::support::*;
use crate::world::{World, rendered, restored};

fn paused() -> World {
    let mut world = World::with_job(&nightly(|_| ()));
    world.accept(set_paused(true));
    world
}

fn record(world: &mut World, first: u64, last: u64, outcome: TickOutcome) {
    let ticks = DueTick { outcome: outcome.to_string(), ..lost(first, last) };
    world.accept(world.proposal(last * 1_000, vec![ticks]));
}

/// The entries of the ledger, each as its first and its last second, its count and its outcome.
fn ranges(world: &World) -> Vec<(u64, u64, u64, TickOutcome)> {
    let range =
        |of: &model::TickRecord| (of.tick.at_ms / 1_000, of.last_ms / 1_000, of.count, of.outcome);
    world.ledger.iter().map(range).collect()
}

#[test]
fn the_ticks_of_a_pause_are_one_entry_however_it_ends() {
    for end in [set_paused(false), remove_job("ann"), apply(&job("nightly"))] {
        let mut world = paused();
        world.tick(1..=3);
        record(&mut world, 4, 4, Excluded);
        world.accept(set_paused(true));
        record(&mut world, 5, 90, Paused);
        world.accept(run_now(90, false));
        world.tick([91]);
        assert_eq!(world.decided(), [(90, Ran)]);
        assert_eq!(world.schedule().last.as_deref(), world.schedule().paused_ticks());
        assert_eq!(rendered(&restored(&world.state, 100)), rendered(&world.state));
        world.accept(end);
        assert_eq!(ranges(&world), [(1, 91, 91, Paused)]);
    }
}

#[test]
fn a_restore_divides_the_range_of_a_pause() {
    let mut world = paused();
    world.tick([1, 2]);
    record(&mut world, 3, 7, Restore);
    world.tick([8, 9]);
    world.accept(set_paused(false));
    assert_eq!(ranges(&world), [(1, 2, 2, Paused), (3, 7, 5, Restore), (8, 9, 2, Paused)]);
}

#[test]
fn older_batches_have_an_entry_for_each_paused_tick() {
    let mut world = paused();
    let ticks = [1, 2].map(|second| due(second, Trigger::Schedule)).into();
    world.apply_at(level::ALERTS - 1, world.proposal(2_000, ticks), (1, 1));
    assert_eq!(world.decided(), [(1, Paused), (2, Paused)]);
}

/// The job `nightly` with unnamed schedules that have these intervals.
fn every(seconds: &[u64]) -> JobDefinition {
    let schedule = |(seconds, position): (&u64, u32)| ScheduleSpec {
        name: position.to_string(),
        ..ScheduleSpec::new(Timing::Every(seconds * 1_000))
    };
    JobDefinition { schedules: seconds.iter().zip(1..).map(schedule).collect(), ..job("nightly") }
}

fn pauses(world: &World) -> Vec<bool> {
    world.nightly().unwrap().schedules.iter().map(|schedule| schedule.paused.is_some()).collect()
}

#[test]
fn a_pause_moves_with_its_schedule() {
    let mut world = paused();
    world.tick([1, 2]);
    world.accept(apply(&every(&[7, 1])));
    assert_eq!(pauses(&world), [true, true], "a new schedule of a paused job begins paused");
    world.accept(set_paused(false));
    assert_eq!(pauses(&world), [false, true]);
    assert_eq!(ranges(&world), [(1, 2, 2, Paused)], "these ticks were those of `1`");
    world.accept(apply(&every(&[1, 8, 7])));
    assert_eq!(pauses(&world), [true, false, false]);
    world.accept(apply(&every(&[8, 7])));
    assert_eq!(pauses(&world), [false, false]);
}

#[test]
fn the_pause_of_an_only_schedule_holds_for_all_that_replace_it() {
    let mut world = paused();
    world.accept(apply(&every(&[7, 8])));
    assert_eq!(pauses(&world), [true, true]);
}

#[test]
fn a_schedule_that_moves_takes_its_runs_along() {
    for (before, after, position) in [(&[1][..], &[7, 1][..], 1), (&[1, 7], &[8, 7, 1], 2)] {
        let mut world = World::with_job(&every(before));
        world.tick([1]);
        world.accept(apply(&every(after)));
        let of = |world: &World, count: fn(&state_machine::Schedule) -> usize| {
            let schedules = world.nightly().unwrap().schedules.iter().enumerate();
            Vec::from_iter(schedules.filter(|(_, one)| count(one) > 0).map(|(at, _)| at))
        };
        assert_eq!(of(&world, |schedule| schedule.active.len()), [position]);
        world.end(1, FAILURE);
        assert_eq!(of(&world, |schedule| schedule.failures as usize), [position]);
        assert_eq!(world.raised(), [(1, AlertKind::Failed)]);
    }
}
