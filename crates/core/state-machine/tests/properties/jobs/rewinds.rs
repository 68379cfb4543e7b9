//! Schedules go on after the clock has gone back, and run no tick twice.

use model::definition::Overlap;
use model::{TickOutcome, Trigger, level};
use proto::record::{self, MissedTicks, ReopenTicks, TickRange, command::Kind};

use super::support::*;
use crate::world::World;

fn rewind(second: u64) -> Kind {
    Kind::RewindSchedules(record::RewindSchedules { to_ms: second * 1_000 })
}

/// Records the ticks of a clock that jumps from second 1 to second 100.
fn jump(world: &mut World, level: u32) {
    for ticks in [vec![due(1, Trigger::Schedule)], vec![lost(2, 99), due(100, Trigger::Schedule)]] {
        let now_ms = ticks.last().unwrap().at_ms;
        world.apply_at(level, world.proposal(now_ms, ticks), (1, 1));
    }
    world.decided();
}

#[test]
fn missed_ticks_run_when_their_time_comes_and_the_one_that_ran_does_not() {
    let mut world = World::with_job(&overlapping(Overlap::Allow));
    jump(&mut world, level::HIGHEST);
    world.accept(rewind(5));
    assert_eq!(world.schedule().until_ms, 1_000);

    world.record(Trigger::Schedule, 2..=101);
    let ran: Vec<_> = (2..=99).chain([101]).map(|second| (second, TickOutcome::Ran)).collect();
    assert_eq!(world.decided(), ran);
}

#[test]
fn the_next_tick_is_never_one_that_has_run() {
    let mut world = World::with_job(&overlapping(Overlap::Allow));
    jump(&mut world, level::HIGHEST);
    world.accept(rewind(5));
    world.record(Trigger::Schedule, 2..=99);
    assert_eq!(world.schedule().until_ms, 100_000);
}

#[test]
fn a_rewind_does_not_catch_up_the_ticks_of_a_pause_that_is_over() {
    let mut world = World::with_job(&overlapping(Overlap::Allow));
    world.accept(set_paused(true));
    world.accept(world.proposal(100_000, vec![lost(1, 100)]));
    world.time_ms = 49_999;
    world.accept(set_paused(false));
    world.accept(rewind(60));
    assert_eq!(world.schedule().until_ms, 50_000);
}

#[test]
fn ticks_of_an_earlier_version_count_as_run_until_the_ledger_says_otherwise() {
    let mut world = World::default();
    let create = record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 };
    for command in [Kind::CreateCluster(create), apply(&overlapping(Overlap::Allow))] {
        world.apply_at(level::CLOCKS - 1, command, (1, 1));
    }
    jump(&mut world, level::CLOCKS - 1);
    world.accept(rewind(5));
    assert_eq!(world.schedule().until_ms, 100_000);
    assert_eq!(world.state.cluster_time().legacy_ticks_until_ms, 100_000);

    let range = Some(TickRange { after_ms: 5_000, until_ms: 99_000 });
    let (job, schedule) = ("nightly".into(), world.schedule().name.to_string());
    let reopen = ReopenTicks { missed: vec![MissedTicks { job, schedule, range }], is_last: true };
    world.accept(Kind::ReopenTicks(reopen.clone()));
    world.accept(rewind(5));
    assert_eq!(world.schedule().until_ms, 5_000);

    world.record(Trigger::Schedule, 6..=99);
    world.accept(Kind::ReopenTicks(reopen));
    world.accept(rewind(5));
    assert_eq!(world.schedule().until_ms, 100_000, "a repeated command frees nothing");
}

#[test]
fn a_reset_of_the_time_makes_the_ticks_stale_that_have_run_early() {
    let mut world = World::with_job(&overlapping(Overlap::Allow));
    world.time_ms = 100_000;
    jump(&mut world, level::HIGHEST);
    world.end(1, SUCCESS);
    world.end(2, SUCCESS);
    world.accept(rewind(5));
    world.raised();

    world.accept(Kind::ShiftTime(record::ShiftTime { to_ms: 5_000, ..Default::default() }));
    assert_eq!(world.raised(), [(100, model::definition::AlertKind::Missed)]);
    let results = &world.schedule().tick_states().results;
    assert_eq!(results.result(1_000), Some(model::TickResult::Succeeded));
    assert_eq!(results.result(100_000), Some(model::TickResult::Stale));
}
