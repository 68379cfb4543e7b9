//! Which deliveries to a webhook start a run, and when it is the turn of that run.

use model::definition::{AlertKind, IncomingWebhook, ParamSpec, ParamType, Watch};
use model::{JobDefinition, JobSpec, RunId, TaskSpec, level};
use proptest::prelude::*;
use proto::job::TriggerEvent;
use proto::record::{ChangeTriggers, Delivery, Look, SubmitJob, change_triggers, command::Kind};
use state_machine::Answer;

use super::default_receivers::set_default;
use super::support::{FAILURE, SUCCESS, apply, apply_with, cancel, job, webhook};
use crate::steps::{create_token, revoke_token};
use crate::world::{World, restored};

fn with_webhook(name: &str, in_order: bool) -> JobDefinition {
    let webhook = IncomingWebhook { in_order, ..IncomingWebhook::default() };
    JobDefinition { webhook: Some(Box::new(webhook)), ..job(name) }
}

fn delivery(key: u8) -> Delivery {
    let event = Some(TriggerEvent::default());
    Delivery { version: 1, key: vec![key; 16], event, ..Delivery::default() }
}

fn deliver(job: &str, delivery: Delivery) -> Kind {
    let kind = Some(change_triggers::Kind::Delivery(delivery));
    Kind::ChangeTriggers(Box::new(ChangeTriggers { job: job.to_owned(), kind, offset_s: 0 }))
}

/// A cluster in which three deliveries have started the runs 1 to 3.
fn after_three_deliveries(definition: &JobDefinition) -> World {
    let mut world = World::with_job(definition);
    for key in 1..=3 {
        world.accept(deliver(&definition.job.name, delivery(key)));
    }
    world
}

/// The runs with an element that waits only for a node or for its retry.
fn released(world: &World) -> Vec<u64> {
    let runs = world.state.runs().iter();
    runs.filter(|(_, run)| run.tasks.iter().any(|task| task.waiting() > 0))
        .map(|(id, _)| id.0)
        .collect()
}

#[test]
fn only_ordered_triggers_take_turns() {
    let unordered = with_webhook("deploy", false);
    assert_eq!(released(&after_three_deliveries(&unordered)), [1, 2, 3]);
}

#[test]
fn a_run_keeps_its_turn_for_a_retry() {
    let mut definition = with_webhook("deploy", true);
    definition.job.tasks[0].retries.attempts = 1;
    let mut world = after_three_deliveries(&definition);
    world.end(1, FAILURE);
    assert_eq!(released(&world), [1]);
}

#[test]
fn any_end_passes_the_turn_on_within_the_job() {
    let mut world = after_three_deliveries(&with_webhook("deploy", true));
    world.accept(apply(&with_webhook("other", true)));
    world.accept(deliver("other", delivery(1)));
    assert_eq!(released(&world), [1, 4]);
    world.end(1, FAILURE);
    assert_eq!(released(&world), [2, 4]);
    world.end(2, SUCCESS);
    assert_eq!(released(&world), [3, 4]);
}

fn renamed(name: &str, former: &str) -> JobDefinition {
    JobDefinition { renamed_from: former.into(), ..with_webhook(name, true) }
}

#[test]
fn a_rename_waits_for_the_runs_that_take_turns() {
    let rename = || apply(&renamed("ship", "deploy"));
    let mut world = after_three_deliveries(&with_webhook("deploy", true));
    for run in 1..=3 {
        let refusal = format!("{:?}", world.refuse(rename()));
        assert!(refusal.contains(&format!("run {run} has not ended")), "{refusal}");
        world.end(run, SUCCESS);
    }
    world.accept(rename());

    after_three_deliveries(&with_webhook("deploy", false)).accept(rename());
}

#[test]
fn a_former_name_leads_to_the_job_that_was_last_renamed_from_it() {
    let reached = |world: &World| world.state.job_of_webhook(&job("deploy").id()).to_string();
    let mut world = World::with_job(&with_webhook("deploy", true));
    world.accept(apply(&renamed("ship", "deploy")));
    world.accept(apply(&renamed("copy", "deploy")));
    world.state = restored(&world.state, 100);
    assert_eq!(reached(&world), "ship");

    world.accept(apply(&with_webhook("deploy", true)));
    assert_eq!(reached(&world), "deploy");
    world.accept(apply(&renamed("upload", "deploy")));
    assert_eq!(reached(&world), "upload");
    world.accept(apply(&with_webhook("upload", true)));
    assert_eq!(reached(&world), "deploy");
}

#[test]
fn canceling_a_waiting_run_releases_no_later_one() {
    let mut world = after_three_deliveries(&with_webhook("deploy", true));
    world.accept(cancel(2));
    assert_eq!(world.live_runs(), [1, 3]);
    assert_eq!(released(&world), [1]);
    assert_eq!(world.state.run_ahead_of(RunId(3)), Some(RunId(1)));
    world.accept(cancel(1));
    assert_eq!(released(&world), [3]);
}

#[test]
fn the_finally_task_of_a_canceled_run_waits_for_its_turn() {
    let mut definition = with_webhook("deploy", true);
    let mut world = World::with_job(&definition);
    world.accept(deliver("deploy", delivery(1)));

    let mut cleanup = TaskSpec { name: "cleanup".into(), ..TaskSpec::new(vec!["true".into()]) };
    cleanup.graph.is_finally = true;
    definition.job.tasks.push(cleanup);
    world.accept(apply(&definition));
    world.accept(deliver("deploy", Delivery { version: 2, ..delivery(2) }));

    world.accept(cancel(2));
    assert_eq!(released(&world), [1]);
    world.end(1, SUCCESS);
    assert_eq!(released(&world), [2]);
}

#[test]
fn bodies_tell_deliveries_apart_and_those_from_before_the_upgrade_stay_known() {
    let mut world = World::with_job(&with_webhook("deploy", false));
    let mut send = |level, id, body: u8| {
        let sent = Delivery { key_with_body: vec![body; 16], ..delivery(id) };
        match world.apply_at(level, deliver("deploy", sent), (1, 1)).remove(0) {
            Answer::Delivered(event) => event.run.unwrap(),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!([10, 11].map(|body| send(level::TRIGGERS, 1, body)), [1, 1]);
    assert_eq!(send(level::DELIVERY_BODIES, 1, 10), 1);
    assert_eq!([20, 21, 20].map(|body| send(level::DELIVERY_BODIES, 2, body)), [2, 3, 2]);
}

/// The summaries of the messages that wait.
fn summaries(world: &World) -> Vec<&str> {
    world.state.webhooks().after(0).map(|one| one.summary.as_str()).collect()
}

#[test]
fn a_refused_delivery_is_a_failure_of_its_job() {
    let mut definition = with_webhook("deploy", false);
    definition.job.alerts = vec![webhook(AlertKind::Failed)];
    let mut world = World::with_job(&definition);
    for (level, outcome) in [
        (level::JOB_HEALTH - 1, "refused"),
        (level::HIGHEST, "ignored"),
        (level::HIGHEST, "refused"),
    ] {
        let event = TriggerEvent {
            outcome: outcome.into(),
            detail: "no date".into(),
            ..Default::default()
        };
        let sent = Delivery { event: Some(event), ..delivery(1) };
        world.apply_at(level, deliver("deploy", sent), (1, 1));
    }
    assert_eq!(summaries(&world), ["a delivery to the webhook has started no run: no date"]);
}

#[test]
fn a_request_without_the_secret_sends_a_message_and_starts_no_job() {
    let mut definition = with_webhook("deploy", false);
    let mut rollback = webhook(AlertKind::Failed);
    rollback.target = model::definition::AlertTarget::Job(job("rollback").id());
    definition.job.alerts = vec![webhook(AlertKind::Failed), rollback];
    let mut world = World::with_job(&job("rollback"));
    world.accept(apply(&definition));

    let event = TriggerEvent { outcome: "unsigned".into(), ..Default::default() };
    world.accept(deliver("deploy", Delivery { event: Some(event), ..delivery(0) }));
    assert_eq!(summaries(&world).len(), 1);
    assert!(world.live_runs().is_empty());
}

#[test]
fn default_receivers_hear_of_a_delivery_that_lacks_the_rights() {
    let mut world = World::with_node();
    world.accept(set_default("ops", true));
    world.accept(create_token(0, 0));
    world.accept(apply_with("t0", &with_webhook("deploy", false)));
    world.accept(revoke_token(0));
    world.accept(deliver("deploy", delivery(1)));
    assert_eq!(summaries(&world), ["a delivery to the webhook has started no run"]);
}

/// The job `load`, whose watch has started the runs 2 to 4 for three keys.
fn after_three_keys() -> World {
    let mut definition = job("load");
    let list = TaskSpec { name: "list".into(), ..TaskSpec::new(vec!["ls".into()]) };
    definition.job.tasks.push(list);
    definition.params = vec![ParamSpec {
        name: "file".into(),
        kind: ParamType::String,
        default: None,
        choices: Vec::new(),
        description: String::new(),
    }];
    definition.watch = Some(Box::new(Watch {
        task: "list".into(),
        param: "file".into(),
        every_ms: 1_000,
        alert_after_failures: 3,
        ..Watch::default()
    }));

    let mut world = World::with_job(&definition);
    world.accept(set_default("ops", true));
    world.time_ms += 1_000;
    let keys = ["a", "b", "c"].map(str::to_owned).to_vec();
    let look = Look { run: 1, keys, is_last: true, ..Look::default() };
    for kind in [change_triggers::Kind::StartLook(true), change_triggers::Kind::Look(look)] {
        let change = ChangeTriggers { job: "load".into(), kind: Some(kind), offset_s: 0 };
        world.accept(Kind::ChangeTriggers(Box::new(change)));
    }
    world
}

#[test]
fn a_recovery_names_the_keys_that_have_failed_until_they_are_repaired() {
    let mut world = after_three_keys();
    let again = JobSpec {
        actor: "user:ann".into(),
        ..JobSpec::clone(&world.state.run(RunId(2)).unwrap().spec)
    };
    world.end(2, FAILURE);
    world.end(3, FAILURE);
    world.state = restored(&world.state, 100);
    world.end(4, SUCCESS);
    let expected = "run 4 succeeded, but the failed runs of other keys still need a rerun: 2, 3;";
    assert!(summaries(&world)[1].starts_with(expected), "{:?}", summaries(&world));

    let job = proto::encode_job(&again);
    world.accept(Kind::SubmitJob(SubmitJob { job, ..SubmitJob::default() }));
    world.end(5, SUCCESS);
    let triggers = world.state.triggers().values().next().unwrap();
    assert!(triggers.failed_keys.iter().map(|failed| failed.run).eq([3]));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 50, ..ProptestConfig::default() })]

    #[test]
    fn a_key_counts_as_failed_until_any_run_of_it_succeeds(
        of_watch in any::<[bool; 3]>(),
        by_hand in prop::collection::vec((0..3u64, any::<bool>()), 0..8),
    ) {
        let mut world = after_three_keys();
        let mut jobs = Vec::new();
        let mut failed = Vec::new();
        for (run, succeeds) in (2..=4u64).zip(of_watch) {
            let spec = JobSpec::clone(&world.state.run(RunId(run)).unwrap().spec);
            jobs.push(proto::encode_job(&JobSpec { actor: "user:ann".into(), ..spec }));
            world.end(run, if succeeds { SUCCESS } else { FAILURE });
            if !succeeds {
                failed.push(run);
            }
        }

        for (key, succeeds) in by_hand {
            let job = jobs[key as usize].clone();
            world.accept(Kind::SubmitJob(SubmitJob { job, ..SubmitJob::default() }));
            world.end(world.state.last_run().0, if succeeds { SUCCESS } else { FAILURE });
            if succeeds {
                failed.retain(|run| *run != key + 2);
            }
            let read = restored(&world.state, 100);
            let keys = read.triggers().values().flat_map(|triggers| &triggers.failed_keys);
            prop_assert_eq!(Vec::from_iter(keys.map(|key| key.run)), failed.clone());
        }
    }
}

#[test]
fn a_recovery_names_the_deliveries_that_have_failed() {
    let mut definition = with_webhook("load", false);
    definition.params = vec![ParamSpec {
        name: "file".into(),
        kind: ParamType::String,
        default: None,
        choices: Vec::new(),
        description: String::new(),
    }];
    definition.webhook.as_mut().unwrap().params = vec![("file".into(), "${body}".into())];
    let mut world = World::with_job(&definition);
    world.accept(set_default("ops", true));
    for key in [1, 2] {
        let params = vec![proto::job::Variable { name: "file".into(), value: key.to_string() }];
        world.accept(deliver("load", Delivery { params, ..delivery(key) }));
    }
    world.end(1, FAILURE);
    world.end(2, SUCCESS);
    assert!(summaries(&world)[1].contains("still need a rerun: 1"), "{:?}", summaries(&world));
}
