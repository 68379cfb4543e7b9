//! Restores and recoveries, including those that are interrupted at each step.

use std::cell::Cell;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use journal::raft;
use model::{ArraySpec, JobSpec, RunId, TaskSpec};
use proto::record::command::Kind;
use proto::record::{self};
use state_machine::{Answer, State};
use tempfile::TempDir;

use super::notes::{Incarnations, Pending};
use super::recover::recover_in;
use super::restore::restore_in;
use super::single_voter::SingleVoterJournal;
use super::steps::last_run_possible;
use super::*;
use node_base::data_dir::DataDir;
use node_base::error::StartError;

/// A node's directory, and a snapshot of its cluster: run 1 with one running and two waiting
/// elements, and a token.
struct Fixture {
    dir: TempDir,
    file: PathBuf,
}

fn node() -> Vec<u8> {
    vec![9; 16]
}

fn config(dir: &Path) -> raft::Config {
    let identity = DataDir::open(dir).unwrap().identity().unwrap().unwrap();
    let dir = dir.join("journal");
    let node = identity.journal_node();
    raft::Config { dir, node, ..raft::Config::default() }
}

async fn state(dir: &Path) -> State {
    let single_voter = SingleVoterJournal::open(config(dir)).await.unwrap();
    let state = single_voter.state.clone();
    single_voter.close().await;
    state
}

fn submit() -> Kind {
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.array = Some(ArraySpec { first: 1, last: 3, step: 1, parallel_max: 0 });
    let job = proto::encode_job(&JobSpec { tasks: vec![task], ..JobSpec::default() });
    Kind::SubmitJob(record::SubmitJob { job, ..Default::default() })
}

fn commands() -> [Kind; 4] {
    let ordinals = vec![record::Range { first: 0, last: 0 }];
    let picks = vec![record::Pick { run: 1, task: 0, ordinals, prefetched: false, borrows: false }];
    let token = record::Token {
        id: "a".into(),
        name: "ci".into(),
        role: "viewer".into(),
        hash: vec![7; 32],
        ..Default::default()
    };
    [
        Kind::RegisterNode(record::RegisterNode {
            node_id: node(),
            capacity: Some(model::Resources { cpu_milli: 4_000, memory_bytes: 1 << 30 }.into()),
            supervisor_id: vec![3; 16],
            ..Default::default()
        }),
        submit(),
        Kind::Place(record::Place { node_id: node(), epoch: 1, picks }),
        Kind::CreateToken(record::CreateToken { token: Some(token), ..Default::default() }),
    ]
}

impl Fixture {
    async fn new() -> Fixture {
        let dir = tempfile::tempdir().unwrap();
        let identity = DataDir::open(dir.path()).unwrap().identity_or_create(uuid::Uuid::new_v4());
        let cluster_id = identity.unwrap().cluster().to_bytes();
        let mut single_voter = SingleVoterJournal::open(config(dir.path())).await.unwrap();
        let found = Kind::CreateCluster(record::CreateCluster { cluster_id, incarnation: 1 });
        for command in std::iter::once(found).chain(commands()) {
            let answer = single_voter.commit(command).await.unwrap();
            assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
        }
        let bytes = crate::fuzz::cluster_snapshot_of(&single_voter.state);
        single_voter.close().await;
        let file = dir.path().join("cluster.snap");
        fs::write(&file, bytes).unwrap();
        fs::create_dir(dir.path().join("output")).unwrap();
        fs::write(dir.path().join("output/1"), "what run 1 wrote").unwrap();
        Fixture { dir, file }
    }

    fn restore(&self, dir: &Path) -> Restore {
        Restore {
            etcd: None,
            file: self.file.clone(),
            data_dir: dir.to_owned(),
            replace: false,
            incarnation: None,
            is_rehearsal: false,
            by: RequestedBy::default(),
        }
    }
}

fn check_recovered(state: &State, incarnation: u16) {
    assert_eq!(state.cluster().unwrap().incarnation, incarnation);
    assert!(state.is_recovering() && state.tokens().get("a").is_some());
    let run = state.run(RunId(1)).unwrap();
    assert_eq!((run.tasks[0].queued.len(), run.tasks[0].live.len()), (2, 1));
    let given = 1_000_000 * u64::from(incarnation - 1);
    assert_eq!(state.last_run(), RunId(given), "above all run ids that may have been assigned");
    assert!(state.nodes().values().all(|node| node.is_lost));
    assert_eq!(state.check_invariants(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_is_restored_into_an_empty_directory() {
    let fixture = Fixture::new().await;
    let dir = tempfile::tempdir().unwrap();
    let restored = restore(fixture.restore(dir.path())).await.unwrap();
    assert_eq!((restored.incarnation, restored.last_run, restored.aside), (2, 1_000_000, None));
    let state = state(dir.path()).await;
    check_recovered(&state, 2);
    assert!(state.applied() > 2_000_000_000, "no index is assigned twice");
    check_finished(dir.path()).unwrap();
    let identity = DataDir::open(dir.path()).unwrap().identity().unwrap().unwrap();
    let former = DataDir::open(fixture.dir.path()).unwrap().identity().unwrap().unwrap();
    assert_eq!(identity.cluster_id, former.cluster_id);
    assert_ne!(identity.node_id, former.node_id);
    assert!(!dir.path().join("restoring").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replacing_a_journal_needs_a_flag_and_a_new_incarnation() {
    let fixture = Fixture::new().await;
    let dir = fixture.dir.path();
    let refused = restore(fixture.restore(dir)).await.unwrap_err().to_string();
    assert!(refused.contains("hint: ") && refused.contains("`--replace`"), "{refused}");
    check_finished(dir).unwrap();
    for incarnation in [2, 3] {
        let again = Restore { replace: true, ..fixture.restore(dir) };
        let restored = restore(again).await.unwrap();
        assert_eq!(restored.incarnation, incarnation);
        let aside = restored.aside.unwrap();
        assert!(aside.ends_with(format!("before-{incarnation}")) && aside.join("journal").exists());
        let state = state(dir).await;
        check_recovered(&state, incarnation);
        // Both restores use the same snapshot, but no index and no run id is used twice.
        assert_eq!(state.applied() / 1_000_000_000, 2 * u64::from(incarnation - 1));
    }
    assert!(dir.join("before-2/output/1").exists(), "output of former runs is set aside");
    let asked = |incarnation| Restore {
        replace: true,
        incarnation: Some(incarnation),
        ..fixture.restore(dir)
    };
    let refused = restore(asked(3)).await.unwrap_err().to_string();
    assert!(refused.contains("above 3"), "{refused}");
    assert_eq!(restore(asked(7)).await.unwrap().incarnation, 7);
    assert!(matches!(restore(asked(u16::MAX)).await, Ok(Restored { incarnation: u16::MAX, .. })));
    let again = Restore { replace: true, ..fixture.restore(dir) };
    assert!(matches!(restore(again).await, Err(Error::UsedUp)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rehearsal_replaces_no_node_and_ends_only_with_a_real_restore() {
    let fixture = Fixture::new().await;
    let rehearse = |dir| Restore { is_rehearsal: true, replace: true, ..fixture.restore(dir) };
    let refused = restore(rehearse(fixture.dir.path())).await;
    assert!(matches!(refused, Err(Error::RehearsalOverNode(_))), "{refused:?}");

    let spare = tempfile::tempdir().unwrap();
    let dir = spare.path();
    let etcd = crate::etcd::EtcdSettings::default();
    let refused = restore(Restore { etcd: Some(etcd.clone()), ..rehearse(dir) }).await;
    assert!(matches!(refused, Err(Error::RehearsalInEtcd)), "{refused:?}");

    restore(rehearse(dir)).await.unwrap();
    restore(rehearse(dir)).await.unwrap();
    super::recover(dir, None, &RequestedBy::default()).await.unwrap();
    assert!(state(dir).await.is_rehearsal());
    let refused = super::close_former_journal(dir, &etcd).await;
    assert!(matches!(refused, Err(Error::RehearsalInEtcd)), "{refused:?}");

    restore(Restore { is_rehearsal: false, ..rehearse(dir) }).await.unwrap();
    assert!(!state(dir).await.is_rehearsal());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_restore_changes_nothing() {
    let fixture = Fixture::new().await;
    let dir = tempfile::tempdir().unwrap();
    let into = dir.path().join("data");
    let whole = fs::read(&fixture.file).unwrap();
    for (bytes, told) in [
        (&whole[..whole.len() - 1], "truncated"),
        (&whole[..100], "truncated"),
        (b"x", "not a cluster snapshot"),
    ] {
        fs::write(&fixture.file, bytes).unwrap();
        let error = restore(fixture.restore(&into)).await.unwrap_err().to_string();
        assert!(error.contains(told) && error.contains("\nhint: "), "{error}");
        assert!(!into.exists());
    }
    fs::write(&fixture.file, &whole).unwrap();
    let other = Fixture::new().await;
    let refused = Restore { replace: true, ..fixture.restore(other.dir.path()) };
    assert!(matches!(restore(refused).await, Err(Error::OtherCluster { .. })));
    check_finished(other.dir.path()).unwrap();
    let held = DataDir::open(&into).unwrap();
    let refused = restore(fixture.restore(&into)).await;
    assert!(matches!(refused, Err(Error::DataDir(StartError::InUse { .. }))), "{refused:?}");
    drop(held);
}

/// Fails before step `at`, and counts the steps.
fn fail_at(
    at: usize,
    count: &AtomicUsize,
) -> impl Fn(&'static str) -> Result<(), Error> + Sync + '_ {
    move |_| {
        if count.fetch_add(1, Ordering::Relaxed) == at {
            Err(Error::Unusable("interrupted".to_owned()))
        } else {
            Ok(())
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_can_be_repeated_after_an_interruption_at_any_step() {
    let mut highest = Cell::new(0);
    for replace in [false, true] {
        for at in 0.. {
            let fixture = Fixture::new().await;
            let empty = tempfile::tempdir().unwrap();
            let dir = if replace { fixture.dir.path() } else { empty.path() };
            let wanted = Restore { replace, ..fixture.restore(dir) };
            let steps = AtomicUsize::new(0);
            let done = restore_in(wanted.clone(), &fail_at(at, &steps)).await;
            if done.is_ok() {
                assert!(at > 8, "interrupted {at} times");
                break;
            }
            let begun = Incarnations::read(dir).unwrap().highest;
            let journal = dir.join("journal").exists();
            match check_finished(dir) {
                // The journal has not been touched yet.
                Ok(()) => assert_eq!(journal, replace, "step {at}"),
                Err(error) => assert!(error.to_string().contains("hint: "), "{error}"),
            }
            // The operator repeats the command.
            let restored = restore(wanted).await.unwrap();
            assert!(restored.incarnation > begun.max(1), "step {at}");
            check_recovered(&state(dir).await, restored.incarnation);
            check_finished(dir).unwrap();
            *highest.get_mut() = restored.incarnation.max(highest.get());
        }
    }
    assert_eq!(highest.get(), 3, "an interrupted incarnation may have been used from a copy");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_voter_keeps_its_output_when_it_recovers() {
    let fixture = Fixture::new().await;
    let dir = fixture.dir.path();
    for incarnation in [2, 3] {
        let recovered = recover(dir, None, &RequestedBy::default()).await.unwrap();
        assert_eq!(recovered.incarnation, incarnation);
        assert_eq!((recovered.voters_lost, recovered.output), (Some(0), None));
        check_finished(dir).unwrap();
    }
    assert!(dir.join("output/1").exists());
    let state = state(dir).await;
    assert_eq!(state.last_run(), RunId(4_000_000));
    // A later restore uses a higher incarnation than both.
    let again = Restore { replace: true, ..fixture.restore(dir) };
    assert_eq!(restore(again).await.unwrap().incarnation, 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_interrupted_at_any_step_leads_to_one_incarnation() {
    for at in 0.. {
        let fixture = Fixture::new().await;
        let dir = fixture.dir.path();
        let steps = AtomicUsize::new(0);
        let done = recover_in(dir, &RequestedBy::default(), &fail_at(at, &steps)).await;
        if done.is_ok() {
            assert!(at > 7, "interrupted {at} times");
            return;
        }
        match at {
            0 => check_finished(dir).unwrap(),
            _ => {
                let error = check_finished(dir).unwrap_err().to_string();
                assert!(error.contains("windlass cluster recover"), "{error}");
            }
        }
        let begun = Incarnations::read(dir).unwrap().highest;
        let noted = matches!(
            Pending::read(dir).unwrap(),
            Some(Pending::Recover { incarnation: Some(_), .. })
        );
        let recovered = recover(dir, None, &RequestedBy::default()).await.unwrap();
        // An incarnation that was started but not recorded may have been used.
        let expected = if begun == 2 && !noted { 3 } else { 2 };
        assert_eq!(recovered.incarnation, expected, "step {at}");
        check_recovered(&state(dir).await, expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_without_a_journal_is_not_recovered() {
    let dir = tempfile::tempdir().unwrap();
    let refused = recover(&dir.path().join("data"), None, &RequestedBy::default()).await;
    assert!(matches!(refused, Err(Error::NoJournal(_))));
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[test]
fn new_run_ids_leave_a_safe_distance() {
    let given =
        [(0, 1_000_000), (812, 1_000_000), (812_000, 2_000_000), (100_000_000, 201_000_000)];
    assert_eq!(given.map(|(last, _)| last_run_possible(last, 2)), given.map(|(_, given)| given));
    assert!(given.iter().all(|(last, _)| last_run_possible(*last, 3) >= 2 * last));
    assert_eq!(last_run_possible(812, 4), 3_000_000, "after another restore");
}

/// An end that was written in a former incarnation belongs to another attempt than the one that has
/// its number now.
#[tokio::test]
async fn joining_a_new_incarnation_sets_the_output_aside() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let segment = dir.join("output").join("segment");
    fs::create_dir_all(dir.join("output")).unwrap();
    fs::write(&segment, "an end").unwrap();
    // The directory has no incarnation yet, or already this one, because only the certificate had
    // expired.
    for served in [0, 2] {
        Incarnations::default().served(served).write(dir).unwrap();
        rejoin(dir, 2).await.unwrap();
        assert!(segment.exists(), "{served}");
    }
    rejoin(dir, 3).await.unwrap();
    assert!(!segment.exists() && dir.join("before-3/output/segment").exists());
    // It is repeated if it was interrupted before the node ran.
    rejoin(dir, 3).await.unwrap();
    assert!(dir.join("before-3/output/segment").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn extensions_are_awaited_unless_a_single_node_had_no_work() {
    let [Kind::RegisterNode(alone), ..] = commands() else { unreachable!() };
    let leased = Kind::RegisterNode(record::RegisterNode { lease_ms: 30_000, ..alone.clone() });
    let lock = Kind::SetLock(record::SetLock { name: "db".into(), size: 2, ..Default::default() });
    let cases = [(None, 0), (Some(leased), 80_000), (Some(submit()), 80_000), (Some(lock), 80_000)];

    for (reason_to_wait, wait_ms) in cases {
        let fixture = Fixture::new().await;
        let mut before = State::new();
        let mut kinds = vec![
            Kind::CreateCluster(record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 }),
            Kind::RegisterNode(alone.clone()),
            Kind::SetOutlastMax(record::SetOutlastMax { max_ms: 60_000, ..Default::default() }),
        ];
        kinds.extend(reason_to_wait);
        let header = record::Header {
            level: model::level::EXTENSIONS,
            incarnation: 1,
            time_ms: before.time_ms(),
            ..Default::default()
        };
        let commands = kinds.into_iter().map(|kind| record::Command { kind: Some(kind) }).collect();
        let batch = record::Batch { header: Some(header), commands };
        let _ = before.apply(before.applied() + 1, (0, 0), &batch);
        fs::write(&fixture.file, crate::fuzz::cluster_snapshot_of(&before)).unwrap();

        let dir = tempfile::tempdir().unwrap();
        let restored = restore(fixture.restore(dir.path())).await.unwrap();
        assert_eq!((restored.wait_ms, restored.skips_wait), (wait_ms, wait_ms == 0));
        assert_eq!(state(dir.path()).await.outlast().recovery_wait_ms, wait_ms);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_from_before_extensions_waits_for_their_default() {
    let [Kind::RegisterNode(alone), ..] = commands() else { unreachable!() };
    let longest = model::Extension::longest(model::extension::OUTLAST_MAX_MS_DEFAULT);

    for (lease_ms, wait_ms) in [(30_000, longest.wait_ms()), (0, 0)] {
        let kinds = [
            Kind::CreateCluster(record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 }),
            Kind::RegisterNode(record::RegisterNode { lease_ms, ..alone.clone() }),
        ];
        let level = model::level::EXTENSIONS - 1;
        let header = Some(record::Header { level, incarnation: 1, ..Default::default() });
        let commands = kinds.map(|kind| record::Command { kind: Some(kind) }).into();
        let mut before = State::new();
        let _ = before.apply(1, (0, 0), &record::Batch { header, commands });
        let fixture = Fixture::new().await;
        fs::write(&fixture.file, crate::fuzz::cluster_snapshot_of(&before)).unwrap();

        let dir = tempfile::tempdir().unwrap();
        let restored = restore(fixture.restore(dir.path())).await.unwrap();
        assert_eq!(restored.wait_ms, wait_ms);
        assert_eq!(state(dir.path()).await.outlast().recovery_wait_ms, wait_ms);
    }
}
