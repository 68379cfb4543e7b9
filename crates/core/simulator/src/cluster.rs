//! The simulated cluster: it commits what clients and nodes would, and what the planner says.

use std::collections::{BTreeMap, BTreeSet};

use model::{Attempt, Element, Ending, JobSpec, NodeId, Outcome, Parent, RunId, StopCause, level};
use proto::job::{AttemptEnd, AttemptStart, Label};
use proto::record::{self, Batch, Command, Header, command::Kind};
use reactor::placement::{PlacementInput, Planner};
use state_machine::{Answer, Event, State};

use crate::children::Families;
use crate::gone::Visits;
use crate::report::Times;
use crate::{ElementPosition, Job, Policies, Report, Workload};

/// The state machine takes a time of 0 for "not yet", so its clock is this far ahead, in milliseconds.
const AHEAD_MS: u64 = 1_000;

/// An attempt on a node.
#[derive(Clone, Copy)]
struct Running {
    node: NodeId,
    started_ms: u64,
    /// `None` while it waits for its children.
    ends_ms: Option<u64>,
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
    families: Families,
    visits: Visits<'a>,
}

/// Runs a workload until nothing more can happen.
pub fn simulate(workload: &Workload, policies: &Policies) -> Report {
    let ids: Vec<NodeId> = (1u128..)
        .take(workload.nodes.len())
        .filter_map(|number| NodeId::from_bytes(&number.to_be_bytes()))
        .collect();
    let mut cluster = Cluster::new(&workload.jobs, Visits::new(workload, &ids));
    cluster.commit(setup(workload, policies, &ids));

    let nodes = ids.iter().filter(|id| !cluster.visits.contains(**id)).map(|id| (*id, 0));
    let mut input = PlacementInput { backfill: policies.backfill, ..PlacementInput::of(nodes) };
    let mut planner = Planner::default();
    let mut again_ms = None;
    while let Some(now_ms) = cluster.next_ms().into_iter().chain(again_ms).min() {
        cluster.now_ms = now_ms.max(cluster.now_ms);
        cluster.end_attempts();
        cluster.submit();
        cluster.visits.update(&mut input, cluster.now_ms);

        again_ms = loop {
            let plan = planner.plan(&cluster.state, &input);
            if plan.is_empty() {
                break plan.replan_at_ms.map(|at_ms| at_ms - AHEAD_MS);
            }
            input.turn = plan.turn;
            cluster.commit(plan.commands().collect());
            cluster.report_starts();
        };
    }

    let report = Report::new(workload, &cluster.times, cluster.visits.cpu_ms());
    Report { preemptions: cluster.preemptions, ..report }
}

/// The commands that found the cluster.
fn setup(workload: &Workload, policies: &Policies, ids: &[NodeId]) -> Vec<Kind> {
    let found = record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 };
    let shares = record::SetShares {
        fair_share: Some(policies.fair_share),
        guesses: policies.guesses,
        half_life_ms: policies.half_life_ms,
        min_run_time_ms: policies.min_run_time_ms,
        weights: policies.weights.clone(),
        ..Default::default()
    };
    let mut commands = vec![Kind::CreateCluster(found), Kind::SetShares(shares)];

    for (owner, quota) in &policies.quotas {
        // Limits on runs and priority reject jobs, and no simulated user would submit them again.
        let quota =
            model::Quota { runs: None, priority: None, binds_memory: None, ..quota.clone() };
        let set = record::SetQuota {
            owner: owner.clone(),
            quota: Some(quota.into()),
            ..Default::default()
        };
        commands.push(Kind::SetQuota(Box::new(set)));
    }
    for (name, size) in workload.locks.clone() {
        commands.push(Kind::SetLock(record::SetLock { name, size, ..Default::default() }));
    }

    for (node, id) in workload.nodes.iter().zip(ids) {
        commands.push(Kind::RegisterNode(record::RegisterNode {
            node_id: id.to_bytes(),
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
    fn new(jobs: &'a [Job], visits: Visits<'a>) -> Cluster<'a> {
        let mut needs: Vec<_> = jobs.iter().map(|job| (job.needs.len(), Vec::new())).collect();
        for (at, job) in jobs.iter().enumerate() {
            for need in &job.needs {
                needs[*need].1.push(at);
            }
        }
        let ready =
            jobs.iter().enumerate().filter(|(_, job)| job.needs.is_empty() && job.child.is_none());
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
            families: Families::new(jobs),
            visits,
        }
    }

    fn next_ms(&self) -> Option<u64> {
        let end_ms = self.ends.first().map(|(at_ms, _)| *at_ms);
        self.due
            .first()
            .map(|(at_ms, _)| *at_ms)
            .into_iter()
            .chain(end_ms)
            .chain(self.visits.next_ms())
            .min()
    }

    /// Submits the jobs that are due. The batch also brings the time if there are none.
    fn submit(&mut self) {
        let later = self.due.split_off(&(self.now_ms + 1, 0));
        let due = std::mem::replace(&mut self.due, later);
        let due: Vec<usize> = due.into_iter().map(|(_, at)| at).collect();
        let submit = |at: &usize| {
            let Job { owner, task, .. } = &self.jobs[*at];
            let mut job =
                JobSpec { owner: owner.clone(), tasks: vec![task.clone()], ..JobSpec::default() };
            job.graph.parent = self.parent(&self.jobs[*at]);
            Kind::SubmitJob(record::SubmitJob {
                job: proto::encode_job(&job),
                ..Default::default()
            })
        };
        let answers = self.commit(due.iter().map(submit).collect());
        for (answer, at) in answers.into_iter().zip(due) {
            if let Answer::Submitted { run, .. } = answer {
                self.runs.insert(run, at);
                self.times[at][0].submitted_ms = Some(self.now_ms);
            }
        }
    }

    /// The attempt that submits a job, if it still runs.
    fn parent(&self, job: &Job) -> Option<Parent> {
        let attempt = self
            .families
            .parent(job)
            .filter(|attempt| self.running.get(attempt).is_some_and(|one| one.stopped.is_none()))?;
        let run = self.state.run(attempt.element.run)?;
        let ordinal = run.spec.tasks[0].indices().ordinal(attempt.element.index)?;
        Some(Parent { attempt, fence: run.tasks[0].live.get(&ordinal)?.fence })
    }

    /// Lets a running attempt end at another time.
    fn end_at(&mut self, attempt: Attempt, at_ms: u64) {
        let Some(running) = self.running.get_mut(&attempt) else { return };
        if let Some(before_ms) = running.ends_ms.replace(at_ms) {
            self.ends.remove(&(before_ms, attempt));
        }
        self.ends.insert((at_ms, attempt));
    }

    fn end_attempts(&mut self) {
        let mut by_node: BTreeMap<NodeId, Vec<AttemptEnd>> = BTreeMap::new();
        while let Some((_, attempt)) =
            self.ends.first().copied().filter(|(at_ms, _)| *at_ms <= self.now_ms)
        {
            self.ends.pop_first();
            let Some(running) = self.running.remove(&attempt) else { continue };
            self.visits.used_until(running.node, self.now_ms);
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
        let header = Some(Header {
            level: level::HIGHEST,
            incarnation: 1,
            time_ms: self.now_ms + AHEAD_MS,
            ..Header::default()
        });
        let commands = commands.into_iter().map(|kind| Command { kind: Some(kind) }).collect();
        let applied =
            self.state.apply(self.state.applied() + 1, (0, 0), &Batch { header, commands });
        for event in applied.events {
            self.follow(event);
        }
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
                for attempt in attempts {
                    self.stop(attempt, cause);
                }
            }
            Event::AttemptEnded(ended) if ended.state.is_some() => self.element_ended(&ended),
            Event::RunEnded { run, .. } => self.run_ended(run),
            _ => {}
        }
    }

    fn element_ended(&mut self, ended: &state_machine::AttemptEnded) {
        let (position, at) = self.element(ended.attempt.element);
        let job = &self.jobs[position];
        let times = &mut self.times[position][at];
        times.extra_cpu_ms -= ended.occupancy.shared_cpu_ms as f64;

        // A parent waits for its children, so its simulated run time may differ from the recorded one.
        let is_first_end = times.ended_ms.replace(self.now_ms).is_none();
        if is_first_end && job.task.graph.children {
            let ran_ms = ended.outcome.ended_us.saturating_sub(ended.outcome.started_us) / 1000;
            times.extra_cpu_ms += job.cpu_milli() as f64 * (ran_ms as f64 - job.run_ms[at] as f64);
        }
    }

    /// Lets the run's waiting parent continue, and schedules the jobs that needed the run.
    fn run_ended(&mut self, run: RunId) {
        let Some(job) = self.runs.remove(&run) else { return };
        self.visits.job_ended(&self.jobs[job], self.now_ms);

        if let Some((parent, tail_ms)) = self.families.end(&self.jobs[job])
            && self.running.get(&parent).is_some_and(|running| running.ends_ms.is_none())
        {
            self.end_at(parent, self.now_ms.saturating_add(tail_ms));
        }

        for dependent in std::mem::take(&mut self.needs[job].1) {
            let (unfinished, _) = &mut self.needs[dependent];
            *unfinished -= 1;
            if *unfinished == 0 {
                self.due.insert((self.now_ms, dependent));
            }
        }
    }

    fn start(&mut self, node: NodeId, attempt: Attempt) {
        let (job, at) = self.element(attempt.element);
        let now_ms = self.now_ms;
        self.times[job][at].started_ms.get_or_insert(now_ms);
        let saved_ms = self.saved_ms.get(&attempt.element).copied().unwrap_or(0);
        let ends_ms = now_ms.saturating_add(self.jobs[job].run_ms[at].saturating_sub(saved_ms));
        self.running
            .insert(attempt, Running { node, started_ms: now_ms, ends_ms: None, stopped: None });

        // The first member of a gang stands for all.
        let is_first = self.jobs[job].task.gang.is_none() || attempt.element.index == 0;
        let (children, waits) = if is_first {
            self.families.start(ElementPosition { job, element: at }, attempt)
        } else {
            (Vec::new(), false)
        };
        self.due.extend(
            children.into_iter().map(|(after_ms, child)| (now_ms.saturating_add(after_ms), child)),
        );
        if !waits {
            self.end_at(attempt, ends_ms);
        }

        let start = AttemptStart {
            attempt: Some(attempt.into()),
            started_us: in_us(now_ms),
            has_printed: false,
        };
        self.starts.entry(node).or_default().push(start);
    }

    /// An attempt stops at once. One with checkpoints keeps what it has done.
    fn stop(&mut self, attempt: Attempt, cause: StopCause) {
        let (job, _) = self.element(attempt.element);
        let now_ms = self.now_ms;
        let Some(running) = self.running.get_mut(&attempt) else { return };
        running.stopped = Some(cause.for_node());
        let task = &self.jobs[job].task;
        let ran_ms = now_ms - running.started_ms;
        self.preemptions += u64::from(task.gang.is_none() || attempt.element.index == 0);
        if task.checkpoint.is_some() {
            *self.saved_ms.entry(attempt.element).or_default() += ran_ms;
        }
        self.end_at(attempt, now_ms);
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
