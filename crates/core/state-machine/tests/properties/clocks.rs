//! What leaps and shifts of the cluster's time do to timers and credentials.

use model::job::alerts::AlertTarget;
use model::{JobSpec, RunId, TaskSpec};
use proto::record::{self, Batch, Header, LeaderClock, command::Kind};
use state_machine::cluster_time::KEEP_MS;
use state_machine::{Answer, Refusal};

use crate::steps::revoke_token;
use crate::world::World;

const HOUR_MS: u64 = 3_600_000;
const YEAR_MS: u64 = 365 * 24 * HOUR_MS;

impl World {
    fn in_2027() -> World {
        let mut world = crate::new_cluster();
        world.pass(1_800_000_000_000);
        world
    }

    fn pass(&mut self, ms: u64) {
        self.time_ms += ms;
        self.apply(Kind::AdvanceTime(record::AdvanceTime::default()), (1, 1));
    }

    fn submit_job(&mut self, change: impl FnOnce(&mut JobSpec)) -> Answer {
        let tasks = vec![TaskSpec::new(vec!["true".into()])];
        let mut job = JobSpec { namespace: "default".into(), tasks, ..JobSpec::default() };
        change(&mut job);
        let submit = record::SubmitJob { job: proto::encode_job(&job), ..Default::default() };
        self.apply(Kind::SubmitJob(submit), (1, 1)).remove(0)
    }

    fn submit_with_an_hour(&mut self) {
        self.submit_job(|job| job.tasks[0].total_timeout_ms = HOUR_MS);
    }

    /// Checks that the only run ends after this time, and not before.
    #[track_caller]
    fn assert_time_left(&mut self, left_ms: u64) {
        self.pass(left_ms - 100);
        assert_eq!(self.state.runs().len(), 1, "it has ended early");
        self.pass(200);
        assert_eq!(self.state.runs().len(), 0, "it has not ended");
    }

    /// Checks that the task of the only run is queued after this time, and not before.
    #[track_caller]
    fn assert_starts_in(&mut self, left_ms: u64) {
        let queued = |world: &World| world.state.run(RunId(1)).unwrap().tasks[0].queued.len();
        self.pass(left_ms - 100);
        assert_eq!(queued(self), 0, "it starts early");
        self.pass(200);
        assert_eq!(queued(self), 1, "it does not start");
    }

    fn create_token(&mut self, which: u8, lasts_ms: u64) -> Answer {
        let Kind::CreateToken(create) = crate::steps::create_token(which, 0) else {
            unreachable!()
        };
        self.apply(Kind::CreateToken(record::CreateToken { lasts_ms, ..create }), (1, 1)).remove(0)
    }

    /// The whole minutes for which a token is still valid; `None` if it is deleted.
    fn token_minutes(&self, id: &str) -> Option<u64> {
        let expires_ms = self.state.tokens().get(id)?.expires_ms;
        Some((expires_ms + 1_000).saturating_sub(self.state.time_ms()) / 60_000)
    }
}

#[test]
fn a_shift_leaves_a_timeout_the_time_that_it_had_left() {
    for by_ms in [YEAR_MS.cast_signed(), -YEAR_MS.cast_signed()] {
        let mut world = World::in_2027();
        world.submit_with_an_hour();
        world.pass(HOUR_MS / 2);
        world.shift(by_ms);
        world.assert_time_left(HOUR_MS / 2);
    }
}

#[test]
fn undoing_a_leap_moves_only_what_came_after_it() {
    let mut before = World::in_2027();
    before.submit_job(|job| job.tasks[0].total_timeout_ms = 10 * HOUR_MS);
    let submitted_ms = before.state.time_ms();
    before.leap(9 * HOUR_MS);
    before.shift(-9 * HOUR_MS.cast_signed());
    assert_eq!(before.state.run(RunId(1)).unwrap().submitted_ms, submitted_ms);
    before.assert_time_left(10 * HOUR_MS);

    let mut after = World::in_2027();
    after.leap(YEAR_MS);
    after.submit_with_an_hour();
    after.shift(-YEAR_MS.cast_signed());
    after.assert_time_left(HOUR_MS);
}

#[test]
fn a_batch_that_was_stamped_before_a_shift_does_not_undo_it() {
    let mut world = World::in_2027();
    world.leap(YEAR_MS);
    world.submit_with_an_hour();
    let late = Header { time_ms: world.time_ms, ..world.batches.last().unwrap().header.unwrap() };
    world.shift(-YEAR_MS.cast_signed());

    world.index += 1;
    world.state.apply(world.index, (1, 1), &Batch { header: Some(late), commands: Vec::new() });
    world.assert_time_left(HOUR_MS);
}

#[test]
fn a_token_that_looks_expired_after_a_leap_is_kept_for_hours() {
    let mut world = World::in_2027();
    world.create_token(0, HOUR_MS);
    world.leap(YEAR_MS);
    assert!(world.state.valid_token("t0", 0).is_none(), "it is refused");
    world.pass(KEEP_MS - 100);
    assert_eq!(world.token_minutes("t0"), Some(0));
    world.pass(200);
    assert_eq!(world.token_minutes("t0"), None);
}

#[test]
fn it_is_kept_for_as_long_as_the_time_is_known_to_be_ahead() {
    let mut world = World::in_2027();
    world.create_token(0, HOUR_MS);
    world.leap(YEAR_MS);
    world.clock.ahead_ms = -YEAR_MS.cast_signed();
    world.pass(10 * KEEP_MS);
    assert_eq!(world.token_minutes("t0"), Some(0));
}

#[test]
fn a_token_that_is_kept_does_not_block_its_name() {
    let mut world = World::in_2027();
    world.create_token(0, HOUR_MS);
    world.leap(YEAR_MS);
    assert!(matches!(world.create_token(1, HOUR_MS), Answer::TokenCreated { .. }));
    assert_eq!(world.token_minutes("t0"), None);
}

#[test]
fn after_the_repair_each_token_has_the_time_that_it_was_issued_for() {
    let mut world = World::in_2027();
    world.create_token(0, HOUR_MS);
    world.leap(YEAR_MS);
    world.create_token(2, 2 * HOUR_MS);
    world.shift(-YEAR_MS.cast_signed());
    assert_eq!([world.token_minutes("t0"), world.token_minutes("t2")], [Some(60), Some(120)]);
}

#[test]
fn the_repair_brings_back_neither_a_revoked_token_nor_a_replaced_text() {
    let mut world = World::in_2027();
    world.create_token(0, 0);
    world.create_token(2, 0);
    world.leap(YEAR_MS);
    world.apply(revoke_token(0), (1, 1));
    let rotate = record::RotateToken { id: "t2".into(), hash: vec![9; 32], ..Default::default() };
    world.apply(Kind::RotateToken(rotate), (1, 1));

    world.shift(-YEAR_MS.cast_signed());
    assert_eq!(world.token_minutes("t0"), None);
    assert_eq!(world.state.tokens().get("t2").unwrap().hash_of(0, world.state.time_ms()), None);
}

#[test]
fn overlap_of_a_replaced_text_lasts_as_asked_while_clock_and_time_disagree() {
    for ahead_ms in [YEAR_MS.cast_signed(), -YEAR_MS.cast_signed()] {
        let mut world = World::in_2027();
        world.create_token(0, 0);
        world.clock.ahead_ms = ahead_ms;
        let rotate = record::RotateToken {
            id: "t0".into(),
            hash: vec![9; 32],
            overlap_ms: HOUR_MS,
            ..Default::default()
        };
        world.apply(Kind::RotateToken(rotate), (1, 1));

        let end_ms = world.state.time_ms().saturating_add_signed(ahead_ms) + HOUR_MS;
        assert!(world.state.token_hash("t0", 0, end_ms - 100).is_some());
        assert!(world.state.token_hash("t0", 0, end_ms + 100).is_none());
        assert!(world.state.token_hash("t0", 1, end_ms + 100).is_some());
    }
}

#[test]
fn a_start_time_is_refused_while_the_time_is_ahead() {
    let mut world = World::in_2027();
    let tomorrow_ms = world.time_ms + 24 * HOUR_MS;
    world.leap(YEAR_MS);
    world.clock = LeaderClock { ahead_ms: -YEAR_MS.cast_signed(), ..LeaderClock::default() };

    let Answer::Refused(Refusal::NotNow(why)) =
        world.submit_job(|job| job.graph.not_before_ms = tomorrow_ms)
    else {
        panic!("it would start a day early");
    };
    assert!(why.contains("`windlass cluster reset-time`"), "{why}");
    assert!(matches!(world.submit_job(|_| ()), Answer::Submitted { .. }));
}

#[test]
fn start_delay_keeps_its_time_left_through_a_shift() {
    for by_ms in [YEAR_MS.cast_signed(), -YEAR_MS.cast_signed()] {
        let mut world = World::in_2027();
        world.submit_job(|job| job.graph.start_delay_ms = 2 * HOUR_MS);
        world.pass(HOUR_MS);
        world.shift(by_ms);
        world.assert_starts_in(HOUR_MS);
    }
}

#[test]
fn start_delay_is_accepted_while_the_time_is_ahead() {
    let mut world = World::in_2027();
    world.leap(YEAR_MS);
    world.clock = LeaderClock { ahead_ms: -YEAR_MS.cast_signed(), ..LeaderClock::default() };
    world.submit_job(|job| job.graph.start_delay_ms = 2 * HOUR_MS);
    world.shift(-YEAR_MS.cast_signed());
    world.assert_starts_in(2 * HOUR_MS);
}

#[test]
fn start_date_stays_through_a_shift_and_outlasts_a_shorter_delay() {
    let mut world = World::in_2027();
    let date_ms = world.time_ms + HOUR_MS;
    world.submit_job(|job| {
        job.graph.not_before_ms = date_ms;
        job.graph.start_delay_ms = 2 * HOUR_MS;
    });
    world.shift(-5 * HOUR_MS.cast_signed());
    world.assert_starts_in(6 * HOUR_MS);
}

#[test]
fn no_ended_alert_is_dated_in_the_future_after_a_reset() {
    let receiver = Some((&AlertTarget::webhook("https://example.org/")).into());
    let raise = Kind::TestAlert(Box::new(record::TestAlert { receiver, ..Default::default() }));
    let end = |id| Kind::EndWebhook(record::EndWebhook { id, error: String::new() });

    let mut world = World::in_2027();
    let right_ms = world.time_ms;
    world.leap(YEAR_MS);
    for command in [raise.clone(), raise, end(1)] {
        world.apply(command, (1, 1));
    }
    world.shift(-YEAR_MS.cast_signed());
    world.apply(end(2), (1, 1));

    let right = right_ms..=world.state.time_ms();
    assert_eq!(world.state.alerts().ended().count(), 2);
    for ended in world.state.alerts().ended() {
        let raised_ms = ended.alert.as_ref().unwrap().raised_ms;
        assert!(right.contains(&raised_ms) && right.contains(&ended.ended_ms), "{ended:?}");
    }
}
