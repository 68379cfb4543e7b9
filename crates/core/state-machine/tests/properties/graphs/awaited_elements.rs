//! Runs that wait for single elements of another run.

use model::{After, Awaited, Indices, JobSpec, Rule, RunId, TaskSpec, TaskState};
use proto::record::{self, command::Kind};
use state_machine::{Answer, Event, Refusal, State};

use super::run::execute;
use crate::steps::{node_id, register, report};
use crate::world::restored;

/// A cluster that goes on from a snapshot after each command.
struct Cluster {
    state: State,
    /// The ordinals that have ended as `upstream_failed`, in any run.
    given_up: Vec<u32>,
}

impl Cluster {
    /// Its run 1 is an array with these indices.
    fn new(indices: &str) -> Cluster {
        let mut cluster = Cluster { state: crate::new_cluster().state, given_up: Vec::new() };
        cluster.apply(register(0, 0, 8));
        cluster.apply(Kind::SubmitJob(submission(indices, &[])));
        cluster
    }

    fn apply(&mut self, kind: Kind) -> Answer {
        let mut applied = execute(&mut self.state, kind);
        for event in &applied.events {
            if let Event::ElementsEnded { ordinals, state: TaskState::UpstreamFailed, .. } = event {
                self.given_up.extend(ordinals.iter());
            }
        }
        self.state = restored(&self.state, 64);
        applied.answers.remove(0)
    }

    /// Lets the element of a run with this index succeed or fail.
    fn end(&mut self, run: u64, index: u32, succeeds: bool) {
        let spec = self.state.run(RunId(run)).unwrap().spec.clone();
        let ordinal = spec.tasks[0].indices().ordinal(index).unwrap();
        let ordinals = vec![record::Range { first: ordinal, last: ordinal }];
        let picks = vec![record::Pick { run, ordinals, ..Default::default() }];
        self.apply(Kind::Place(record::Place { node_id: node_id(0).to_bytes(), epoch: 1, picks }));
        self.apply(report(&self.state, 0, 0, if succeeds { 1 } else { 3 }, false).unwrap());
    }

    /// The indices that are queued in a run.
    fn queued(&self, run: u64) -> Vec<u32> {
        let run = self.state.run(RunId(run)).unwrap();
        let indices = run.spec.tasks[0].indices();
        run.tasks[0].queued.iter().map(|ordinal| indices.index(ordinal)).collect()
    }
}

fn submission(indices: &str, after: &[(u64, Awaited)]) -> record::SubmitJob {
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.set_indices(Indices::parse(indices).unwrap());
    let mut job = JobSpec { tasks: vec![task], ..JobSpec::default() };
    for &(run, awaited) in after {
        job.graph.after.push(After {
            run: RunId(run),
            rule: Rule::AllSuccess,
            or_start: false,
            awaited,
        });
    }
    record::SubmitJob { job: proto::encode_job(&job), ..Default::default() }
}

#[test]
fn each_element_follows_the_one_with_its_index_or_else_the_whole_run() {
    let mut cluster = Cluster::new("2-6:2");
    cluster.apply(Kind::SubmitJob(submission("0-6", &[(1, Awaited::SameIndex)])));
    cluster.end(1, 4, true);
    assert_eq!(cluster.queued(2), [4]);
    cluster.end(1, 2, false);
    assert_eq!(cluster.given_up, [2]);

    cluster.end(1, 6, true);
    assert_eq!(cluster.queued(2), [4, 6]);
    assert_eq!(cluster.given_up, [2, 0, 1, 3, 5]);
}

#[test]
fn elements_without_a_counterpart_start_after_a_whole_success() {
    let mut cluster = Cluster::new("1,3");
    cluster.apply(Kind::SubmitJob(submission("1-3", &[(1, Awaited::SameIndex)])));
    cluster.end(1, 3, true);
    assert_eq!(cluster.queued(2), [3]);
    cluster.end(1, 1, true);
    assert_eq!(cluster.queued(2), [1, 2, 3]);
}

#[test]
fn all_dependencies_of_an_element_count_and_a_failure_goes_down_a_chain() {
    let mut cluster = Cluster::new("0-2");
    cluster.apply(Kind::SubmitJob(submission("0-2", &[(1, Awaited::SameIndex)])));
    let both = [(2, Awaited::SameIndex), (1, Awaited::Element(2))];
    cluster.apply(Kind::SubmitJob(submission("0-2", &both)));
    cluster.end(1, 0, true);
    cluster.end(2, 0, true);
    assert!(cluster.queued(3).is_empty());

    cluster.end(1, 1, false);
    assert_eq!(cluster.given_up, [1, 1]);
    cluster.end(1, 2, true);
    assert_eq!((cluster.queued(2), cluster.queued(3)), (vec![2], vec![0]));
}

#[test]
fn a_submission_has_to_know_of_every_failure_before_it() {
    let mut cluster = Cluster::new("0-2");
    cluster.end(1, 0, true);
    cluster.end(1, 1, false);
    let mut submit = submission("0-2", &[(1, Awaited::SameIndex)]);
    let refusal = Refusal::ElementsHaveEnded { run: RunId(1) };
    assert_eq!(cluster.apply(Kind::SubmitJob(submit.clone())), Answer::Refused(refusal));

    let ordinals = vec![record::Range { first: 1, last: 1 }];
    let end = "failed".to_owned();
    submit.broken_after.push(record::BrokenAfter { position: 0, end, count: 1, ordinals });
    cluster.apply(Kind::SubmitJob(submit));
    assert_eq!((cluster.queued(2), cluster.given_up), (vec![0], vec![1]));
}

fn set_after(run: u64, after: &[(u64, Awaited)]) -> Kind {
    Kind::UpdateRun(update_of_after(run, after))
}

fn update_of_after(run: u64, after: &[(u64, Awaited)]) -> record::UpdateRun {
    let job = proto::decode_job(&submission("0", after).job).unwrap();
    let runs = job.graph.after.iter().map(Into::into).collect();
    let after = Some(record::NewAfter { runs, ..Default::default() });
    record::UpdateRun { run, after, ..Default::default() }
}

#[test]
fn an_update_makes_all_its_changes_or_none() {
    let mut cluster = Cluster::new("0-1");
    cluster.apply(Kind::SubmitJob(submission("0-1", &[])));
    let settings = |cluster: &Cluster| {
        let job = cluster.state.run(RunId(1)).unwrap().spec.clone();
        (job.tasks[0].timeout_ms, job.tasks[0].indices().parallel_max(), job.graph.after.len())
    };
    let update = |timeout_ms, most, after: &[u64]| {
        let after = Vec::from_iter(after.iter().map(|run| (*run, Awaited::Run)));
        Kind::UpdateRun(record::UpdateRun {
            timeout_ms: Some(timeout_ms),
            parallel_max: Some(most),
            ..update_of_after(1, &after)
        })
    };

    assert_eq!(cluster.apply(update(5_000, 1, &[2])), Answer::Done);
    assert_eq!(settings(&cluster), (5_000, 1, 1));
    for refused in [update(9_000, 2, &[]), update(1_000, 2, &[1, 2])] {
        assert!(matches!(cluster.apply(refused), Answer::Refused(_)));
        assert_eq!(settings(&cluster), (5_000, 1, 1));
    }
}

#[test]
fn a_queued_run_can_be_made_to_wait_for_a_later_one_and_be_freed_again() {
    let mut cluster = Cluster::new("0-1");
    cluster.apply(Kind::SubmitJob(submission("0-1", &[])));
    assert_eq!(cluster.apply(set_after(1, &[(2, Awaited::Run)])), Answer::Done);
    assert!(cluster.queued(1).is_empty());
    assert_eq!(cluster.apply(set_after(1, &[])), Answer::Done);
    assert_eq!(cluster.queued(1), [0, 1]);

    cluster.apply(set_after(1, &[(2, Awaited::SameIndex)]));
    cluster.end(2, 1, true);
    assert_eq!(cluster.queued(1), [1]);
    cluster.end(2, 0, false);
    assert_eq!(cluster.given_up, [0]);
}

#[test]
fn dependencies_stay_if_new_ones_make_a_circle_or_come_too_late() {
    let mut cluster = Cluster::new("0-1");
    cluster.apply(Kind::SubmitJob(submission("0", &[(1, Awaited::Run)])));
    cluster.apply(Kind::SubmitJob(submission("0", &[(2, Awaited::Run)])));
    let is_refused = |answer| matches!(answer, Answer::Refused(_));
    for other in [1, 3, 4] {
        assert!(is_refused(cluster.apply(set_after(1, &[(other, Awaited::Run)]))), "{other}");
    }
    assert_eq!(cluster.queued(1), [0, 1]);

    cluster.apply(Kind::SubmitJob(submission("0", &[])));
    cluster.apply(crate::steps::place(&cluster.state, 0, 0, 1, false, false).unwrap());
    assert!(is_refused(cluster.apply(set_after(1, &[(4, Awaited::Run)]))));
}

#[test]
fn a_lower_limit_holds_back_the_rest_of_an_array_until_it_is_raised() {
    let limit = |most| crate::steps::update_run(&State::new(), 0, None, Some(most), None);
    let mut cluster = Cluster::new("0-9");
    cluster.apply(crate::steps::place(&cluster.state, 0, 0, 3, false, false).unwrap());

    let applied = execute(&mut cluster.state, limit(2));
    assert!(applied.events.iter().any(|event| matches!(event, Event::Withdraw { .. })));
    assert_eq!(restored(&cluster.state, 64).queue().len(), 0);
    cluster.apply(limit(4));
    assert_eq!(cluster.state.queue().len(), 1);
}
