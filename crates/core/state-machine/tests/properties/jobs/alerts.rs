//! Alerts and their receivers.

use model::definition::AlertKind::{self, Failed, Late, Missed, Printed, Recovered};
use model::definition::{Alert, AlertTarget};
use model::{RunId, SecretRef, level};
use proto::record::{EndWebhook, FailWebhook, command::Kind};

use super::support::*;
use crate::steps::{create_token, lose, report, revoke_token};
use crate::world::{World, rendered, restored};

fn start(on: AlertKind, job: &str) -> Alert {
    Alert::new(on, AlertTarget::Job(job.parse().unwrap()))
}

/// Raises one alert of each kind.
fn go_wrong_and_recover(world: &mut World) {
    world.tick_with_deadline(1, 2_500);
    world.tick([2]);
    look(world, 2_500);
    world.end(1, FAILURE);
    for second in [3, 4] {
        world.tick([second]);
        world.end(world.state.last_run().0, SUCCESS);
    }
    assert_eq!(world.raised(), [(2, Missed), (1, Late), (1, Failed), (3, Recovered)]);
}

#[test]
fn each_kind_of_alert_reaches_only_its_own_webhook() {
    for (kind, tick_ms) in [(Missed, 2_000), (Late, 1_000), (Failed, 1_000), (Recovered, 3_000)] {
        let mut world = World::with_job(&nightly(|schedule| schedule.alerts = vec![webhook(kind)]));
        go_wrong_and_recover(&mut world);
        let waiting: Vec<_> = world.state.webhooks().after(0).collect();
        let [one] = waiting[..] else { panic!("{waiting:?}") };
        assert_eq!((&*one.job, &*one.kind, one.tick_ms), ("nightly", kind.name(), tick_ms));
        assert!(one.url.ends_with(kind.name()) && !one.allow_loopback, "{one:?}");
    }
}

#[test]
fn only_a_success_with_output_from_any_element_is_told_as_printed() {
    for (output_bytes, how, expected) in [(0, SUCCESS, 0), (1, SUCCESS, 1), (1, FAILURE, 0)] {
        let mut definition = nightly(|schedule| schedule.alerts = vec![webhook(Printed)]);
        let array = model::ArraySpec { first: 0, last: 1, step: 1, parallel_max: 0 };
        definition.job.tasks[0].array = Some(array);
        let mut world = World::with_job(&definition);
        world.tick([1]);
        world.place(1, 1);
        let Some(Kind::Report(mut ended)) = report(&world.state, 0, 0, SUCCESS, false) else {
            unreachable!()
        };
        ended.ends[0].outcome.as_mut().unwrap().output_bytes = output_bytes;
        world.accept(Kind::Report(ended));
        assert_eq!(rendered(&restored(&world.state, 100)), rendered(&world.state));

        world.end(1, how);
        let kinds = Vec::from_iter(world.state.webhooks().after(0).map(|one| one.kind.as_str()));
        assert_eq!(kinds, vec!["printed"; expected]);
    }
}

#[test]
fn each_kind_of_alert_can_start_a_job_that_is_told_about_it() {
    for (kind, of_run) in [(Missed, "1"), (Late, "1"), (Failed, "1"), (Recovered, "2")] {
        let definition = nightly(|schedule| schedule.alerts = vec![start(kind, "page")]);
        let mut world = World::with_job(&definition);
        world.accept(apply(&job("page")));
        go_wrong_and_recover(&mut world);
        let [page] = world.live_runs()[..] else { panic!("{:?}", world.live_runs()) };
        let run = world.state.run(RunId(page)).unwrap();
        for (name, value) in [("KIND", kind.name()), ("JOB", "nightly"), ("RUN", of_run)] {
            let env = &run.spec.tasks[0].env;
            assert!(env.contains(&(format!("ALERT_{name}"), value.into())), "{env:?}");
        }
    }
}

#[test]
fn a_job_that_is_its_own_alert_does_not_loop() {
    let definition = nightly(|schedule| schedule.alerts = vec![start(Failed, "nightly")]);
    let mut world = World::with_job(&definition);
    world.tick([1]);
    for run in [1, 2] {
        world.end(run, FAILURE);
    }
    assert_eq!((world.raised(), world.live_runs()), (vec![(1, Failed)], vec![]));
}

#[test]
fn an_alert_starts_only_a_job_of_the_same_owner_with_a_valid_author() {
    let mut of_bob = job("page");
    of_bob.job.owner = "bob".into();
    let revoked = vec![create_token(0, 0), apply_with("t0", &job("page")), revoke_token(0)];
    for commands in [vec![], vec![apply(&of_bob)], revoked] {
        let definition = nightly(|schedule| schedule.alerts = vec![start(Failed, "page")]);
        let mut world = World::with_job(&definition);
        for command in commands {
            world.accept(command);
        }
        world.tick([1]);
        world.end(1, FAILURE);
        assert!(world.has_lost_an_alert() && world.live_runs().is_empty());
    }
}

/// Whether a missed tick starts `page`, as an admin has changed it. The schedule runs as `ann`, and
/// was applied with a token that also allows `pager`.
fn starts_page(level: u32, is_revoked: bool, change: impl FnOnce(&mut model::JobSpec)) -> bool {
    let mut world = World::with_node();
    let Kind::CreateToken(mut create) = create_token(0, 0) else { unreachable!() };
    create.token.as_mut().unwrap().run_as = vec!["ann".into(), "pager".into()];
    let mut definition = nightly(|schedule| schedule.alerts = vec![start(Missed, "page")]);
    let mut page = job("page");
    definition.job.run_as = "ann".into();
    page.job.run_as = "ann".into();
    change(&mut page.job);
    let commands = [Kind::CreateToken(create), apply_with("t0", &definition), apply(&page)];
    for command in commands.into_iter().chain(is_revoked.then(|| revoke_token(0))) {
        world.accept(command);
    }
    world.apply_at(level, world.proposal(1_000, vec![lost(1, 1)]), (1, 1));
    assert_eq!(world.has_lost_an_alert(), world.live_runs().is_empty());
    assert_eq!(world.has_lost_an_alert(), !world.schedule().undelivered.is_empty());
    !world.has_lost_an_alert()
}

#[test]
fn an_alert_starts_a_job_only_as_a_user_that_the_author_of_its_schedule_has() {
    let starts = |level, is_revoked| {
        ["ann", "pager", "root", ""]
            .map(|user| starts_page(level, is_revoked, |job| job.run_as = user.into()))
    };
    assert_eq!(starts(level::HIGHEST, false), [true, true, false, false]);
    assert_eq!(starts(level::HIGHEST, true), [true, false, false, false]);
    assert_eq!(starts(level::ALERTS - 1, false), [true; 4], "older batches replay as they were");
}

#[test]
fn an_alert_starts_no_job_with_the_secret_of_another_owner() {
    for (owner, starts) in [("ann", true), ("admin", false)] {
        let secret = SecretRef { name: "db".into(), owner: owner.into() };
        let with_secret =
            |job: &mut model::JobSpec| job.tasks[0].named_secrets.push(("DB".into(), secret));
        assert_eq!(starts_page(level::HIGHEST, false, with_secret), starts, "{owner}");
    }
}

#[test]
fn a_hundred_webhooks_of_a_job_wait_until_they_are_delivered_or_given_up() {
    let mut world = World::with_job(&nightly(|schedule| schedule.alerts = vec![webhook(Missed)]));
    world.record(model::Trigger::Schedule, 1..=101);
    assert!(!world.has_lost_an_alert());
    world.tick([102]);
    assert!(world.has_lost_an_alert());
    for (id, error, is_lost) in [(1, "", false), (2, "timed out", true), (2, "timed out", false)] {
        world.accept(Kind::EndWebhook(EndWebhook { id, error: error.into() }));
        assert_eq!(world.has_lost_an_alert(), is_lost);
    }
    world.tick([103]);
    assert!(world.state.webhooks().after(0).map(|webhook| webhook.id).eq(3..=101));
}

#[test]
fn a_schedule_remembers_each_receiver_that_its_last_alert_has_not_reached() {
    let alerts = vec![webhook(Missed), Alert { on: Missed, ..webhook(Late) }];
    let mut world = World::with_job(&nightly(|schedule| schedule.alerts = alerts));
    world.tick(1..=4);
    let end = |id, error: &str| Kind::EndWebhook(EndWebhook { id, error: error.into() });
    let fail = |id, error: &str| Kind::FailWebhook(FailWebhook { id, error: error.into() });
    let without_it = apply(&nightly(|schedule| schedule.alerts = vec![webhook(Late)]));
    // Those with odd ids go to the first receiver.
    for (command, expected) in [
        (fail(1, "400"), &[("400", true)][..]),
        (end(2, ""), &[("400", true)]),
        (end(1, "410"), &[("410", false)]),
        (fail(4, "503"), &[("410", false), ("503", true)]),
        (end(4, ""), &[("410", false)]),
        (fail(4, "too late"), &[("410", false)]),
        (without_it, &[]),
        (fail(3, "400"), &[]),
    ] {
        world.accept(command);
        let noted = world.schedule().undelivered.iter().map(|one| (&*one.error, one.is_retried));
        assert_eq!(noted.collect::<Vec<_>>(), expected);
        assert_eq!(rendered(&restored(&world.state, 100)), rendered(&world.state));
    }
    for command in [fail(6, "400"), end(6, "410")] {
        world.apply_at(level::ALERTS - 1, command, (1, 1));
        assert!(world.schedule().undelivered.is_empty(), "older batches replay as they were");
    }
}

#[test]
fn a_pause_for_the_authors_rights_sends_the_failed_messages_and_starts_no_job() {
    for (level, is_paused, expected) in
        [(level::HIGHEST, false, 1), (level::HIGHEST, true, 0), (level::JOB_HEALTH - 1, false, 0)]
    {
        let alerts = vec![webhook(Failed), start(Failed, "page")];
        let mut world = World::with_job(&job("page"));
        world.accept(create_token(0, 0));
        world.accept(apply_with("t0", &nightly(|schedule| schedule.alerts = alerts)));
        world.accept(set_paused(is_paused));
        world.apply_at(level, revoke_token(0), (1, 1));

        let messages = Vec::from_iter(world.state.webhooks().after(0));
        assert_eq!(messages.len(), expected, "{messages:?}");
        for message in messages {
            assert_eq!(message.kind, "failed");
            assert!(message.summary.starts_with("the schedule is paused: the token `n0`"));
        }
        assert!(world.live_runs().is_empty());
    }
}

#[test]
fn the_alert_of_a_lost_run_says_what_happened_to_its_node() {
    for (level, words) in [
        (level::HIGHEST, "run 1 lost: node "),
        (level::SAFE_DEFAULTS - 1, "run 1 lost: its processes"),
    ] {
        let mut definition = nightly(|_| ());
        definition.job.tasks[0].on_lost = model::OnLost::Fail;
        let mut world = World::with_job(&definition);
        world.tick([1]);
        world.place(1, 1);
        world.apply_at(level, lose(&world.state, 0, false).unwrap(), (1, 1));
        assert!(world.alerts[0].summary.starts_with(words), "{:?}", world.alerts);
    }
}
