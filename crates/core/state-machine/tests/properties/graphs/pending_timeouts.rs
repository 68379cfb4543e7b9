//! With `needs: ["a[*]"]`, the pending timeout of each element counts from when it was queued.

use model::{ArraySpec, Ending, JobSpec, NotStarted, Outcome, RunId, TaskSpec, level};
use proto::record::{self, Batch, Command, Header, command::Kind};
use state_machine::{Answer, State};

use crate::steps::{node_id, register, remove};
use crate::world::{rendered, restored};

const TIMEOUT_MS: u64 = 2_000;
const ELEMENTS: u32 = 4;
const WITHDRAWN: Ending = Ending::NotStarted(NotStarted::Withdrawn);
const NONE: [u32; 0] = [];

/// A cluster with one run of the arrays `a` and `b`. It goes on from a snapshot after each batch.
struct Cluster {
    state: State,
    level: u32,
}

impl Cluster {
    fn new(level: u32) -> Cluster {
        Cluster::with(level, |_| ())
    }

    fn with(level: u32, change_second: impl FnOnce(&mut TaskSpec)) -> Cluster {
        let array = |name: &str| TaskSpec {
            name: name.into(),
            array: Some(ArraySpec { first: 1, last: ELEMENTS, step: 1, parallel_max: 0 }),
            ..TaskSpec::new(vec!["true".into()])
        };
        let mut second = TaskSpec { pending_timeout_ms: TIMEOUT_MS, ..array("b") };
        second.graph.needs = vec!["a[*]".to_owned()].into();
        second.graph.rule = model::Rule::AllDone;
        change_second(&mut second);
        let job =
            proto::encode_job(&JobSpec { tasks: vec![array("a"), second], ..JobSpec::default() });

        let mut cluster = Cluster { state: State::new(), level };
        let create = record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 };
        cluster.apply(1, Kind::CreateCluster(create));
        cluster.apply(1, register(0, 0, 8));
        cluster.apply(1, Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
        cluster
    }

    fn apply(&mut self, time_ms: u64, kind: Kind) {
        let header = Header { level: self.level, incarnation: 1, time_ms, ..Default::default() };
        let batch = Batch { header: Some(header), commands: vec![Command { kind: Some(kind) }] };
        let applied = self.state.apply(self.state.applied() + 1, (0, 0), &batch);
        assert!(!matches!(applied.answers[0], Answer::Refused(_)), "{applied:?}");
        assert_eq!(self.state.check_invariants(), Vec::<String>::new());

        let read = restored(&self.state, 64);
        assert_eq!(rendered(&read), rendered(&self.state));
        self.state = read;
    }

    /// Queues an element of `b`, by ending that of `a`.
    fn queue(&mut self, time_ms: u64, ordinal: u32) {
        let ordinals = vec![record::Range { first: ordinal, last: ordinal }];
        let cancel = record::Cancel { run: 1, task: Some(0), ordinals, ..Default::default() };
        self.apply(time_ms, Kind::Cancel(cancel));
    }

    fn place(&mut self, time_ms: u64, ordinal: u32) {
        let ordinals = vec![record::Range { first: ordinal, last: ordinal }];
        let picks = vec![record::Pick { run: 1, task: 1, ordinals, ..Default::default() }];
        let place = record::Place { node_id: node_id(0).to_bytes(), epoch: 1, picks };
        self.apply(time_ms, Kind::Place(place));
    }

    /// Lets the node report that it cannot pull the image `tool`, or that it takes such tasks again.
    fn fail_pull(&mut self, time_ms: u64, is_failing: bool) {
        let unmet_needs =
            Vec::from_iter(is_failing.then(|| "image:docker.io/library/tool:latest".into()));
        let node_id = node_id(0).to_bytes();
        let set = record::SetNodeCondition { node_id, epoch: 1, unmet_needs, ..Default::default() };
        self.apply(time_ms, Kind::SetNodeCondition(set));
    }

    fn end(&mut self, time_ms: u64, ordinal: u32, ending: Ending) {
        let run = self.state.run(RunId(1)).unwrap();
        let attempt = run.attempt(RunId(1), 1, ordinal, run.tasks[1].live[&ordinal].number);
        let stopped = (ending == WITHDRAWN).then_some(model::StopCause::Drain);
        let outcome = Some(Outcome { stopped, ..Outcome::from_ending(ending) }.into());
        let ends = vec![proto::job::AttemptEnd { attempt: Some(attempt.into()), outcome }];
        let report =
            record::Report { node_id: node_id(0).to_bytes(), epoch: 1, ends, starts: vec![] };
        self.apply(time_ms, Kind::Report(report));
    }

    /// The elements of `b` that are still queued at this time.
    fn queued_at(&mut self, time_ms: u64) -> Vec<u32> {
        self.apply(time_ms, Kind::AdvanceTime(record::AdvanceTime::default()));
        self.state.run(RunId(1)).unwrap().tasks[1].queued.iter().collect()
    }
}

#[test]
fn each_element_gets_the_whole_timeout_and_no_more() {
    let mut cluster = Cluster::new(level::HIGHEST);
    cluster.queue(1_000, 2);
    cluster.queue(2_500, 0);
    assert_eq!(cluster.queued_at(2_999), [0, 2]);
    assert_eq!(cluster.queued_at(3_000), [0]);

    cluster.queue(4_000, 1);
    assert_eq!(cluster.state.next_timer_ms(), Some(4_500));
    assert_eq!(cluster.queued_at(4_499), [0, 1]);
    assert_eq!(cluster.queued_at(4_500), [1]);
    assert_eq!(cluster.queued_at(5_999), [1]);
    assert_eq!(cluster.queued_at(6_000), NONE);

    cluster.queue(60_000, 3);
    cluster.apply(62_000, Kind::AdvanceTime(record::AdvanceTime::default()));
    assert!(cluster.state.runs().is_empty());
    assert_eq!(cluster.state.next_timer_ms(), None);
}

#[test]
fn elements_that_have_had_a_node_are_left_alone_and_forgotten() {
    let mut cluster = Cluster::new(level::HIGHEST);
    for ordinal in 0..3 {
        cluster.queue(1_000 + u64::from(ordinal), ordinal);
        cluster.place(1_000 + u64::from(ordinal), ordinal);
    }
    assert_eq!(cluster.state.run(RunId(1)).unwrap().tasks[1].queued_later.len(), 1);

    // With a new supervisor, the attempts are lost and their elements wait again.
    cluster.apply(1_500, register(0, 1, 8));
    assert_eq!(cluster.queued_at(3_001), [0, 1, 2]);
    assert_eq!(cluster.queued_at(60_000), [0, 1, 2]);
}

/// The first element of `b` has lost its attempt at 1,500, and waits again.
fn requeued(level: u32) -> Cluster {
    let mut cluster = Cluster::new(level);
    cluster.queue(1_000, 0);
    cluster.place(1_000, 0);
    cluster.end(1_500, 0, Ending::Gone);
    cluster
}

#[test]
fn an_element_that_waits_again_ends_when_its_nodes_have_been_absent_for_the_timeout() {
    for drained_ms in [1_500, 3_000, 60_000] {
        let mut cluster = requeued(level::HIGHEST);
        let drain = record::DrainNode { node_id: node_id(0).to_bytes(), ..Default::default() };
        cluster.apply(drained_ms, Kind::DrainNode(drain));
        assert_eq!(cluster.queued_at(drained_ms + TIMEOUT_MS - 1), [0]);
        assert_eq!(cluster.queued_at(drained_ms + TIMEOUT_MS), NONE);
    }
}

#[test]
fn an_element_whose_node_is_removed_ends_only_from_level_14_on() {
    for (level, queued) in [(level::SAFE_DEFAULTS - 1, vec![0]), (level::HIGHEST, vec![])] {
        let mut cluster = requeued(level);
        cluster.apply(1_500, remove(&cluster.state, 0, true, false));
        assert_eq!(cluster.queued_at(3_499), [0]);
        assert_eq!(cluster.queued_at(3_500), queued);
    }
}

#[test]
fn an_element_keeps_its_time_left_when_the_time_is_shifted() {
    for to_ms in [50_000, 900_000] {
        let mut cluster = Cluster::new(level::HIGHEST);
        cluster.queue(100_000, 0);
        cluster.queue(110_000, 1);
        cluster.apply(110_500, Kind::ShiftTime(record::ShiftTime { to_ms, ..Default::default() }));
        assert_eq!(cluster.queued_at(to_ms + 1_499), [1]);
        assert_eq!(cluster.queued_at(to_ms + 1_500), NONE);
    }
}

#[test]
fn an_element_without_a_limit_gets_one_when_the_level_rises() {
    let mut cluster = Cluster::new(12);
    cluster.queue(1_000, 0);
    cluster.queue(2_500, 1);
    cluster.queue(5_000, 2);
    assert_eq!(cluster.queued_at(60_000), [2]);

    cluster.level = level::HIGHEST;
    assert_eq!(cluster.queued_at(61_999), [2]);
    assert_eq!(cluster.queued_at(62_000), NONE);
}

#[test]
fn the_timeout_goes_on_for_elements_that_are_given_back_for_their_image() {
    let mut cluster = Cluster::with(level::HIGHEST, |task| task.container.image = "tool".into());
    for (ordinal, time_ms) in [(0, 1_000), (1, 2_000), (2, 2_100), (3, 2_200)] {
        cluster.queue(time_ms, ordinal);
        cluster.place(time_ms, ordinal);
    }
    cluster.end(2_300, 3, Ending::Gone);
    cluster.place(2_300, 3);

    cluster.fail_pull(2_500, true);
    for ordinal in [0, 1, 3] {
        cluster.end(2_500, ordinal, WITHDRAWN);
    }
    cluster.fail_pull(2_600, false);
    assert_eq!(cluster.queued_at(2_999), [0, 1, 3]);
    assert_eq!(cluster.queued_at(3_999), [1, 3]);
    assert_eq!(cluster.queued_at(4_000), [3]);

    // The time of this one has passed on its node.
    cluster.fail_pull(9_000, true);
    cluster.end(9_000, 2, WITHDRAWN);
    assert_eq!(cluster.queued_at(9_001), [3], "it has run before");
}

#[test]
fn a_gang_that_runs_at_most_once_waits_for_its_image_unless_a_member_has_started() {
    for (second_end, queued) in [(WITHDRAWN, vec![0, 1]), (Ending::Exited { code: 0 }, vec![])] {
        let mut cluster = Cluster::with(level::HIGHEST, |task| {
            task.container.image = "tool".into();
            task.graph.needs = Vec::<String>::new().into();
            task.at_most_once = true;
            task.gang = Some(model::Gang { size: 2, share_nodes: true, first_only: false });
            task.array = None;
            task.fill_gang();
        });
        let nodes = vec![record::GangNode { node_id: node_id(0).to_bytes(), epoch: 1, members: 2 }];
        cluster.apply(
            2,
            Kind::PlaceGang(record::PlaceGang { run: 1, task: 1, nodes, borrows: false }),
        );
        cluster.fail_pull(3, true);
        cluster.end(3, 0, WITHDRAWN);
        cluster.end(3, 1, second_end);
        assert_eq!(cluster.queued_at(4), queued);
    }
}
