//! A leader whose wall clock jumps, restarts with a wrong one, and is corrected.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;

use model::definition::{Overlap, Timing};
use model::{JobDefinition, ScheduleSpec};
use proptest::prelude::*;
use state_machine::TimeFault;

use super::*;

/// 2027-01-15T08:00:00Z
const START_MS: u64 = 1_800_000_000_000;
const CLOCK_MS_MIN: u64 = START_MS - 30 * DAY_MS as u64;
const PERIOD_MS: u64 = 10_000;
const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
const YEAR_MS: i64 = 365 * DAY_MS;
/// A boot in 1970.
const UNSET_MS: i64 = -(START_MS as i64);

/// A single control node on a machine.
struct Machine {
    world: World,
    leader: LeaderId,
    /// The error of its wall clock.
    off_ms: i64,
    ran: BTreeSet<u64>,
}

impl Machine {
    fn boot(off_ms: i64) -> Machine {
        let mut machine =
            Machine { world: World::new(), leader: LEADER, off_ms, ran: BTreeSet::new() };
        machine.restart(0);
        machine
    }

    /// With a job that has a tick at every tenth second of the clock.
    fn with_schedule() -> Machine {
        let mut machine = Machine::boot(0);
        machine.apply(Timing::Cron { expression: "*/10 * * * * *".into(), seconds: true });
        machine
    }

    fn apply(&mut self, timing: Timing) {
        let job = JobSpec { name: "tick".into(), ..job() };
        let schedule = ScheduleSpec { overlap: Overlap::Allow, ..ScheduleSpec::new(timing) };
        let definition = JobDefinition { schedules: vec![schedule], ..JobDefinition::new(job) };
        let definition = proto::encode_definition(&definition);
        let jobs = vec![record::JobToApply { definition, digest: vec![0; 16], if_version: None }];
        self.request(Kind::ApplyJobs(record::ApplyJobs { jobs, ..Default::default() }));
    }

    fn submit(&mut self, change: impl FnOnce(&mut JobSpec)) -> RunId {
        let mut job = job();
        change(&mut job);
        let job = proto::encode_job(&job);
        self.request(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
        self.world.state().last_run()
    }

    fn reset_time(&mut self) {
        self.request(Kind::ShiftTime(record::ShiftTime::default()));
    }

    fn request(&mut self, command: Kind) {
        self.world.handle(Event::Request { id: 1, command });
        self.commit();
    }

    fn commit(&mut self) {
        while let Some((_, record)) = self.world.proposed.pop() {
            self.world.deliver(self.leader, record);
        }
    }

    fn real_ms(&self) -> u64 {
        START_MS + self.world.now.steady_ms
    }

    fn set_clock(&mut self, off_ms: i64) {
        self.off_ms = off_ms;
        self.world.now.unix_ms = self.real_ms().saturating_add_signed(off_ms);
    }

    fn restart(&mut self, down_ms: u64) {
        self.restart_as_follower(down_ms);
        self.take_lead();
    }

    fn restart_as_follower(&mut self, down_ms: u64) {
        let (state, index) = (self.world.state().clone(), self.world.index);
        self.world.now.steady_ms += down_ms;
        self.set_clock(self.off_ms);
        self.world.control = World::new().control.with_clock_ms_min(CLOCK_MS_MIN);
        self.world.handle(Event::Restored { index, leader: self.leader, state });
    }

    fn take_lead(&mut self) {
        self.leader.0 += 1;
        self.world.elect(self.leader);
        // Like the registration of its worker.
        self.request(Kind::AdvanceTime(record::AdvanceTime::default()));
    }

    /// Another node leads for a moment, and then this one is elected.
    fn reelect(&mut self) {
        self.world.handle(Event::Leadership(None));
        self.world.deliver((self.leader.0 + 1, self.leader.1 + 1), Bytes::new());
        self.leader.0 += 2;
        self.world.elect(self.leader);
    }

    /// Lets time pass. The run of each tick ends at once.
    fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.world.now.steady_ms += 1_000;
            self.set_clock(self.off_ms);
            self.world.handle(Event::Timer);
            self.commit();
            while let Some((run, tick_ms)) = self.running_tick() {
                assert!(self.ran.insert(tick_ms), "tick {tick_ms} runs twice");
                assert!(tick_ms >= CLOCK_MS_MIN, "a clock that is certainly wrong has made a tick");
                self.request(Kind::Cancel(record::Cancel { run: run.0, ..Default::default() }));
            }
        }
    }

    fn running_tick(&self) -> Option<(RunId, u64)> {
        let mut runs = self.world.state().runs().iter();
        runs.find_map(|(id, run)| Some((id, run.spec.source.as_ref()?.tick_ms)))
    }

    /// The ticks since then that have not run.
    fn missing_since(&self, since_ms: u64) -> Vec<u64> {
        let ticks = (since_ms / PERIOD_MS + 1..=self.real_ms() / PERIOD_MS).map(|n| n * PERIOD_MS);
        ticks.filter(|tick_ms| !self.ran.contains(tick_ms)).collect()
    }

    fn fault(&self) -> Option<TimeFault> {
        self.world.state().cluster_time().fault()
    }
}

fn job() -> JobSpec {
    let tasks = vec![TaskSpec::new(vec!["true".into()])];
    JobSpec { namespace: "default".into(), tasks, ..JobSpec::default() }
}

#[test]
fn a_clock_that_is_a_year_ahead_for_six_seconds_changes_no_tick() {
    let mut machine = Machine::with_schedule();
    for (off_ms, seconds) in [(0, 27), (YEAR_MS, 6), (0, 27)] {
        machine.set_clock(off_ms);
        machine.pass(seconds);
    }
    assert_eq!(machine.ran, (1..=6).map(|tick| START_MS + tick * PERIOD_MS).collect());
}

#[test]
fn a_clock_that_is_a_year_ahead_for_minutes_needs_no_repair() {
    let mut machine = Machine::with_schedule();
    machine.set_clock(YEAR_MS);
    machine.pass(180);
    assert!(matches!(machine.fault(), Some(TimeFault::Behind { .. })));
    machine.set_clock(0);
    machine.pass(20);
    assert_eq!(machine.fault(), None);
}

#[test]
fn the_time_follows_a_large_jump_that_a_time_service_confirms() {
    let mut machine = Machine::boot(0);
    machine.set_clock(YEAR_MS);
    machine.world.handle(Event::ClockConfirmed(true));
    machine.pass(35);
    assert_eq!(machine.fault(), None);
}

#[test]
fn the_time_does_not_follow_a_clock_that_has_been_corrected() {
    for (off_ms, seconds) in [(YEAR_MS, 17), (YEAR_MS, 29), (9 * HOUR_MS, 22)] {
        let mut machine = Machine::boot(0);
        machine.world.handle(Event::ClockConfirmed(true));
        machine.set_clock(off_ms);
        machine.pass(seconds);
        machine.set_clock(0);
        machine.pass(40);
        assert_eq!((machine.fault(), machine.world.state().cluster_time().shifts), (None, 0));
    }
}

#[test]
fn an_election_during_a_short_jump_changes_no_tick() {
    let mut machine = Machine::with_schedule();
    machine.pass(27);
    machine.set_clock(YEAR_MS);
    machine.pass(2);
    machine.reelect();
    machine.pass(4);
    machine.set_clock(0);
    machine.pass(27);
    assert_eq!(machine.ran, (1..=6).map(|tick| START_MS + tick * PERIOD_MS).collect());
    assert_eq!(machine.fault(), None);
}

#[test]
fn a_timeout_keeps_its_time_if_a_node_is_elected_after_its_clock_has_jumped() {
    let mut machine = Machine::boot(0);
    machine.world.handle(Event::ClockConfirmed(true));
    let timed = machine.submit(|job| job.tasks[0].total_timeout_ms = 100_000);
    machine.set_clock(9 * HOUR_MS);
    machine.pass(20);
    machine.reelect();

    machine.pass(78);
    assert_eq!(machine.fault(), None, "the time has not followed the clock");
    assert!(machine.world.state().run(timed).is_some(), "its timeout has come early");
    machine.pass(4);
    assert!(machine.world.state().run(timed).is_none(), "its timeout is late");
}

#[test]
fn a_clock_that_was_corrected_counts_at_once_at_an_election() {
    for off_ms in [9 * HOUR_MS, -9 * HOUR_MS] {
        let mut machine = Machine::boot(0);
        machine.set_clock(off_ms);
        machine.pass(20);
        machine.set_clock(0);
        machine.pass(1);
        assert!(machine.fault().is_some());
        machine.reelect();
        assert_eq!((machine.fault(), machine.world.state().time_ms()), (None, machine.real_ms()));
    }
}

#[test]
fn a_clock_that_stood_still_in_an_outage_counts_at_once_if_it_is_set_before_the_election() {
    let mut machine = Machine::boot(0);
    machine.set_clock(10_000 - 9 * HOUR_MS);
    machine.restart_as_follower(9 * HOUR_MS as u64);
    machine.pass(5);
    machine.set_clock(0);
    machine.take_lead();
    assert_eq!((machine.fault(), machine.world.state().time_ms()), (None, machine.real_ms()));
}

#[test]
fn a_start_time_is_met_after_a_clock_that_was_behind_is_corrected() {
    for off_ms in [-9 * HOUR_MS, UNSET_MS] {
        let mut machine = Machine::boot(off_ms);
        let timed = machine.submit(|job| job.tasks[0].total_timeout_ms = 100_000);
        let later = machine.submit(|job| job.graph.not_before_ms = START_MS + 50_000);
        let has_begun = |machine: &Machine| {
            machine.world.state().run(later).unwrap().tasks[0].blocked.is_empty()
        };
        machine.pass(5);
        machine.set_clock(0);
        machine.pass(43);
        assert!(!has_begun(&machine));
        machine.pass(3);
        assert!(has_begun(&machine));

        machine.pass(47);
        assert!(machine.world.state().run(timed).is_some(), "its timeout has come early");
        machine.pass(3);
        assert!(machine.world.state().run(timed).is_none(), "its timeout is late");
    }
}

#[test]
fn the_time_goes_back_only_on_request() {
    let mut machine = Machine::boot(15 * DAY_MS);
    machine.set_clock(0);
    machine.restart(1_000);
    machine.pass(600);
    assert!(matches!(machine.fault(), Some(TimeFault::Ahead { .. })));
    machine.reset_time();
    assert_eq!((machine.fault(), machine.world.state().time_ms()), (None, machine.real_ms()));
}

#[test]
fn the_time_is_not_reset_to_a_clock_that_is_certainly_wrong() {
    let mut machine = Machine::boot(UNSET_MS);
    machine.reset_time();
    assert!(matches!(machine.world.answers.last(), Some((_, Ok(Answer::Refused(_))))));
    assert_eq!(machine.fault(), Some(TimeFault::ClockUnset));
}

#[test]
fn an_interval_that_was_applied_under_a_wrong_clock_begins_when_that_is_corrected() {
    for off_ms in [YEAR_MS, UNSET_MS] {
        let mut machine = Machine::boot(0);
        machine.set_clock(off_ms);
        machine.pass(20);
        machine.apply(Timing::Every(PERIOD_MS));
        machine.pass(25);
        machine.set_clock(0);
        machine.pass(40);
        let recent = machine.real_ms() - PERIOD_MS + 1..=machine.real_ms();
        assert_eq!(machine.ran.range(recent).count(), 1);
    }
}

#[test]
fn a_cluster_that_was_off_for_fourteen_months_goes_on_by_itself() {
    let mut machine = Machine::with_schedule();
    machine.restart(425 * DAY_MS as u64);
    let back_ms = machine.real_ms();
    machine.pass(30);
    assert_eq!((machine.fault(), machine.missing_since(back_ms)), (None, vec![]));
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Then {
    Nothing,
    Election,
    Restart,
}

/// The clock is set, something may happen to the node, and time passes.
fn disruption() -> impl Strategy<Value = (i64, Then, u64)> {
    let errors_ms = [0, 3_000, 45_000, 300_000, 9 * HOUR_MS, 15 * DAY_MS, YEAR_MS];
    let errors_ms: Vec<i64> =
        errors_ms.into_iter().flat_map(|ms| [ms, -ms]).chain([UNSET_MS]).collect();
    let then = prop::sample::select(vec![Then::Nothing, Then::Election, Then::Restart]);
    (prop::sample::select(errors_ms), then, 1..90u64)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    #[test]
    fn whatever_the_clock_did_all_works_a_minute_after_it_is_corrected(
        disruptions in prop::collection::vec(disruption(), 1..4),
    ) {
        let mut machine = Machine::with_schedule();
        let timed = machine.submit(|job| job.tasks[0].total_timeout_ms = HOUR_MS as u64);
        let token = record::Token { id: "t".into(), name: "t".into(), role: "viewer".into(), hash: vec![0; 32], ..Default::default() };
        let create = record::CreateToken { token: Some(token), lasts_ms: HOUR_MS as u64, ..Default::default() };
        machine.request(Kind::CreateToken(create));

        for &(off_ms, then, seconds) in &disruptions {
            machine.set_clock(off_ms);
            match then {
                Then::Nothing => {}
                Then::Election => machine.reelect(),
                Then::Restart => machine.restart(2_000),
            }
            machine.pass(seconds);
        }
        machine.set_clock(0);
        machine.pass(50);
        let cured_ms = machine.real_ms();
        machine.pass(400);
        prop_assert_eq!(machine.missing_since(cured_ms), Vec::<u64>::new());

        let error_ms = machine.world.state().time_ms().abs_diff(machine.real_ms());
        prop_assert!(error_ms <= 70_000 || machine.fault().is_some(), "nothing says that it is {} ms off", error_ms);
        machine.reset_time();
        let state = machine.world.state();
        prop_assert_eq!(state.tokens().get("t").map(|token| token.expires_ms), Some(START_MS + HOUR_MS as u64));
        // A start with a clock that is ahead cannot be told from an outage, nor can a second jump from a correction.
        let has_leapt = disruptions.iter().enumerate().any(|(earlier, (off_ms, then, _))| {
            *off_ms >= HOUR_MS && (*then == Then::Restart || *then == Then::Election && earlier > 0)
        });
        prop_assert!(has_leapt || state.run(timed).is_some(), "a timeout has come early");
    }
}
