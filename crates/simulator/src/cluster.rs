//! The simulated cluster: it commits what clients and nodes would, and what the planner says.

use std::collections::{BTreeMap, BTreeSet};

use machine::{Answer, Event, State};
use model::{Attempt, Element, Ending, JobSpec, NodeId, Outcome, RunId, StopCause};
use proto::job::{AttemptEnd, AttemptStart, Label};
use proto::record::{self, Batch, Command, Header, command::Kind};
use reactor::placement::{PlacementInput, Planner};

use crate::report::Times;
use crate::{Job, Policies, Report, Workload};

/// The machine takes a time of 0 for "not yet", so its clock is this far ahead, in milliseconds.
const AHEAD_MS: u64 = 1_000;

/// An attempt on a node.
#[derive(Clone, Copy)]
struct Running {
    node: NodeId,
    started_ms: u64,
    ends_ms: u64,
    stopped: Option<StopCause>,
}

struct Cluster<'a> {
    jobs: &'a [Job],
    state: State,
    now_ms: u64,
    /// The jobs that are to be submitted, by their time.
    due: BTreeSet<(u64, usize)>,
    /// For each job, how many of those that it needs have not ended, and which jobs need it.
    needs: Vec<(usize, Vec<usize>)>,
    runs: BTreeMap<RunId, usize>,
    running: BTreeMap<Attempt, Running>,
    ends: BTreeSet<(u64, Attempt)>,
    /// The starts that are still to be reported.
    starts: BTreeMap<NodeId, Vec<AttemptStart>>,
    /// How long elements have run before their last checkpoint.
    saved_ms: BTreeMap<Element, u64>,
    times: Vec<Vec<Times>>,
    preemptions: u64,
}

/// Runs a workload until nothing more can happen.
pub fn simulate(workload: &Workload, policies: &Policies) -> Report {
    let mut cluster = Cluster::new(&workload.jobs);
    cluster.commit(setup(workload, policies));
    let nodes = cluster.state.nodes().keys().map(|node| (*node, 0));
    let input = PlacementInput { backfill: policies.backfill, ..PlacementInput::of(nodes) };
    let (mut planner, mut input, mut again_ms) = (Planner::default(), input, None);
    while let Some(now_ms) = cluster.next_ms().into_iter().chain(again_ms).min() {
        cluster.now_ms = now_ms.max(cluster.now_ms);
        cluster.end_attempts();
        cluster.submit();
        again_ms = loop {
            let plan = planner.plan(&cluster.state, &input);
            if plan.is_empty() {
                break plan.again_ms.map(|at_ms| at_ms - AHEAD_MS);
            }
            input.turn = plan.turn;
            cluster.commit(plan.commands().collect());
            cluster.report_starts();
        };
    }
    let report = Report::new(&workload.jobs, &cluster.times, workload.cpu_milli());
    Report { preemptions: cluster.preemptions, ..report }
}

/// The commands that found the cluster.
fn setup(workload: &Workload, policies: &Policies) -> Vec<Kind> {
    let found = record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 };
    let shares = record::SetShares {
        fair_share: Some(policies.fair_share),
        half_life_ms: policies.half_life_ms,
        min_run_time_ms: policies.min_run_time_ms,
        weights: policies.weights.clone(),
        ..Default::default()
    };
    let mut commands = vec![Kind::CreateCluster(found), Kind::SetShares(shares)];
    for (owner, quota) in &policies.quotas {
        // Nobody would submit again what these two refuse.
        let quota = model::Quota { runs: None, priority: None, ..quota.clone() };
        let (owner, quota) = (owner.clone(), Some(quota.into()));
        commands.push(Kind::SetQuota(Box::new(record::SetQuota {
            owner,
            quota,
            ..Default::default()
        })));
    }
    for (name, size) in workload.locks.clone() {
        commands.push(Kind::SetLock(record::SetLock { name, size, ..Default::default() }));
    }
    for (node, number) in workload.nodes.iter().zip(1u128..) {
        commands.push(Kind::RegisterNode(record::RegisterNode {
            node_id: number.to_be_bytes().into(),
            name: node.name.clone(),
            capacity: Some(proto::resources(node.capacity.resources, &node.capacity.counted)),
            labels: node.labels.iter().cloned().map(|(key, value)| Label { key, value }).collect(),
            supervisor_id: vec![1; 16],
            ..Default::default()
        }));
    }
    commands
}

impl<'a> Cluster<'a> {
    fn new(jobs: &'a [Job]) -> Cluster<'a> {
        let mut needs: Vec<_> = jobs.iter().map(|job| (job.needs.len(), Vec::new())).collect();
        for (at, job) in jobs.iter().enumerate() {
            job.needs.iter().for_each(|need| needs[*need].1.push(at));
        }
        let ready = jobs.iter().enumerate().filter(|(_, job)| job.needs.is_empty());
        Cluster {
            jobs,
            state: State::new(),
            now_ms: 0,
            due: ready.map(|(at, job)| (job.submitted_ms, at)).collect(),
            needs,
            runs: BTreeMap::new(),
            running: BTreeMap::new(),
            ends: BTreeSet::new(),
            starts: BTreeMap::new(),
            saved_ms: BTreeMap::new(),
            times: jobs.iter().map(|job| vec![Times::default(); job.run_ms.len()]).collect(),
            preemptions: 0,
        }
    }

    fn next_ms(&self) -> Option<u64> {
        let end_ms = self.ends.first().map(|(at_ms, _)| *at_ms);
        self.due.first().map(|(at_ms, _)| *at_ms).into_iter().chain(end_ms).min()
    }

    /// Submits the jobs that are due. The batch also brings the time if there are none.
    fn submit(&mut self) {
        let later = self.due.split_off(&(self.now_ms + 1, 0));
        let due = std::mem::replace(&mut self.due, later);
        let due: Vec<usize> = due.into_iter().map(|(_, at)| at).collect();
        let submit = |at: &usize| {
            let Job { owner, task, .. } = &self.jobs[*at];
            let job =
                JobSpec { owner: owner.clone(), tasks: vec![task.clone()], ..JobSpec::default() };
            Kind::SubmitJob(record::SubmitJob {
                job: proto::encode_job(&job),
                ..Default::default()
            })
        };
        let answers = self.commit(due.iter().map(submit).collect());
        for (answer, at) in answers.into_iter().zip(due) {
            if let Answer::Submitted { run, .. } = answer {
                self.runs.insert(run, at);
            }
        }
    }

    fn end_attempts(&mut self) {
        let mut by_node: BTreeMap<NodeId, Vec<AttemptEnd>> = BTreeMap::new();
        while let Some((_, attempt)) =
            self.ends.first().copied().filter(|(at_ms, _)| *at_ms <= self.now_ms)
        {
            self.ends.pop_first();
            let Some(running) = self.running.remove(&attempt) else { continue };
            let outcome = Outcome {
                stopped: running.stopped,
                started_us: in_us(running.started_ms),
                ended_us: in_us(self.now_ms),
                ..Outcome::from_ending(Ending::Exited { code: 0 })
            };
            let end = AttemptEnd { attempt: Some(attempt.into()), outcome: Some(outcome.into()) };
            by_node.entry(running.node).or_default().push(end);
        }
        let reports =
            by_node.into_iter().map(|(node, ends)| record::Report { ends, ..report(node) });
        self.commit(reports.map(Kind::Report).collect());
    }

    fn report_starts(&mut self) {
        let starts = std::mem::take(&mut self.starts).into_iter();
        self.commit(
            starts
                .map(|(node, starts)| Kind::Report(record::Report { starts, ..report(node) }))
                .collect(),
        );
    }

    fn commit(&mut self, commands: Vec<Kind>) -> Vec<Answer> {
        let (level, time_ms) = (machine::LEVEL, self.now_ms + AHEAD_MS);
        let header = Some(Header { level, incarnation: 1, time_ms, ..Header::default() });
        let commands = commands.into_iter().map(|kind| Command { kind: Some(kind) }).collect();
        let applied =
            self.state.apply(self.state.applied() + 1, (0, 0), &Batch { header, commands });
        applied.events.into_iter().for_each(|event| self.follow(event));
        applied.answers
    }

    /// Does what the nodes and the clients would.
    fn follow(&mut self, event: Event) {
        match event {
            Event::Assigned { node, run, task, items, .. } => {
                for (index, number) in items {
                    self.start(node, Attempt { element: Element { run, task, index }, number });
                }
            }
            Event::Stop { attempts, cause, .. } => {
                attempts.into_iter().for_each(|attempt| self.stop(attempt, cause));
            }
            Event::AttemptEnded(ended) if ended.state.is_some() => {
                let (job, at) = self.element(ended.attempt.element);
                self.times[job][at].ended_ms = Some(self.now_ms);
            }
            Event::RunEnded { run, .. } => {
                let Some(job) = self.runs.remove(&run) else { return };
                for next in std::mem::take(&mut self.needs[job].1) {
                    self.needs[next].0 -= 1;
                    self.due.extend((self.needs[next].0 == 0).then_some((self.now_ms, next)));
                }
            }
            _ => {}
        }
    }

    fn start(&mut self, node: NodeId, attempt: Attempt) {
        let ((job, at), now_ms) = (self.element(attempt.element), self.now_ms);
        self.times[job][at].started_ms.get_or_insert(now_ms);
        let saved_ms = self.saved_ms.get(&attempt.element).copied().unwrap_or(0);
        let ends_ms = now_ms.saturating_add(self.jobs[job].run_ms[at].saturating_sub(saved_ms));
        self.running.insert(attempt, Running { node, started_ms: now_ms, ends_ms, stopped: None });
        self.ends.insert((ends_ms, attempt));
        let start = AttemptStart { attempt: Some(attempt.into()), started_us: in_us(now_ms) };
        self.starts.entry(node).or_default().push(start);
    }

    /// An attempt stops at once. One with checkpoints keeps what it has done.
    fn stop(&mut self, attempt: Attempt, cause: StopCause) {
        let ((job, _), now_ms) = (self.element(attempt.element), self.now_ms);
        let Some(running) = self.running.get_mut(&attempt) else { return };
        self.ends.remove(&(running.ends_ms, attempt));
        (running.ends_ms, running.stopped) = (now_ms, Some(cause.for_node()));
        self.ends.insert((now_ms, attempt));
        let task = &self.jobs[job].task;
        self.preemptions += u64::from(task.gang.is_none() || attempt.element.index == 0);
        if task.checkpoint.is_some() {
            *self.saved_ms.entry(attempt.element).or_default() += now_ms - running.started_ms;
        }
    }

    /// The position of its job, and of its run time there.
    fn element(&self, element: Element) -> (usize, usize) {
        let job = self.runs[&element.run];
        (job, if self.jobs[job].task.gang.is_some() { 0 } else { element.index as usize })
    }
}

fn report(node: NodeId) -> record::Report {
    record::Report { node_id: node.to_bytes(), epoch: 1, ..Default::default() }
}

fn in_us(ms: u64) -> u64 {
    (ms + AHEAD_MS).saturating_mul(1000)
}
