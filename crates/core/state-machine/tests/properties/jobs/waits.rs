//! States of ticks and `wait_for`, in the cases that the worlds of `progress --days` do not draw.

use std::collections::BTreeMap;

use model::definition::{AlertKind, Timing};
use model::{JobDefinition, ScheduleSpec, TickOutcome, TickResult, Trigger, level};
use proptest::prelude::*;
use proto::record::{self, command::Kind};
use state_machine::jobs::TickSpans;

use super::support::*;
use crate::world::World;

fn waiting(name: &str, wait_for: &[&str]) -> JobDefinition {
    let mut schedule = ScheduleSpec::new(Timing::Every(1_000));
    schedule.wait_for = wait_for.iter().map(|job| job.parse().unwrap()).collect();
    JobDefinition { schedules: vec![schedule], ..job(name) }
}

/// The only tick of a schedule of `load`.
fn tick_of_load(schedule: &str, second: u64) -> Kind {
    let ticks = record::ScheduleTicks {
        job: "load".to_owned(),
        schedule: schedule.to_owned(),
        version: 1,
        until_ms: second * 1_000,
        ticks: vec![due(second, Trigger::Schedule)],
        ..Default::default()
    };
    Kind::RecordTicks(record::RecordTicks { now_ms: second * 1_000, schedules: vec![ticks] })
}

#[test]
fn cycles_and_unknown_schedules_are_refused() {
    let mut world = World::with_job(&job("plain"));
    let jobs = [waiting("c", &["a", "b", "c"]), waiting("b", &["a"]), waiting("a", &[])];
    world.accept(apply_all(jobs.iter().map(to_apply).collect()));

    for (awaited, why) in [
        ("c", "`a` waits for `c`, which waits for `b`, which waits for `a`"),
        ("other", "there is no job `other`"),
        ("plain", "`plain` has no schedule"),
        ("b:2", "`b` has no schedule of that name"),
    ] {
        let refusal = world.refuse(apply(&waiting("a", &[awaited]))).to_string();
        assert!(refusal.ends_with(why), "{refusal}");
    }
}

#[test]
fn the_schedules_of_a_job_are_awaited_together_unless_one_is_named() {
    for (awaited, runs) in [("load", 1), ("load:2", 1), ("load:1", 0)] {
        let mut load = waiting("load", &[]);
        load.schedules.push(ScheduleSpec { name: "2".to_owned(), ..load.schedules[0].clone() });
        let mut world = World::with_job(&load);
        world.accept(apply(&waiting("nightly", &[awaited])));
        world.accept(tick_of_load("1", 1));
        world.accept(tick_of_load("2", 2));
        world.tick([3]);
        world.end(1, FAILURE);
        assert_eq!(world.live_runs(), [2]);

        world.end(2, SUCCESS);
        assert_eq!(world.live_runs().len(), runs, "{awaited}");
    }
}

#[test]
fn a_wait_for_a_removed_job_expires_and_a_tick_on_request_does_not_wait() {
    let mut world = World::with_job(&waiting("load", &[]));
    world.accept(apply(&waiting("nightly", &["load"])));
    let remove =
        record::RemoveJob { job: "load".into(), owner: "ann".into(), ..Default::default() };
    world.accept(Kind::RemoveJob(remove));
    world.tick([1]);
    world.accept(run_now(2, false));
    assert_eq!(world.decided(), [(2, TickOutcome::Ran)]);

    let ends_ms = world.schedule().tick_states().wait_ends_ms.unwrap();
    look(&mut world, ends_ms);
    assert!(world.ledger[0].detail.ends_with("`load`, which was removed"), "{:?}", world.ledger);
    assert_eq!(world.raised(), [(1, AlertKind::Missed)]);
}

#[test]
fn a_released_tick_waits_for_room_in_the_quota() {
    let mut load = waiting("load", &[]);
    load.schedules.push(ScheduleSpec { name: "2".to_owned(), ..load.schedules[0].clone() });
    let mut world = World::with_job(&load);
    world.accept(apply(&waiting("nightly", &["load:1"])));
    world.accept(tick_of_load("1", 1));
    world.accept(tick_of_load("2", 1));
    world.tick([2]);
    let quota = Some(proto::job::Quota { runs: Some(1), ..Default::default() });
    world.accept(Kind::SetQuota(Box::new(record::SetQuota {
        owner: "ann".into(),
        quota,
        ..Default::default()
    })));

    world.end(1, SUCCESS);
    assert_eq!(world.live_runs(), [2]);
    assert!(world.schedule().tick_states().wait_ends_ms.unwrap() < 60_000);
    world.end(2, SUCCESS);
    assert_eq!(world.live_runs(), [3]);
}

#[test]
fn an_earlier_level_keeps_no_states_and_runs_a_tick_twice_at_once() {
    for (level, runs) in [(level::TICK_STATES - 1, 2), (level::TICK_STATES, 1)] {
        let mut world = World::with_job(&nightly(|_| ()));
        world.apply_at(level, world.proposal(1_000, vec![due(1, Trigger::Schedule)]), (1, 1));
        world.apply_at(level, backfill([1]), (1, 1));
        assert_eq!(world.live_runs().len(), runs);
        assert_eq!(world.schedule().tick_states().results.find(1_000).is_some(), runs == 1);
    }
}

#[test]
fn results_stay_bounded_and_no_failure_turns_into_a_success() {
    let spans_of = |result_at: fn(u64) -> TickResult| {
        let mut spans = TickSpans::default();
        for second in 1..=10_000_u64 {
            spans.set(second * 1_000, result_at(second));
            if second.is_multiple_of(100) {
                spans.sum_up(0, TickSpans::MAX);
            }
        }
        for second in (1..=10_000).filter(|second| result_at(*second) == TickResult::Failed) {
            assert!(spans.result(second * 1_000).unwrap().is_awaited(), "{second}");
        }
        spans.iter().count()
    };
    use TickResult::{Failed, Skipped, Succeeded};

    assert_eq!(spans_of(|_| Succeeded), 1);
    assert_eq!(
        spans_of(|second| [Skipped, Succeeded][second as usize % 2]),
        TickSpans::DETAILED + 1
    );
    assert_eq!(
        spans_of(|second| [Failed, Succeeded, Skipped][second as usize % 3]),
        TickSpans::MAX
    );
}

proptest! {
    #[test]
    fn spans_have_exactly_the_ticks_that_were_set(
        changes in prop::collection::vec((1..40u64, 0..3usize), 0..80),
    ) {
        let mut spans = TickSpans::default();
        let mut expected = BTreeMap::new();
        for (second, result) in changes {
            spans.set(second * 1_000, TickResult::ALL[result]);
            expected.insert(second * 1_000, TickResult::ALL[result]);
        }
        let kept = spans.iter().flat_map(|span| span.ticks().map(move |ms| (ms, span.result)));
        prop_assert_eq!(Vec::from_iter(kept), Vec::from_iter(expected));
    }
}

#[test]
fn a_tick_that_gives_up_is_late_with_its_cause_and_reaches_the_receivers_of_failures() {
    let mut report = waiting("nightly", &["load"]);
    report.schedules[0].wait_timeout_ms = 5_000;
    report.schedules[0].alerts = vec![webhook(AlertKind::Failed)];
    let mut world = World::with_job(&waiting("load", &[]));
    world.accept(apply(&report));
    world.accept(tick_of_load("1", 1));
    world.end(1, FAILURE);
    world.tick_with_deadline(2, 3_000);
    world.alerts.clear();

    look(&mut world, 4_000);
    let summary = &world.alerts[0].summary;
    assert!(
        summary.ends_with("it waits for the tick of 1970-01-01T00:00:01Z of `load`"),
        "{summary}"
    );
    assert_eq!(world.state.webhooks().after(0).count(), 0);

    look(&mut world, 9_000);
    let sent = Vec::from_iter(world.state.webhooks().after(0).map(|one| (&*one.kind, &*one.url)));
    assert_eq!(sent, [("missed", "https://alerts.invalid/failed")]);
}

#[test]
fn a_job_that_others_wait_for_recovers_only_with_the_repair_of_its_failed_tick() {
    let mut world = World::with_job(&waiting("nightly", &[]));
    world.accept(apply(&waiting("report", &["nightly"])));
    world.tick([1]);
    world.end(1, FAILURE);
    world.tick([2]);
    world.end(2, SUCCESS);
    assert_eq!(world.raised(), [(1, AlertKind::Failed)]);

    world.accept(backfill([1]));
    world.end(3, SUCCESS);
    assert_eq!(world.raised(), [(1, AlertKind::Recovered)]);
}

#[test]
fn an_awaited_schedule_recovers_only_when_its_missed_tick_has_run() {
    let mut world = World::with_job(&waiting("nightly", &[]));
    world.accept(apply(&waiting("report", &["nightly"])));
    world.accept(world.proposal(1_000, vec![lost(1, 1)]));
    world.tick([2]);
    world.end(1, SUCCESS);
    assert_eq!(world.raised(), [(1, AlertKind::Missed)]);

    world.accept(backfill([1]));
    world.end(2, SUCCESS);
    assert_eq!(world.raised(), [(1, AlertKind::Recovered)]);
}
