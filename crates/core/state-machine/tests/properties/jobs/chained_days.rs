//! The days of a job that the ticks of another one start.

use model::definition::{Alert, AlertKind, AlertTarget, ParamSpec, ParamType};
use model::{JobDefinition, JobSpec, RunId, Source};
use proptest::prelude::*;
use proto::record::{SubmitJob, command::Kind};

use super::default_receivers::set_default;
use super::support::*;
use crate::world::{World, restored};

const DAY_S: u64 = 86_400;

/// The ticks of `nightly` start `next`, which has a date.
fn with_chain() -> World {
    let mut next = job("next");
    next.params = vec![ParamSpec {
        name: "day".into(),
        kind: ParamType::Date,
        default: Some("yesterday".into()),
        choices: Vec::new(),
        description: String::new(),
    }];
    let alert = Alert::new(AlertKind::Succeeded, AlertTarget::Job(next.id()));
    let mut world = World::with_job(&nightly(|schedule| schedule.alerts = vec![alert]));
    world.accept(apply(&next));
    world.accept(set_default("ops", true));
    world
}

/// Lets the tick of a day succeed. Returns the run of `next` that it starts, and a command that repeats that.
fn start_day(world: &mut World, day: u64) -> (u64, Kind) {
    world.tick([(day + 2) * DAY_S]);
    world.end(world.state.last_run().0, SUCCESS);

    let run = world.state.last_run().0;
    let spec = JobSpec::clone(&world.state.run(RunId(run)).unwrap().spec);
    let job = proto::encode_job(&JobSpec { actor: "user:ann".into(), ..spec });
    (run, Kind::SubmitJob(SubmitJob { job, ..SubmitJob::default() }))
}

#[test]
fn a_recovery_names_the_days_that_have_failed() {
    let mut world = with_chain();
    for (day, how) in [(0, FAILURE), (1, SUCCESS)] {
        let (run, _) = start_day(&mut world, day);
        world.end(run, how);
    }
    assert_eq!(
        world.state.webhooks().after(1).next().unwrap().summary,
        "run 4 succeeded, but the failed runs of other days still need a rerun: 2"
    );
}

/// A job that starts the `next` one. A parameter is a date if its default is a relative one.
fn link(name: &str, params: &[(&str, &str)], next: Option<&str>) -> JobDefinition {
    let param = |&(name, default): &(&str, &str)| ParamSpec {
        name: name.into(),
        kind: if default.ends_with("day") { ParamType::Date } else { ParamType::String },
        default: Some(default.into()),
        choices: Vec::new(),
        description: String::new(),
    };
    let mut link = JobDefinition { params: params.iter().map(param).collect(), ..job(name) };
    let start = |next: &str| Alert::new(AlertKind::Succeeded, AlertTarget::Job(job(next).id()));
    link.job.alerts.extend(next.map(start));
    link
}

/// Applies these jobs, and starts the first one by hand.
fn start_chain(links: &[JobDefinition], owner: &str, given: &[(&str, &str)]) -> World {
    let mut world = World::with_node();
    for link in links.iter().rev() {
        world.accept(apply(link));
    }

    let given =
        Vec::from_iter(given.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())));
    let mut spec = links[0].instantiate(&given, model::Moment::default()).unwrap();
    for alert in &mut spec.alerts {
        alert.author.owner = "ann".into();
    }
    spec.owner = owner.into();
    spec.source = Some(Box::new(Source { version: 1, ..Source::default() }));
    world.accept(Kind::SubmitJob(SubmitJob {
        job: proto::encode_job(&spec),
        ..SubmitJob::default()
    }));
    world
}

/// Lets the latest run succeed, and returns the parameters of the one that it starts.
fn hop(world: &mut World) -> Vec<String> {
    let run = world.state.last_run().0;
    world.end(run, SUCCESS);
    let started = restored(&world.state, 100).run(RunId(run + 1)).unwrap().spec.params();
    let mut params = Vec::from_iter(started.iter().map(|(name, value)| format!("{name}={value}")));
    params.sort();
    params
}

#[test]
fn a_tick_reaches_the_end_of_a_chain_and_the_children_on_its_way() {
    let alert = Alert::new(AlertKind::Succeeded, AlertTarget::Job(job("b").id()));
    let mut world = World::with_job(&nightly(|schedule| schedule.alerts = vec![alert]));
    world.accept(apply(&link("c", &[("day", "yesterday")], None)));
    world.accept(apply(&link("b", &[], Some("c"))));
    world.tick([2 * DAY_S]);
    hop(&mut world);

    let inherited = world.state.inheritance(&world.state.run(RunId(2)).unwrap().spec);
    assert_eq!(inherited.tick.map(|tick| tick.at_ms), Some(2 * DAY_S * 1_000));
    assert_eq!(hop(&mut world), ["day=1970-01-02"]);
}

#[test]
fn a_chain_works_on_the_date_that_was_given_by_hand() {
    let links = [
        link("a", &[("day", "today")], Some("b")),
        link("b", &[], Some("c")),
        link("c", &[("dt", "yesterday"), ("upto", "today")], None),
    ];
    let mut world = start_chain(&links, "ann", &[("day", "2026-11-12")]);
    hop(&mut world);
    assert_eq!(hop(&mut world), ["dt=2026-11-11", "upto=2026-11-12"]);
}

#[test]
fn a_value_that_does_not_fit_refuses_the_start() {
    let mut next = link("b", &[("region", "eu")], None);
    next.params[0].choices = vec!["eu".into()];
    let links = [link("a", &[("region", "eu")], Some("b")), next];
    let mut world = start_chain(&links, "ann", &[("region", "us")]);
    world.accept(set_default("ops", true));
    world.end(1, SUCCESS);

    assert_eq!(world.state.last_run(), RunId(1));
    assert!(world.state.webhooks().after(0).any(|one| one.summary.contains("could not start")));
}

#[test]
fn an_older_run_starts_a_job_that_was_renamed_since() {
    let mut world = start_chain(&[link("a", &[], Some("b")), link("b", &[], None)], "ann", &[]);
    let renamed = JobDefinition { renamed_from: "b".into(), ..job("c") };
    world.accept(apply_all(vec![to_apply(&renamed), to_apply(&link("a", &[], Some("c")))]));
    hop(&mut world);
    assert_eq!(world.state.run(RunId(2)).unwrap().spec.name, "c");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 50, ..ProptestConfig::default() })]

    #[test]
    fn a_parameter_passes_along_a_chain_of_one_owner(has_it in any::<bool>(), is_owner in any::<bool>()) {
        let region = [("region", "eu")];
        let links = [
            link("a", &region, Some("b")),
            link("b", &region[..usize::from(has_it)], Some("c")),
            link("c", &region, None),
        ];
        let mut world = start_chain(&links, if is_owner { "ann" } else { "bob" }, &[("region", "us")]);
        hop(&mut world);
        prop_assert_eq!(hop(&mut world), [if is_owner { "region=us" } else { "region=eu" }]);
    }

    #[test]
    fn a_day_counts_as_failed_until_any_run_of_it_succeeds(
        chained in any::<[bool; 3]>(),
        by_hand in prop::collection::vec((0..3usize, any::<bool>()), 1..8),
    ) {
        let mut world = with_chain();
        let mut days = Vec::new();
        let mut failed = Vec::new();
        for (day, succeeds) in (0..3u64).zip(chained) {
            let (run, repeat) = start_day(&mut world, day);
            world.end(run, if succeeds { SUCCESS } else { FAILURE });
            days.push((run, repeat));
            if !succeeds {
                failed.push(run);
            }
        }

        for (day, succeeds) in by_hand {
            let (first, repeat) = days[day].clone();
            world.accept(repeat);
            world.end(world.state.last_run().0, if succeeds { SUCCESS } else { FAILURE });
            if succeeds {
                failed.retain(|run| *run != first);
            }

            let read = restored(&world.state, 100);
            let health = read.jobs().get(&job("next").id()).unwrap().health.as_deref().unwrap();
            prop_assert_eq!(Vec::from_iter(health.failed_days.iter().map(|day| day.run)), failed.clone());
        }
    }
}
