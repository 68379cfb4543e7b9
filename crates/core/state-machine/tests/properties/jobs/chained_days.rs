//! The days of a job that the ticks of another one start.

use model::definition::{Alert, AlertKind, AlertTarget, ParamSpec, ParamType};
use model::{JobSpec, RunId};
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

proptest! {
    #![proptest_config(ProptestConfig { cases: 50, ..ProptestConfig::default() })]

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
