//! What ends a task before it has started: the time limits of an approval, and a condition that
//! cannot be decided. Both depend on the level of the batch.

use model::{JobSpec, TaskSpec, TaskState, level};
use proto::record::{self, Batch, Command, Header, command::Kind};
use state_machine::{Event, State};

use crate::world::{rendered, restored};

const BEFORE: u32 = 10;

/// A cluster whose batches have this level and time.
struct Cluster {
    state: State,
    level: u32,
    time_ms: u64,
}

impl Cluster {
    /// Submits a job with this task at 1 s, beside one that keeps the run alive. Also returns what
    /// has ended at once.
    fn submit(level: u32, task: TaskSpec) -> (Cluster, Vec<(TaskState, String)>) {
        let mut cluster = Cluster { state: State::new(), level, time_ms: 1_000 };
        cluster.apply(Kind::CreateCluster(record::CreateCluster {
            cluster_id: vec![1; 16],
            incarnation: 1,
        }));
        let other = TaskSpec { name: "other".into(), ..TaskSpec::new(vec!["true".into()]) };
        let job = proto::encode_job(&JobSpec { tasks: vec![task, other], ..JobSpec::default() });
        let ended = cluster.apply(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
        (cluster, ended)
    }

    /// Returns how elements have ended, and why.
    fn apply(&mut self, kind: Kind) -> Vec<(TaskState, String)> {
        let (level, time_ms) = (self.level, self.time_ms);
        let header = Some(Header { level, incarnation: 1, time_ms, ..Default::default() });
        let batch = Batch { header, commands: vec![Command { kind: Some(kind) }] };
        let applied = self.state.apply(self.state.applied() + 1, (0, 0), &batch);
        assert_eq!(self.state.check_invariants(), Vec::<String>::new());
        assert_eq!(rendered(&restored(&self.state, 64)), rendered(&self.state));
        let ended = |event| match event {
            Event::ElementsEnded { state, because, .. } => Some((state, because.reason.clone())),
            _ => None,
        };
        applied.events.into_iter().filter_map(ended).collect()
    }

    fn at(&mut self, time_ms: u64) -> Vec<(TaskState, String)> {
        self.time_ms = time_ms;
        self.apply(Kind::AdvanceTime(record::AdvanceTime::default()))
    }
}

fn approval(command: &[&str], change: impl FnOnce(&mut TaskSpec)) -> TaskSpec {
    let mut task = TaskSpec::new(command.iter().map(|word| (*word).to_owned()).collect());
    task.graph.approval = Some("Go on?".into());
    change(&mut task);
    task
}

fn unapproved(state: TaskState) -> Vec<(TaskState, String)> {
    vec![(state, "nobody approved it within 2s".to_owned())]
}

#[test]
fn each_time_limit_ends_the_wait_for_an_approval() {
    for (task, end) in [
        (approval(&[], |task| task.timeout_ms = 2_000), TaskState::TimedOut),
        (approval(&[], |task| task.start_timeout_ms = 2_000), TaskState::TimedOut),
        (approval(&[], |task| task.total_timeout_ms = 2_000), TaskState::TimedOut),
        (
            approval(&[], |task| (task.timeout_ms, task.pending_timeout_ms) = (9_000, 2_000)),
            TaskState::Dead,
        ),
        (
            approval(&["true"], |task| (task.timeout_ms, task.pending_timeout_ms) = (1, 2_000)),
            TaskState::Dead,
        ),
        (approval(&["true"], |task| task.total_timeout_ms = 2_000), TaskState::TimedOut),
    ] {
        let (mut cluster, _) = Cluster::submit(level::HIGHEST, task);
        assert_eq!(cluster.at(2_999), []);
        assert_eq!(cluster.at(3_000), unapproved(end));
    }
}

#[test]
fn an_approval_lifts_its_time_limit() {
    let task = approval(&["true"], |task| task.pending_timeout_ms = 2_000);
    let (mut cluster, _) = Cluster::submit(level::HIGHEST, task);
    cluster.time_ms = 2_500;
    cluster.apply(Kind::Approve(record::Approve { run: 1, ..Default::default() }));
    assert_eq!(cluster.at(4_499), []);
    assert!(cluster.at(4_500)[0].1.contains("no node took it"));
}

#[test]
fn an_approval_gets_its_time_limit_when_the_level_rises() {
    for raised_ms in [2_000, 9_000] {
        let (mut cluster, _) =
            Cluster::submit(BEFORE, approval(&[], |task| task.timeout_ms = 2_000));
        assert_eq!(cluster.at(raised_ms), []);
        cluster.level = level::HIGHEST;
        let ended = [cluster.at(raised_ms), cluster.at(raised_ms.max(3_000))];
        assert_eq!(ended[usize::from(raised_ms < 3_000)], unapproved(TaskState::TimedOut));
    }
}

#[test]
fn an_order_of_a_number_and_a_text_is_only_decided_in_older_batches() {
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.graph.condition = "n/a < 0".into();
    let skipped = (TaskState::Skipped, "its condition is false".to_owned());
    assert_eq!(Cluster::submit(BEFORE, task.clone()).1, [skipped]);
    let why = r#"its condition cannot be decided: in `"n/a" < 0`, "n/a" is not a number"#;
    assert_eq!(Cluster::submit(level::HIGHEST, task).1, [(TaskState::Dead, why.to_owned())]);
}

#[test]
fn an_order_with_a_missing_value_is_false_from_level_12() {
    for condition in ["'' < 5", "'' > 0", "0 >= ''", "'' > 2026-12-24"] {
        let mut task = TaskSpec::new(vec!["true".into()]);
        task.graph.condition = condition.into();
        let was_dead = Cluster::submit(11, task.clone()).1[0].0 == TaskState::Dead;
        assert_eq!(was_dead, !condition.contains('-'));
        let (state, why) = Cluster::submit(12, task).1.remove(0);
        assert_eq!(state, TaskState::Skipped);
        assert!(why.starts_with("its condition is false") && why.ends_with("or missing"), "{why}");
    }
}

#[test]
fn strings_are_compared_as_text_from_level_14() {
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.graph.condition = r#""1.10" == "1.1""#.into();
    assert_eq!(Cluster::submit(13, task.clone()).1, []);
    let skipped = (TaskState::Skipped, "its condition is false".to_owned());
    assert_eq!(Cluster::submit(level::SAFE_DEFAULTS, task).1, [skipped]);
}
