//! The ticks of a pause are one range.

use machine::LEVEL_ALERTS;
use model::TickOutcome::{self, Excluded, Paused, Ran, Restore};
use model::Trigger;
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
    world.apply_at(LEVEL_ALERTS - 1, world.proposal(2_000, ticks), (1, 1));
    assert_eq!(world.decided(), [(1, Paused), (2, Paused)]);
}
