//! A deadline that passes without a success raises `late`, whatever has kept the tick from it.

use model::definition::AlertKind::{Failed, Late, Missed, Recovered};
use model::definition::{Deadline, Overlap};
use model::{JobDefinition, RunId, level};
use proto::record::{self, DueTick, TickDeadline, command::Kind};

use super::support::*;
use crate::steps::{create_token, rerun, revoke_token};
use crate::world::World;

fn with_deadline() -> JobDefinition {
    nightly(|schedule| {
        schedule.overlap = Overlap::Allow;
        schedule.deadline = Some(Deadline::After(500));
    })
}

#[test]
fn a_deadline_wakes_the_leader_and_alerts_once_when_it_has_passed() {
    let mut world = World::with_job(&with_deadline());
    world.tick_with_deadline(1, 1_500);
    assert_eq!(world.state.jobs().next_due_ms(), Some(1_500));
    for (now_ms, alerts) in [(1_499, vec![]), (1_500, vec![(1, Late)]), (1_501, vec![])] {
        look(&mut world, now_ms);
        assert_eq!(world.raised(), alerts, "at {now_ms}");
    }
    assert_eq!(world.state.jobs().next_due_ms(), Some(2_000));
}

#[test]
fn a_deadline_is_met_by_a_success_of_its_tick_or_of_a_later_one() {
    let mut world = World::with_job(&with_deadline());
    (1..=4).for_each(|second| world.tick_with_deadline(second, 10_000 + second));
    world.end(2, SUCCESS);
    world.end(3, FAILURE);
    world.accept(cancel(4));
    look(&mut world, 20_000);
    assert_eq!(world.raised(), [(3, Failed), (3, Late), (4, Late)]);
}

#[test]
fn a_pause_or_a_version_without_a_deadline_ends_the_watch() {
    for command in [set_paused(true), apply(&overlapping(Overlap::Allow))] {
        let mut world = World::with_job(&with_deadline());
        world.tick_with_deadline(1, 1_500);
        world.accept(command);
        look(&mut world, 1_500);
        assert_eq!(world.raised(), []);
    }
}

/// An outage has cost the ticks 1 to 9, and the deadline of the last is still to come.
fn outage(world: &World) -> Kind {
    let deadline = |tick_ms| TickDeadline { deadline_ms: tick_ms + 500, tick_ms };
    let deadlines = [8_000, 9_000].map(deadline).into();
    world.proposal(9_100, vec![DueTick { deadlines, ..lost(1, 9) }])
}

#[test]
fn the_ticks_of_an_outage_are_late_unless_a_later_one_succeeds() {
    for (succeeds, then) in [(false, (9, Late)), (true, (10, Recovered))] {
        let mut world = World::with_job(&with_deadline());
        world.accept(outage(&world));
        assert_eq!(world.raised(), [(1, Missed), (8, Late)]);
        if succeeds {
            world.accept(run_now(10, false));
            world.end(1, SUCCESS);
        }
        look(&mut world, 9_500);
        assert_eq!(world.raised(), [then]);
    }
}

#[test]
fn the_ticks_of_a_pause_are_late_unless_a_person_wanted_it() {
    let late = |level, pause: &dyn Fn(&mut World)| {
        let mut definition = with_deadline();
        definition.schedules[0].pause_after_failures = 1;
        let mut world = World::with_node();
        world.accept(create_token(0, 0));
        world.accept(apply_with("t0", &definition));
        pause(&mut world);
        world.apply_at(level, outage(&world), (1, 1));
        let tick = DueTick { deadline_ms: 10_500, ..due(10, model::Trigger::Schedule) };
        world.apply_at(level, world.proposal(10_500, vec![tick]), (1, 1));
        let late = world.raised().into_iter().filter(|(_, kind)| *kind == Late);
        late.map(|(second, _)| second).collect::<Vec<_>>()
    };
    let fail = |world: &mut World| {
        world.accept(run_now(0, false));
        world.end(1, FAILURE);
    };
    assert_eq!(late(level::HIGHEST, &fail), [8, 9, 10]);
    assert_eq!(late(level::HIGHEST, &|world| _ = world.accept(revoke_token(0))), [8, 9, 10]);
    assert_eq!(late(level::HIGHEST, &|world| _ = world.accept(set_paused(true))), [0; 0]);
    assert_eq!(late(level::ALERTS - 1, &fail), [0; 0], "older batches replay as they were");
}

/// Lets the run of a tick fail, and returns the command that repeats it as this owner's.
fn fail(world: &mut World, second: u64, owner: &str) -> Kind {
    world.tick_with_deadline(second, 10_000 + second);
    let run = world.state.last_run().0;
    let mut spec = model::JobSpec::clone(&world.state.run(RunId(run)).unwrap().spec);
    spec.owner = owner.into();
    world.end(run, FAILURE);
    let Kind::SubmitJob(again) = rerun(1, 0, 0) else { unreachable!() };
    let mut rerun = again.rerun.unwrap();
    rerun.of = run;
    rerun.tasks[0].carried_over = Vec::new();
    let (job, rerun) = (proto::encode_job(&spec), Some(rerun));
    Kind::SubmitJob(record::SubmitJob { job, rerun, ..Default::default() })
}

#[test]
fn a_rerun_that_succeeds_counts_for_its_tick() {
    let cases = [("ann", SUCCESS, Recovered), ("ann", FAILURE, Late), ("bob", SUCCESS, Late)];
    for (owner, how, then) in cases {
        let mut world = World::with_job(&with_deadline());
        let again = fail(&mut world, 1, owner);
        world.accept(again);
        world.end(2, how);
        look(&mut world, 20_000);
        assert_eq!(world.raised(), [(1, Failed), (1, then)]);
        assert_eq!(world.schedule().failures, u32::from(then == Late));
    }
}

#[test]
fn a_backfill_that_repairs_the_tick_of_the_latest_alert_is_a_recovery() {
    let mut world = World::with_job(&with_deadline());
    fail(&mut world, 1, "ann");
    world.accept(super::support::backfill([1]));
    world.end(2, SUCCESS);
    assert_eq!(world.raised(), [(1, Failed), (1, Recovered)]);
}

#[test]
fn a_rerun_does_not_count_for_later_ticks() {
    let mut world = World::with_job(&with_deadline());
    let again = fail(&mut world, 1, "ann");
    fail(&mut world, 2, "ann");
    world.accept(again);
    world.end(3, SUCCESS);
    look(&mut world, 20_000);
    assert_eq!(world.raised(), [(1, Failed), (2, Failed), (2, Late)]);
}

#[test]
fn a_rerun_counts_for_a_schedule_that_has_moved() {
    let mut definition = with_deadline();
    let mut world = World::with_job(&definition);
    let again = fail(&mut world, 1, "ann");
    definition.schedules[0].name = "2".into();
    definition
        .schedules
        .insert(0, model::ScheduleSpec::new(model::definition::Timing::Every(7_000)));
    world.accept(apply(&definition));
    assert_eq!(world.nightly().unwrap().schedules[1].deadlines.len(), 1);
    world.accept(again);
    world.end(2, SUCCESS);
    assert!(world.nightly().unwrap().schedules[1].deadlines.is_empty());
}

#[test]
fn ticks_that_pile_up_behind_a_run_are_late_for_whoever_hears_of_trouble() {
    for (kinds, told) in
        [(vec![Failed], "failed"), (vec![Missed], "missed"), (vec![Late, Failed], "late")]
    {
        let mut world = World::with_job(&nightly(|schedule| {
            schedule.overlap = Overlap::QueueAll(100);
            schedule.alerts = kinds.into_iter().map(webhook).collect();
        }));
        let ticks = [(1, None), (7_200, None), (7_201, Some((7_200, Late))), (7_202, None)];
        for (second, alert) in ticks {
            world.time_ms = second * 1_000;
            world.tick([second]);
            assert_eq!(world.raised(), Vec::from_iter(alert), "at {second}");
        }

        let messages = Vec::from_iter(world.state.webhooks().after(0));
        let [one] = messages[..] else { panic!("{messages:?}") };
        assert!(one.kind == "late" && one.run == 1 && one.url.ends_with(told), "{one:?}");
        world.end(1, SUCCESS);
        assert_eq!(world.raised(), [(1, Recovered)]);
    }
}
