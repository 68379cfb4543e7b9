//! Property tests: for any sequence of commands the invariants hold, every element ends exactly
//! once and fences only grow. A second machine that applies the same batches, from the beginning or
//! from a snapshot, ends up in the same state.

#![allow(clippy::unwrap_used)]

mod absent;
mod access;
mod allocation;
mod checkpoints;
mod clocks;
mod damaged;
mod degraded;
mod drained;
mod full;
mod graphs;
mod held;
mod images;
mod jobs;
mod kept;
mod members;
mod naive;
mod pages;
mod polls;
mod reboots;
mod recovered;
mod refused;
mod reruns;
mod steps;
mod store;
mod world;

use model::{RunId, TaskSpec, TaskState, level};
use proptest::prelude::*;
use proto::record::{self, Batch, Header, command::Kind};
use state_machine::{Answer, State};
use steps::{cancel, create_token, place, register, report, revoke_token, step, submit};
use world::{World, rendered, restored};

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn invariants_hold_for_any_command_sequence(steps in prop::collection::vec(step(), 1..120)) {
        let mut world = World::default();
        let create = record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 };
        world.apply(Kind::CreateCluster(create), (1, 1));
        for step in steps {
            world.step(step);
        }
        world.finish();

        let mut second = State::new();
        for (i, batch) in world.batches.iter().enumerate() {
            second.apply(i as u64 + 1, (1, 1), batch);
        }
        prop_assert_eq!(format!("{second:?}"), format!("{:?}", world.state));
    }

    #[test]
    fn a_machine_restored_from_a_snapshot_behaves_like_the_original(
        steps in prop::collection::vec(step(), 1..120),
        cut in any::<prop::sample::Index>(),
    ) {
        let mut world = new_cluster();
        for step in steps {
            world.step(step);
        }
        world.finish();

        let cut = cut.index(world.batches.len());
        let (before, after) = world.batches.split_at(cut);
        let mut first = State::new();
        for (batch, index) in before.iter().zip(1..) {
            first.apply(index, (1, 1), batch);
        }
        let mut second = restored(&first, 100);
        for (batch, index) in after.iter().zip(cut as u64 + 1..) {
            let (one, other) = (first.apply(index, (1, 1), batch), second.apply(index, (1, 1), batch));
            prop_assert_eq!(format!("{one:?}"), format!("{other:?}"), "batch {}", index);
            naive::check(&second);
            if index % 16 == 0 {
                prop_assert_eq!(rendered(&first), rendered(&second), "after batch {}", index);
            }
        }
        prop_assert_eq!(rendered(&first), rendered(&second));
    }
}

fn new_cluster() -> World {
    let mut world = World::default();
    let create = record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 };
    world.apply(Kind::CreateCluster(create), (1, 1));
    world
}

#[test]
fn an_idempotency_key_repeats_its_answer_and_refuses_another_payload() {
    let mut world = new_cluster();
    let run = RunId(1);
    let first = world.apply(submit(3, 1, 7, 0), (1, 1));
    assert_eq!(first, [Answer::Submitted { run, already_existed: false }]);
    let again = world.apply(submit(3, 1, 7, 0), (1, 1));
    assert_eq!(again, [Answer::Submitted { run, already_existed: true }]);
    let other = world.apply(submit(4, 1, 7, 0), (1, 1));
    assert_eq!(other, [Answer::Refused(state_machine::Refusal::KeyUsed { run })]);
    assert_eq!(world.state.last_run(), run);
}

#[test]
fn expected_files_join_their_job_once_all_control_nodes_know_them() {
    const WITH_SCRIPT: u16 = 6;
    for (level, is_expected) in [(level::PREVIOUS, false), (level::HIGHEST, true)] {
        let create = record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 };
        let kinds = [Kind::CreateCluster(create), submit(1, 1, 0, WITH_SCRIPT)];
        let header = Header { leader_term: 1, leader_node: 1, level, ..Default::default() };
        let commands = kinds.map(|kind| record::Command { kind: Some(kind) }).into();
        let mut state = State::new();
        state.apply(1, (1, 1), &Batch { header: Some(header), commands });

        for state in [&state, &restored(&state, 100)] {
            assert_eq!(state.run(RunId(1)).unwrap().spec.has_expected_files(), is_expected);
        }
    }
}

#[test]
fn a_token_exists_until_it_is_revoked_or_expires() {
    let mut world = new_cluster();
    let there = |world: &World, id: &str| world.state.tokens().get(id).is_some();
    let made = world.apply(create_token(0, 0), (1, 1));
    assert_eq!(made, [Answer::TokenCreated { expires_ms: 0 }]);
    // One token with the same id, and one with the same name.
    for which in [0, 1] {
        let name = "n0".to_owned();
        let there = Answer::Refused(state_machine::Refusal::TokenThere { name });
        assert_eq!(world.apply(create_token(which, 0), (1, 1)), [there]);
    }
    let Answer::TokenCreated { expires_ms } = world.apply(create_token(2, 100), (1, 1))[0] else {
        panic!("the token was refused");
    };
    assert_eq!(expires_ms, world.state.time_ms() + 100);
    assert_eq!(world.state.next_timer_ms(), Some(expires_ms), "the leader has to advance the time");
    world.time_ms = expires_ms - 2;
    world.apply(Kind::AdvanceTime(record::AdvanceTime::default()), (1, 1));
    assert!(there(&world, "t2"));
    world.apply(Kind::AdvanceTime(record::AdvanceTime::default()), (1, 1));
    assert!(!there(&world, "t2") && there(&world, "t0"));
    assert_eq!(world.apply(revoke_token(0), (1, 1)), [Answer::TokenRevoked]);
    let unknown = Answer::Refused(state_machine::Refusal::UnknownToken { id: "t0".into() });
    assert_eq!(world.apply(revoke_token(0), (1, 1)), [unknown]);
    // The name can be used again.
    assert!(matches!(world.apply(create_token(1, 0), (1, 1))[..], [Answer::TokenCreated { .. }]));
}

#[test]
fn changes_are_recorded_for_the_audit_log() {
    let mut world = new_cluster();
    let because = || Some(proto::job::Because { actor: "user:ann".into(), reason: "why".into() });
    let from = || Some(record::RequestSource { token: "t1".into(), address: "127.0.0.1:9".into() });
    world.apply(submit(5, 1, 0, 0), (1, 1));
    world.index += 1;
    let ordinals = vec![record::Range { first: 1, last: 2 }];
    let cancel = record::Cancel {
        run: 1,
        task: Some(0),
        ordinals,
        because: because(),
        from: from(),
        force: false,
    };
    let note = record::AuditEntry {
        action: "purge".into(),
        on: "all".into(),
        because: because(),
        from: from(),
        purge: Some(record::RunFilter::default()),
    };
    let commands = [
        Kind::Cancel(cancel),
        Kind::AuditEntry(note),
        Kind::AuditEntry(record::AuditEntry::default()),
    ];
    let commands = commands.map(|kind| record::Command { kind: Some(kind) }).into();
    let header = Header { leader_term: 1, leader_node: 1, incarnation: 1, ..Header::default() };
    let batch = Batch { header: Some(header), commands };
    let applied = world.state.apply(world.index, (1, 1), &batch);
    let rendered = applied.events.iter().filter_map(|event| match event {
        state_machine::Event::Changed(change) => Some(format!(
            "{} {}: {} {}, {} {}",
            change.actor, change.reason, change.action, change.on, change.token, change.address
        )),
        _ => None,
    });
    let expected = [
        "user:ann why: cancel 1/main[8-11], t1 127.0.0.1:9",
        "user:ann why: purge all, t1 127.0.0.1:9",
    ];
    assert_eq!(rendered.collect::<Vec<_>>(), expected);
    assert!(matches!(applied.answers[..], [_, Answer::Noted, Answer::Refused(_)]));
    let purge = applied.events.iter().find_map(|event| match event {
        state_machine::Event::Purge(runs) => Some(runs.ended_before_ms),
        _ => None,
    });
    assert_eq!(purge, Some(world.state.time_ms() + 1), "runs that end later are not purged");
}

#[test]
fn allocations_never_exceed_the_capacity_of_a_node() {
    let mut world = new_cluster();
    world.apply(register(0, 0, 2), (1, 1));
    world.apply(submit(9, 1, 0, 0), (1, 1));
    let kind = place(&world.state, 0, 0, 3, false, false).unwrap();
    assert_eq!(world.apply(kind, (1, 1)), [Answer::Placed { count: 0 }]);
    let kind = place(&world.state, 0, 0, 2, false, false).unwrap();
    assert_eq!(world.apply(kind, (1, 1)), [Answer::Placed { count: 2 }]);
    let kind = place(&world.state, 0, 0, 4, true, false).unwrap();
    assert_eq!(world.apply(kind, (1, 1)), [Answer::Placed { count: 4 }]);
}

#[test]
fn a_new_supervisor_voids_the_old_epoch_and_returns_its_attempts() {
    let mut world = new_cluster();
    world.apply(register(0, 0, 2), (1, 1));
    world.apply(submit(2, 1, 0, 0), (1, 1));
    let kind = place(&world.state, 0, 0, 2, false, false).unwrap();
    world.apply(kind, (1, 1));
    let late = report(&world.state, 0, 0, 1, false).unwrap();
    assert_eq!(world.apply(register(0, 1, 2), (1, 1)), [Answer::Registered { epoch: 2 }]);
    let task = &world.state.run(RunId(1)).unwrap().tasks[0];
    assert_eq!((task.queued.len(), task.live.len()), (2, 0));
    assert!(matches!(
        world.apply(late, (1, 1))[..],
        [Answer::Refused(state_machine::Refusal::StaleEpoch { current: 2, given: 1, .. })]
    ));
}

#[test]
fn a_task_that_kills_its_supervisor_stops_after_its_losses() {
    let mut world = new_cluster();
    world.apply(register(0, 0, 1), (1, 1));
    world.apply(submit(1, 1, 0, 0), (1, 1));
    let mut lives = 0;
    while !world.state.runs().is_empty() {
        let kind = place(&world.state, 0, 0, 1, false, false).unwrap();
        world.apply(kind, (1, 1));
        lives += 1;
        world.apply(register(0, lives, 1), (1, 1));
    }
    assert_eq!(u32::from(lives), TaskSpec::LOSSES_MAX_DEFAULT + 1);
}

#[test]
fn a_newer_level_is_not_applied() {
    let header = Header { level: level::HIGHEST + 1, ..Header::default() };
    let bytes = state_machine::encode(&Batch { header: Some(header), commands: vec![] });
    let error = state_machine::decode(5, &bytes).unwrap_err();
    assert!(error.to_string().contains("newer version"), "{error}");
    assert!(state_machine::decode(5, b"\xff\xff").is_err());
}

#[test]
fn failures_carried_over_by_a_rerun_do_not_terminate_its_elements() {
    let mut world = new_cluster();
    world.apply(register(0, 0, 3), (1, 1));
    // One of 4 elements may fail. The rerun repeats two elements, carries over two failures, and
    // has a parallel limit of 2.
    let Kind::SubmitJob(mut again) = submit(4, 1, 0, 24 + 3) else { unreachable!() };
    let ordinals = vec![record::Range { first: 0, last: 1 }];
    let carried_over = vec![record::StateCount { state: "failed".into(), count: 2 }];
    let tasks =
        vec![record::RerunTask { ordinals, carried_over, failure: None, ..Default::default() }];
    again.rerun = Some(record::Rerun { of: 1, tasks });
    world.apply(Kind::SubmitJob(again), (1, 1));
    for left in [1, 0] {
        let kind = place(&world.state, 0, 0, 1, false, false).unwrap();
        assert_eq!(world.apply(kind, (1, 1)), [Answer::Placed { count: 1 }]);
        let succeeded = report(&world.state, 0, 0, 1, false).unwrap();
        world.apply(succeeded, (1, 1));
        let waiting = world.state.run(RunId(1)).map_or(0, |run| run.tasks[0].waiting());
        assert_eq!(waiting, left, "a success does not terminate other elements");
    }
}

#[test]
fn failures_carried_over_by_a_rerun_do_not_count_against_its_limit() {
    let mut world = new_cluster();
    world.apply(register(0, 0, 3), (1, 1));
    // One of 4 elements may fail. The original run had two failures, which do not count here.
    let Kind::SubmitJob(mut again) = submit(4, 1, 0, 24) else { unreachable!() };
    let ordinals = vec![record::Range { first: 0, last: 1 }];
    let carried_over = vec![record::StateCount { state: "failed".into(), count: 2 }];
    let tasks =
        vec![record::RerunTask { ordinals, carried_over, failure: None, ..Default::default() }];
    again.rerun = Some(record::Rerun { of: 1, tasks });
    world.apply(Kind::SubmitJob(again), (1, 1));
    let kind = place(&world.state, 0, 0, 1, false, false).unwrap();
    world.apply(kind, (1, 1));
    let failed = report(&world.state, 0, 0, 3, false).unwrap();
    world.apply(failed, (1, 1));
    assert_eq!(world.state.run(RunId(1)).map(|run| run.tasks[0].waiting()), Some(1));
}

#[test]
fn an_attempt_cancelled_while_its_start_is_refused_ends_as_canceled() {
    let mut world = new_cluster();
    world.apply(register(0, 0, 2), (1, 1));
    world.apply(submit(2, 1, 0, 0), (1, 1));
    let kind = place(&world.state, 0, 0, 1, false, false).unwrap();
    world.apply(kind, (1, 1));
    world.apply(cancel(&world.state, 0, 0, 0), (1, 1));
    let lacked = report(&world.state, 0, 0, 7, false).unwrap();
    world.apply(lacked, (1, 1));
    let ended = world.state.run(RunId(1)).unwrap().tasks[0].ended.clone();
    assert_eq!(ended, [(TaskState::Canceled, 1)].into());
}
