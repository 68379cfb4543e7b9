//! Alerts of any run, chains of jobs, and what the cluster keeps about alerts.

use model::definition::AlertKind::{self, Failed, Succeeded};
use model::definition::{Alert, AlertTarget};
use model::job::alerts::Format;
use model::{Actor, Cause, JobDefinition, RunId, level};
use proptest::prelude::*;
use proto::record::{self, EndWebhook, command::Kind};
use state_machine::Answer;

use super::support::*;
use crate::world::{World, rendered, restored};

fn alert(on: AlertKind, receiver: &str) -> Alert {
    let mut alert = Alert::new(on, AlertTarget::parse(receiver, |_| Format::Webhook).unwrap());
    alert.author.owner = "ann".into();
    alert
}

fn with_alerts(mut definition: JobDefinition, alerts: &[(AlertKind, &str)]) -> JobDefinition {
    definition.job.alerts = alerts.iter().map(|(on, receiver)| alert(*on, receiver)).collect();
    definition
}

fn submit(world: &mut World, definition: &JobDefinition) -> u64 {
    let job = proto::encode_job(&definition.job);
    match world.accept(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() })) {
        Answer::Submitted { run, .. } => run.0,
        other => panic!("{other:?}"),
    }
}

/// The messages that wait, each as its run, its kind, its receiver and its schedule.
fn waiting(world: &World) -> Vec<String> {
    let all = world.state.webhooks().after(0);
    all.map(|one| format!("{} {} {} {}", one.run, one.kind, one.url, one.schedule)).collect()
}

#[test]
fn a_run_tells_of_its_failure_or_success_but_not_of_a_cancel() {
    let mut world = World::with_node();
    let definition = with_alerts(job(""), &[(Failed, "ops"), (Succeeded, "a@example.org")]);
    let [failed, succeeded, canceled] = [(); 3].map(|()| submit(&mut world, &definition));
    world.end(failed, FAILURE);
    world.end(succeeded, SUCCESS);
    world.accept(cancel(canceled));
    assert_eq!(waiting(&world), ["1 failed receiver:ops ", "2 succeeded mail:a@example.org "]);
}

#[test]
fn a_cancel_by_somebody_else_sends_the_messages_of_a_failure_and_starts_no_job() {
    let mut world = World::with_job(&job("next"));
    let definition = with_alerts(job(""), &[(Failed, "ops"), (Failed, "job:next")]);
    for actor in ["user:ann", "schedule", "run:9", "user:root"] {
        let run = submit(&mut world, &definition);
        let because = Some(Cause::new(Actor::parse(actor), "too big").into());
        world.accept(Kind::Cancel(record::Cancel { run, because, ..Default::default() }));
    }
    let said = Vec::from_iter(world.state.webhooks().after(0).map(|one| one.summary.clone()));
    assert_eq!(said, ["run 4 was canceled by user:root: too big"]);
    assert!(world.live_runs().is_empty());
}

/// Lets these actors cancel the first elements of an array of four, one each, and the others succeed. Returns each
/// message as its receiver and its summary.
fn after_cancels_of_parts(level: u32, actors: &[&str]) -> Vec<String> {
    let (any_end, failure) = ("end@example.org", "fail@example.org");
    let alerts = [(Failed, any_end), (Succeeded, any_end), (Failed, failure), (Failed, "job:next")];
    let mut definition = with_alerts(job(""), &alerts);
    let array = model::ArraySpec { first: 0, last: 3, step: 1, parallel_max: 0 };
    definition.job.tasks[0].array = Some(array);
    let mut world = World::with_job(&job("next"));
    let run = submit(&mut world, &definition);

    for (actor, at) in actors.iter().zip(0..) {
        let because = Some(Cause::new(Actor::parse(*actor), "").into());
        let ordinals = vec![record::Range { first: at, last: at }];
        let cancel = record::Cancel { run, ordinals, because, ..Default::default() };
        world.apply_at(level, Kind::Cancel(cancel), (1, 1));
        world.state = restored(&world.state, 100);
    }
    (actors.len()..4).for_each(|_| world.end(run, SUCCESS));
    assert!(world.live_runs().is_empty());
    world.state.webhooks().after(0).map(|one| format!("{} {}", one.url, one.summary)).collect()
}

#[test]
fn a_cancel_of_a_part_is_not_remembered_below_its_level() {
    assert_eq!(
        after_cancels_of_parts(level::JOB_HEALTH - 1, &["user:root"]),
        ["mail:end@example.org run 1 has ended, and a part of it was canceled"]
    );
}

#[test]
fn a_schedule_covers_its_ticks_and_the_job_all_runs_but_none_twice() {
    let of_ticks = nightly(|schedule| schedule.alerts = vec![alert(Failed, "ticks")]);
    let of_all = with_alerts(of_ticks.clone(), &[(Failed, "all"), (Succeeded, "all")]);
    for (definition, expected) in [
        (of_ticks, &["1 failed receiver:ticks 1"][..]),
        (
            of_all,
            &["1 failed receiver:ticks 1", "2 succeeded receiver:all 1", "3 failed receiver:all "],
        ),
    ] {
        let mut world = World::with_job(&definition);
        for (second, how) in [(1, FAILURE), (2, SUCCESS)] {
            world.tick([second]);
            world.end(second, how);
        }
        world.accept(backfill([1]));
        world.end(3, FAILURE);
        assert_eq!(waiting(&world), expected);
    }
}

#[test]
fn a_chain_of_jobs_ends_where_it_would_become_a_circle() {
    let mut world = World::with_node();
    for (name, next) in [("a", "job:b"), ("b", "job:c"), ("c", "job:a")] {
        world.accept(apply(&with_alerts(job(name), &[(Succeeded, next)])));
    }
    let first = submit(&mut world, &with_alerts(job(""), &[(Succeeded, "job:a")]));
    world.end(first, SUCCESS);
    for (run, name) in [(2, "a"), (3, "b"), (4, "c")] {
        assert_eq!(world.state.run(RunId(run)).unwrap().spec.name, name);
        world.end(run, SUCCESS);
    }
    assert!(world.live_runs().is_empty() && world.has_lost_an_alert());
    let last = world.state.alerts().ended().next_back().unwrap();
    assert!(last.alert.as_ref().unwrap().error.contains("circle"), "{last:?}");
}

#[test]
fn a_run_starts_no_job_of_another_owner() {
    let mut world = World::with_job(&job("next"));
    let mut of_bob = with_alerts(job("mine"), &[(Succeeded, "job:next")]);
    of_bob.job.alerts[0].author.owner = "bob".into();
    let run = submit(&mut world, &of_bob);
    world.end(run, SUCCESS);
    assert!(world.live_runs().is_empty() && world.has_lost_an_alert());
}

#[test]
fn settings_and_outcomes_survive_a_snapshot_and_outcomes_have_no_url() {
    let mut world = World::with_job(&nightly(|schedule| schedule.alerts = vec![webhook(Failed)]));
    let receiver = Some((&AlertTarget::mail("a@example.org")).into());
    let set = record::SetReceiver { name: "ops".into(), receiver, ..Default::default() };
    world.accept(Kind::SetReceiver(Box::new(set)));
    let server = Some(proto::job::MailServer { host: "mail".into(), ..Default::default() });
    let set = record::SetMailServer { server, ..Default::default() };
    world.accept(Kind::SetMailServer(Box::new(set)));
    for second in [1, 2] {
        world.tick([second]);
        world.end(second, FAILURE);
    }
    let end = |id| Kind::EndWebhook(EndWebhook { id, error: "410".into() });
    world.accept(end(1));
    world.apply_at(level::ALERTS - 1, end(2), (1, 1));
    let ended: Vec<_> = world.state.alerts().ended().collect();
    assert_eq!(ended.len(), 1, "older batches replay as they were");
    assert!(!format!("{ended:?}").contains("alerts.invalid"), "{ended:?}");
    let read = restored(&world.state, 100);
    assert!(read.alerts().receiver("ops").is_some() && read.alerts().mail_server().is_some());
    assert_eq!(rendered(&read), rendered(&world.state));
}

#[test]
fn a_backfill_runs_as_many_ticks_at_once_as_it_asks_for() {
    let mut world = World::with_job(&nightly(|_| {}));
    let Kind::BackfillSchedule(five) = backfill(1..=5) else { unreachable!() };
    world.accept(Kind::BackfillSchedule(record::BackfillSchedule { parallel: 3, ..five }));
    assert_eq!(world.live_runs(), [1, 2, 3]);
    world.end(2, FAILURE);
    assert_eq!(world.live_runs(), [1, 3, 4]);
}

#[test]
fn oauth_for_mail_needs_its_level_and_survives_a_snapshot() {
    let mut world = World::with_node();
    let oauth = proto::job::MailOauth { client_id: "windlass".into(), ..Default::default() };
    let server = proto::job::MailServer { oauth: Some(Box::new(oauth)), ..Default::default() };
    let set = record::SetMailServer { server: Some(server.clone()), ..Default::default() };
    let set = Kind::SetMailServer(Box::new(set));

    let early = world.apply_at(level::MAIL_OAUTH - 1, set.clone(), (1, 1));
    assert!(matches!(early[0], Answer::Refused(_)), "{early:?}");
    world.accept(set);
    assert_eq!(restored(&world.state, 100).alerts().mail_server(), Some(&server));
}

#[test]
fn the_repair_of_a_tick_starts_the_next_job_once() {
    let of_ticks = nightly(|schedule| {
        schedule.alerts = vec![alert(Succeeded, "job:next"), alert(Succeeded, "ops")];
    });
    let of_all = with_alerts(nightly(|_| {}), &[(Succeeded, "job:next")]);
    for (definition, after_repeat) in [(of_ticks, &[3][..]), (of_all, &[3, 5])] {
        let mut world = World::with_job(&definition);
        world.accept(apply(&job("next")));
        world.tick([1]);
        world.end(1, FAILURE);
        world.accept(backfill([1]));
        world.end(2, SUCCESS);
        assert_eq!(world.live_runs(), [3]);
        assert_eq!(waiting(&world), [""; 0]);

        world.accept(backfill([1]));
        world.end(4, SUCCESS);
        assert_eq!(world.live_runs(), after_repeat);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 50, ..ProptestConfig::default() })]

    #[test]
    fn a_cancel_of_a_part_names_the_first_stranger_or_else_reaches_only_mail_about_each_end(
        actors in prop::collection::vec(prop::sample::select(vec!["user:ann", "user:bob", "user:root"]), 1..=4),
    ) {
        let expected = match actors.iter().find(|actor| **actor != "user:ann") {
            Some(actor) => Vec::from(["end", "fail"].map(|to| {
                format!("mail:{to}@example.org a part of run 1 was canceled by {actor}")
            })),
            None => vec!["mail:end@example.org run 1 has ended, and a part of it was canceled".to_owned()],
        };
        prop_assert_eq!(after_cancels_of_parts(level::HIGHEST, &actors), expected);
    }

    #[test]
    fn the_next_job_starts_whenever_a_tick_turns_into_a_success(
        ticks in any::<[bool; 3]>(),
        backfills in prop::collection::vec((0..3usize, any::<bool>()), 1..12),
    ) {
        let chained = nightly(|schedule| schedule.alerts = vec![alert(Succeeded, "job:next")]);
        let mut world = World::with_job(&chained);
        world.accept(apply(&job("next")));

        let mut results: [Option<bool>; 3] = [None; 3];
        let mut expected = 0;
        for (at, succeeds) in ticks.into_iter().enumerate().chain(backfills) {
            let second = at as u64 + 1;
            let before = results[at].replace(succeeds);
            if before.is_none() {
                world.tick([second]);
            } else {
                world.accept(backfill([second]));
            }
            world.end(world.state.last_run().0, if succeeds { SUCCESS } else { FAILURE });
            expected += usize::from(succeeds && before != Some(true));
            prop_assert_eq!(world.live_runs().len(), expected);
        }
    }
}
