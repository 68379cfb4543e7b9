//! Random notes about stranded runs, compared with a naive account of what the cluster's receivers are owed.

use std::collections::BTreeSet;

use model::definition::AlertTarget;
use model::job::alerts::Trouble;
use model::level;
use proptest::prelude::*;
use proto::record::{NoteTrouble, SetReceiver, command::Kind};
use state_machine::Answer;

use crate::world::{World, rendered, restored};

const HOUR_MS: u64 = 3_600_000;

fn set_receiver(for_cluster: bool) -> Kind {
    let receiver = Some((&AlertTarget::mail("ops@example.org")).into());
    let set = SetReceiver { name: "ops".into(), receiver, for_cluster, ..Default::default() };
    Kind::SetReceiver(Box::new(set))
}

/// Without runs, the trouble is over.
fn note(runs: &BTreeSet<u64>) -> Kind {
    Kind::NoteTrouble(NoteTrouble {
        trouble: Trouble::RunsStranded.to_string(),
        subject: "cluster".into(),
        is_over: runs.is_empty(),
        summary: "words".into(),
        runs: runs.iter().copied().collect(),
        ..NoteTrouble::default()
    })
}

#[test]
fn stranded_runs_need_their_level() {
    let mut world = World::with_node();
    let early = world.apply_at(level::JOB_HEALTH - 1, note(&BTreeSet::from([1])), (1, 1));
    assert!(matches!(early[0], Answer::Refused(_)), "{early:?}");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 50, ..ProptestConfig::default() })]

    #[test]
    fn a_newly_stranded_run_raises_the_alert_again_once_an_hour(
        steps in prop::collection::vec(
            (0..HOUR_MS, prop::bool::weighted(0.9), prop::collection::btree_set(1..6u64, 0..4)),
            1..30,
        ),
    ) {
        let mut world = World::with_node();
        let mut told: Option<(u64, BTreeSet<u64>)> = None;
        let mut expected: Vec<&str> = Vec::new();
        for (wait_ms, has_receiver, runs) in steps {
            world.time_ms += wait_ms;
            world.accept(set_receiver(has_receiver));
            world.accept(note(&runs));

            let now_ms = world.state.time_ms();
            if !has_receiver {
                told = None;
            } else if runs.is_empty() {
                expected.extend(told.take().map(|_| "runs_recovered"));
            } else if told.as_ref().is_none_or(|(ms, known)| ms + HOUR_MS <= now_ms && !runs.is_subset(known)) {
                expected.push("runs_stranded");
                told = Some((now_ms, runs));
            }

            let kinds = Vec::from_iter(world.state.webhooks().after(0).map(|one| one.kind.as_str()));
            prop_assert_eq!(&kinds, &expected);
            let read = restored(&world.state, 100);
            prop_assert_eq!(rendered(&read), rendered(&world.state));
            world.state = read;
        }
    }
}
