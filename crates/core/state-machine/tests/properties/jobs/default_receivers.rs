//! What default receivers are told about registered jobs, and what a job remembers of its runs.

use model::definition::AlertKind::{self, Failed, Missed};
use model::definition::{Alert, AlertTarget, Overlap};
use model::{JobDefinition, Source, TaskState, Trigger, level};
use proptest::prelude::*;
use proto::job::{NotStarted, not_started, outcome::Ending};
use proto::record::{self, command::Kind};
use state_machine::jobs::JobHealth;
use state_machine::{Answer, Refusal};

use super::support::*;
use crate::graphs::execute;
use crate::steps::report;
use crate::world::{World, rendered, restored};

const HOUR_MS: u64 = 3_600_000;

pub(super) fn set_default(name: &str, for_jobs: bool) -> Kind {
    let receiver = Some((&AlertTarget::mail("ops@example.org")).into());
    let set = record::SetReceiver { name: name.into(), receiver, for_jobs, ..Default::default() };
    Kind::SetReceiver(Box::new(set))
}

/// The job is registered before there is a default receiver.
fn with_default(definition: &JobDefinition) -> World {
    let mut world = World::with_job(definition);
    world.accept(set_default("ops", true));
    world
}

fn to(on: AlertKind, receiver: &str) -> Alert {
    Alert::new(on, AlertTarget::Receiver(receiver.into()))
}

/// The messages that wait, each as its receiver, its kind and its run.
fn waiting(world: &World) -> Vec<String> {
    let all = world.state.webhooks().after(0);
    all.map(|one| format!("{} {} {}", one.url.trim_start_matches("receiver:"), one.kind, one.run))
        .collect()
}

fn run_tick(world: &mut World, how: u8) {
    world.tick([world.schedule().until_ms / 1_000 + 1]);
    world.end(world.state.last_run().0, how);
}

/// Starts the job outside of a schedule. Without a source, the run only has the job's name.
fn submit_by_hand(world: &mut World, source: Option<Source>) {
    let mut job = job("nightly").job;
    job.source = source.map(Box::new);
    let job = proto::encode_job(&job);
    world.accept(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
}

fn run_by_hand(world: &mut World, source: Option<Source>, how: u8) {
    submit_by_hand(world, source);
    world.end(world.state.last_run().0, how);
}

fn refuse_start(world: &mut World, run: u64) {
    world.place(run, 1);
    let Some(Kind::Report(mut ended)) = report(&world.state, 0, 0, FAILURE, false) else {
        unreachable!()
    };
    let refused = NotStarted { kind: not_started::Kind::NotFound.into(), ..Default::default() };
    ended.ends[0].outcome.as_mut().unwrap().ending = Some(Ending::NotStarted(refused));
    world.accept(Kind::Report(ended));
}

fn health(world: &World) -> &JobHealth {
    world.nightly().unwrap().health.as_deref().unwrap()
}

#[test]
fn a_default_receiver_hears_of_failures_missed_ticks_deadlines_and_recoveries() {
    let mut world = with_default(&nightly(|_| {}));
    world.tick_with_deadline(1, 2_500);
    world.tick([2]);
    world.time_ms += HOUR_MS;
    look(&mut world, 2_500);
    world.time_ms += HOUR_MS;
    world.end(1, FAILURE);
    run_tick(&mut world, SUCCESS);
    run_tick(&mut world, SUCCESS);
    assert_eq!(waiting(&world), ["ops missed 1", "ops late 1", "ops failed 1", "ops recovered 2"]);
    assert!(world.state.webhooks().after(0).all(|one| one.is_outline));
}

#[test]
fn it_gets_only_the_kinds_that_the_job_sends_to_nobody() {
    let cleans_up = Alert::new(Failed, AlertTarget::Job("cleanup".parse().unwrap()));
    for (own, expected) in [
        (to(Failed, "ann"), "ann failed 1"),
        (to(Failed, "ops"), "ops failed 1"),
        (to(Missed, "ann"), "ops failed 1"),
        (cleans_up, "ops failed 1"),
    ] {
        let mut world = with_default(&nightly(|schedule| schedule.alerts = vec![own]));
        world.accept(apply(&job("cleanup")));
        run_tick(&mut world, FAILURE);
        assert_eq!(waiting(&world), [expected]);
    }
}

#[test]
fn a_job_can_opt_out_or_ask_for_patience_and_a_receiver_can_stop_being_a_default() {
    let quiet = JobDefinition { skips_default_receivers: true, ..nightly(|_| {}) };
    let patient = nightly(|schedule| schedule.alert_after_failures = 2);
    for (definition, is_default) in [(quiet, true), (patient, true), (nightly(|_| {}), false)] {
        let mut world = with_default(&definition);
        world.accept(set_default("ops", is_default));
        run_tick(&mut world, FAILURE);
        run_tick(&mut world, SUCCESS);
        assert_eq!(waiting(&world), [""; 0]);
    }
}

#[test]
fn a_tick_that_outlives_its_job_or_its_schedule_keeps_its_messages() {
    let of_ticks = |alert: Alert| nightly(|schedule| schedule.alerts = vec![alert]);
    let mut of_all_runs = nightly(|_| {});
    of_all_runs.job.alerts = vec![to(Failed, "pager")];
    let cleans_up = Alert::new(Failed, AlertTarget::Job("cleanup".parse().unwrap()));

    for (definition, expected) in [
        (of_ticks(to(Failed, "pager")), "pager failed 1"),
        (of_all_runs, "pager failed 1"),
        (of_ticks(cleans_up), "ops failed 1"),
        (nightly(|_| {}), "ops failed 1"),
    ] {
        for changes in [
            vec![remove_job("ann")],
            vec![apply(&job("nightly"))],
            vec![remove_job("ann"), apply(&definition), remove_job("ann")],
        ] {
            let mut world = with_default(&definition);
            world.tick([1]);
            for change in changes {
                world.accept(change);
            }
            world.state = restored(&world.state, 100);
            world.end(1, FAILURE);
            assert_eq!(waiting(&world), [expected]);
        }
    }
}

#[test]
fn a_removal_keeps_an_opt_out_and_hands_over_nothing_below_its_level() {
    let quiet = JobDefinition { skips_default_receivers: true, ..nightly(|_| {}) };
    let paging = nightly(|schedule| schedule.alerts = vec![to(Failed, "pager")]);
    for (definition, level) in [(quiet, level::HIGHEST), (paging, level::JOB_HEALTH - 1)] {
        let mut world = with_default(&definition);
        world.tick([1]);
        world.apply_at(level, remove_job("ann"), (1, 1));
        assert!(world.nightly().is_none());
        world.end(1, FAILURE);
        assert_eq!(waiting(&world), [""; 0]);
    }
}

#[test]
fn it_hears_of_a_run_without_a_tick_after_a_removal_or_a_rename_but_of_no_namesake() {
    let renamed = JobDefinition { renamed_from: "nightly".into(), ..job("daily") };
    for change in [remove_job("ann"), apply(&renamed)] {
        let mut world = with_default(&job("nightly"));
        submit_by_hand(&mut world, None);
        submit_by_hand(&mut world, Some(Source { version: 1, ..Source::default() }));
        world.accept(change);
        world.end(1, FAILURE);
        world.end(2, FAILURE);
        assert_eq!(waiting(&world), ["ops failed 2"]);
    }
}

#[test]
fn a_job_that_keeps_failing_sends_one_message_an_hour() {
    let mut world = with_default(&nightly(|_| {}));
    (0..20).for_each(|_| run_tick(&mut world, FAILURE));
    assert_eq!(waiting(&world), ["ops failed 1"]);

    world.state = restored(&world.state, 100);
    world.time_ms = world.state.next_timer_ms().unwrap();
    world.accept(Kind::AdvanceTime(record::AdvanceTime::default()));
    let runs = Vec::from_iter((2..20).map(|run: u64| run.to_string())).join(", ");
    assert_eq!(
        world.state.webhooks().after(1).next().unwrap().summary,
        format!(
            "run 20 failed: exit code 1 (delayed by the hourly limit); alerts held back since the last message: 18, including the failed runs {runs}"
        )
    );
    assert_eq!(world.state.next_timer_ms(), None);

    run_tick(&mut world, FAILURE);
    assert_eq!(waiting(&world), ["ops failed 1", "ops failed 20"]);
}

#[test]
fn a_job_that_flaps_sends_few_messages_and_never_ends_on_a_false_recovery() {
    let mut world = with_default(&nightly(|_| {}));
    for _ in 0..10 {
        run_tick(&mut world, FAILURE);
        run_tick(&mut world, SUCCESS);
    }
    assert_eq!(waiting(&world), ["ops failed 1", "ops recovered 2", "ops failed 3"]);

    world.time_ms += HOUR_MS;
    run_tick(&mut world, SUCCESS);
    assert_eq!(waiting(&world)[3..], ["ops failed 19", "ops recovered 21"]);
}

#[test]
fn all_runs_of_a_job_count_but_no_other_run_with_its_name() {
    let mut world = with_default(&job("nightly"));
    run_by_hand(&mut world, None, FAILURE);
    assert!(world.nightly().unwrap().health.is_none());

    let source = Source { version: 1, ..Source::default() };
    run_by_hand(&mut world, Some(source.clone()), FAILURE);
    run_by_hand(&mut world, Some(source), SUCCESS);
    assert_eq!(waiting(&world), ["ops failed 2", "ops recovered 3"]);
}

#[test]
fn a_success_outside_of_a_failing_schedule_is_no_recovery() {
    let mut world = with_default(&nightly(|_| {}));
    run_tick(&mut world, FAILURE);
    run_by_hand(&mut world, Some(Source { version: 1, ..Source::default() }), SUCCESS);
    assert_eq!(waiting(&world), ["ops failed 1"]);
}

#[test]
fn health_outlasts_a_cancel_a_new_version_and_a_snapshot() {
    let mut world = with_default(&nightly(|_| {}));
    run_tick(&mut world, SUCCESS);
    let succeeded_ms = Some(world.time_ms);
    world.tick([2]);
    refuse_start(&mut world, 2);
    assert_eq!(world.state.webhooks().after(0).next().unwrap().summary, "run 2 could not start");
    world.tick([3]);
    world.accept(cancel(3));
    world.accept(apply(&nightly(|schedule| schedule.alert_after_failures = 5)));

    let kept = health(&world);
    assert_eq!((kept.succeeded_ms, kept.failures), (succeeded_ms, 1));
    assert_eq!(kept.last_end.unwrap().state, TaskState::Canceled);
    assert!(kept.last_failure.as_ref().unwrap().could_not_start);
    let read = restored(&world.state, 100);
    assert_eq!(rendered(&read), rendered(&world.state));
    assert!(read.jobs() == world.state.jobs() && read.alerts() == world.state.alerts());
}

#[test]
fn default_receivers_are_few_and_need_their_level() {
    let mut world = World::with_node();
    let early = world.apply_at(level::JOB_HEALTH - 1, set_default("ops", true), (1, 1));
    assert!(matches!(early[0], Answer::Refused(_)), "{early:?}");

    (0..16).for_each(|at| drop(world.accept(set_default(&format!("ops{at}"), true))));
    world.accept(set_default("ops0", true));
    let refusal = world.refuse(set_default("another", true));
    assert_eq!(refusal, Refusal::Full { what: "default receivers" });
}

#[test]
fn a_success_on_other_nodes_is_no_recovery() {
    let aimed_at =
        |node: &str| Some(Source { version: 1, nodes: vec![node.into()], ..Source::default() });
    let mut world = with_default(&job("nightly"));
    run_by_hand(&mut world, aimed_at("delta"), FAILURE);
    run_by_hand(&mut world, aimed_at("beta"), SUCCESS);
    assert_eq!((waiting(&world), health(&world).failures), (vec!["ops failed 1".to_owned()], 1));

    world.state = restored(&world.state, 100);
    run_by_hand(&mut world, aimed_at("delta"), SUCCESS);
    assert_eq!(waiting(&world), ["ops failed 1", "ops recovered 3"]);
}

#[test]
fn it_is_told_once_if_the_receiver_of_the_job_cannot_be_reached() {
    let mut world = with_default(&nightly(|schedule| schedule.alerts = vec![to(Failed, "own")]));
    world.accept(set_default("own", false));
    run_tick(&mut world, FAILURE);
    assert_eq!(waiting(&world), ["own failed 1"]);

    for id in [1, 2, 1] {
        world.time_ms += HOUR_MS;
        world.accept(Kind::FailWebhook(record::FailWebhook { id, error: "refused".into() }));
    }
    assert_eq!(waiting(&world), ["own failed 1", "ops failed 1"]);
}

#[test]
fn it_is_told_when_any_other_message_is_given_up_and_that_neither_recovers_nor_delays() {
    let alerts = vec![to(AlertKind::Succeeded, "own")];
    let mut world = with_default(&nightly(|schedule| schedule.alerts = alerts));
    run_tick(&mut world, SUCCESS);
    world.accept(Kind::FailWebhook(record::FailWebhook { id: 1, error: "450".into() }));
    assert_eq!(waiting(&world), ["own succeeded 1"]);

    let give_up = |id| Kind::EndWebhook(record::EndWebhook { id, error: "550".into() });
    world.accept(give_up(1));
    world.state = restored(&world.state, 100);
    run_tick(&mut world, SUCCESS);
    world.accept(give_up(3));
    run_tick(&mut world, FAILURE);
    assert_eq!(waiting(&world), ["ops failed 1", "ops failed 3"]);

    let told = world.state.webhooks().after(0).next().unwrap();
    assert_eq!(told.summary, "the job's own alert `succeeded` could not be delivered");
    assert!(told.is_outline);
}

#[test]
fn a_failed_backfill_does_not_recover_by_the_backfill_of_another_tick() {
    let mut world = with_default(&nightly(|_| {}));
    world.time_ms += HOUR_MS;
    let mut run_backfill = |second, how| {
        world.accept(backfill([second]));
        world.end(world.state.last_run().0, how);
        waiting(&world)
    };
    assert_eq!(run_backfill(1, FAILURE), ["ops failed 1"]);
    assert_eq!(run_backfill(2, SUCCESS), ["ops failed 1"]);
    assert_eq!(run_backfill(1, SUCCESS), ["ops failed 1", "ops recovered 3"]);
}

#[test]
fn two_replaced_runs_in_a_row_are_a_failure() {
    for (overlap, own, receiver) in
        [(Overlap::Replace, vec![], "ops"), (Overlap::Terminate, vec![to(Failed, "ann")], "ann")]
    {
        let mut definition = overlapping(overlap);
        definition.schedules[0].alerts = own;
        let mut world = with_default(&definition);
        world.tick([1, 2]);
        world.end(2, SUCCESS);
        world.tick([3, 4]);
        assert_eq!(waiting(&world), [""; 0]);

        world.state = restored(&world.state, 100);
        world.tick([5]);
        assert_eq!(waiting(&world), [format!("{receiver} failed 4")]);
    }
}

#[test]
fn it_hears_of_each_approval_that_neither_a_person_nor_the_job_knows_of() {
    let mut definition = overlapping(Overlap::Allow);
    definition.job.tasks[0].graph.approval = Some("private".into());
    let mut world = with_default(&definition);
    // The checks of the world do not know graphs.
    let tick = |world: &mut World, second: u64| {
        let proposal = world.proposal(second * 1_000, vec![due(second, Trigger::Schedule)]);
        execute(&mut world.state, proposal);
    };
    tick(&mut world, 1);
    tick(&mut world, 2);
    assert_eq!(
        world.state.webhooks().after(0).next().unwrap().summary,
        "run 1 waits for an approval"
    );

    let mut by_hand = definition.job.clone();
    by_hand.actor = "user:ann".into();
    by_hand.source = Some(Box::new(Source { version: 1, ..Source::default() }));
    let job = proto::encode_job(&by_hand);
    execute(&mut world.state, Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));

    definition.job.alerts = vec![to(AlertKind::Approval, "ann")];
    execute(&mut world.state, apply(&definition));
    tick(&mut world, 3);
    assert_eq!(waiting(&world), ["ops approval 1", "ops approval 2", "ann approval 4"]);
}

/// The job `nightly`, whose ticks start `next`.
fn chained() -> JobDefinition {
    let next = Alert::new(AlertKind::Succeeded, AlertTarget::Job("next".parse().unwrap()));
    nightly(|schedule| schedule.alerts = vec![next])
}

#[test]
fn a_chained_job_that_is_refused_is_told_of_once() {
    let mut world = with_default(&chained());
    run_tick(&mut world, SUCCESS);
    run_tick(&mut world, SUCCESS);
    assert_eq!(waiting(&world), ["ops failed 0"]);

    world.accept(apply(&job("next")));
    run_tick(&mut world, SUCCESS);
    let mut next = job("next");
    next.params = vec![model::definition::ParamSpec {
        name: "required".into(),
        kind: model::definition::ParamType::String,
        default: None,
        choices: Vec::new(),
        description: String::new(),
    }];
    world.accept(apply(&next));
    run_tick(&mut world, SUCCESS);
    run_tick(&mut world, SUCCESS);
    let about = Vec::from_iter(world.state.webhooks().after(0).map(|one| one.job.clone()));
    assert_eq!(about, ["nightly", "next"]);
}

#[test]
fn a_backfill_starts_chained_jobs_if_it_asks_for_them() {
    for (starts_jobs, expected) in [(false, &[][..]), (true, &[4][..])] {
        let mut world = World::with_job(&chained());
        world.accept(apply(&job("next")));
        run_tick(&mut world, SUCCESS);
        world.end(2, SUCCESS);

        let Kind::BackfillSchedule(repeat) = backfill([1]) else { unreachable!() };
        world.accept(Kind::BackfillSchedule(record::BackfillSchedule { starts_jobs, ..repeat }));
        assert_eq!(rendered(&restored(&world.state, 100)), rendered(&world.state));
        world.end(3, SUCCESS);
        assert_eq!(world.live_runs(), expected);
    }
}

/// Runs the job by hand with a parameter, and returns the latest message.
fn run_with(world: &mut World, db: u8, how: u8) -> String {
    let mut job = job("nightly").job;
    job.source = Some(Box::new(Source { version: 1, ..Source::default() }));
    job.tasks[0].env.push(("PARAM_DB".into(), db.to_string()));
    let job = proto::encode_job(&job);
    world.accept(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
    world.end(world.state.last_run().0, how);
    world.state = restored(&world.state, 100);
    world.state.webhooks().after(0).last().unwrap().summary.clone()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 30, ..ProptestConfig::default() })]

    #[test]
    fn a_recovery_names_the_runs_that_were_held_back_and_once_those_with_other_parameters(
        failed in prop::collection::vec(0..4u8, 2..25),
        succeeded in 0..4u8,
    ) {
        let mut world = with_default(&job("nightly"));
        for db in &failed {
            run_with(&mut world, *db, FAILURE);
        }

        let count = failed.len();
        let is_open = |run: &usize| failed[run - 1] != succeeded && !failed[*run..].contains(&failed[run - 1]);
        let open = Vec::from_iter((1..=count).filter(is_open).map(|run| run.to_string())).join(", ");
        let but = if open.is_empty() { "" } else { ", but the failed runs with other parameters still need a rerun: " };
        let held = Vec::from_iter((count.saturating_sub(19).max(2)..=count).map(|run| run.to_string())).join(", ");
        let expected = format!(
            "run {} succeeded{but}{open}; alerts held back since the last message: {}, including the failed runs {held}",
            count + 1,
            count - 1
        );
        prop_assert_eq!(run_with(&mut world, succeeded, SUCCESS), expected);

        world.time_ms += HOUR_MS;
        run_with(&mut world, succeeded, FAILURE);
        prop_assert_eq!(run_with(&mut world, succeeded, SUCCESS), format!("run {} succeeded", count + 3));
    }
}
