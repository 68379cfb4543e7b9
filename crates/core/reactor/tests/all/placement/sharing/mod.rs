//! Who goes next in a cluster that is shared, on nodes that start and stop tasks at once.

#![allow(clippy::unwrap_used)]

mod absent_nodes;
mod backfill;
mod checkpoints;
mod children;
mod each_node;
mod exclusive;
mod failing_nodes;
mod fair_share;
mod gangs;
mod gpus;
mod guesses;
mod maintenance;
mod margins;
mod missing_directories;
mod preemption;
mod quotas;
mod reservations;
mod rollouts;
mod special_rules;
mod together;
mod unmet_needs;
mod worked_example;

use model::{ArraySpec, Attempt, Ending, JobSpec, Outcome, Quota, RunId, StopCause, TaskSpec};
use proto::job::{AttemptEnd, AttemptStart};
use proto::record::{self, command::Kind};
use reactor::placement::{Expected, PlacementInput, Plan, plan};
use state_machine::{Event, State};

use super::support::{NOW_MS, apply, cluster, commit, input, node_id};

const SECOND: u64 = 1_000;

struct World {
    state: State,
    input: PlacementInput,
    now_ms: u64,
}

/// A task with one element.
fn task(cpus: u64) -> TaskSpec {
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.resources.cpu_milli = cpus * 1000;
    task
}

fn limited(cpus: u64, seconds: u64) -> TaskSpec {
    TaskSpec { timeout_ms: seconds * SECOND, ..task(cpus) }
}

fn with_checkpoints(task: TaskSpec) -> TaskSpec {
    TaskSpec { checkpoint: Some(Box::default()), ..task }
}

/// The task with a GiB of memory, which is doubled each time that it runs out.
fn with_growing_memory(mut task: TaskSpec) -> TaskSpec {
    task.resources.memory_bytes = 1 << 30;
    task.limits.memory_bytes = 1 << 30;
    task.limits.on_oom = Some(model::OnOom::parse("x2,max=4GiB").unwrap());
    task
}

fn out_of_memory() -> Outcome {
    let usage = model::Usage { oom: Some(model::Oom::Limit), ..Default::default() }.into();
    Outcome { usage, ..Outcome::from_ending(Ending::Signaled { signal: 9 }) }
}

fn with_children(mut task: TaskSpec) -> TaskSpec {
    task.graph.children = true;
    task
}

/// The task on each node, on at most `parallel_max` at once, with a wait of 60 s for absent nodes.
fn on_each(parallel_max: u32, task: TaskSpec) -> TaskSpec {
    let each = model::EachNode { parallel_max, wait_ms: 60 * SECOND, ..Default::default() };
    TaskSpec { each_node: Some(Box::new(each)), ..task }
}

fn on_nodes(nodes: &[usize], mut task: TaskSpec) -> TaskSpec {
    task.nodes.names = nodes.iter().map(|at| node_id(*at).to_string()).collect();
    task
}

fn tasks(count: u64) -> Quota {
    Quota { tasks: Some(count), ..Quota::default() }
}

fn cpus(count: u64) -> Quota {
    Quota { cpu_milli: Some(count * 1000), ..Quota::default() }
}

fn array(elements: u32, task: TaskSpec) -> TaskSpec {
    TaskSpec { array: Some(ArraySpec { last: elements - 1, ..ArraySpec::SINGLE }), ..task }
}

impl World {
    /// Nodes with these numbers of CPUs, and a GiB for each CPU.
    fn new(cpus: &[u64]) -> World {
        let nodes: Vec<_> = cpus.iter().map(|cpus| (cpus * 1000, cpus << 30)).collect();
        World { state: cluster(&nodes), input: input(cpus.len(), 0), now_ms: NOW_MS }
    }

    /// Applies a command. The state has to be sound afterwards.
    fn apply(&mut self, kind: Kind) -> Vec<Event> {
        let events = apply(&mut self.state, self.now_ms, kind);
        assert_eq!(self.state.check_invariants(), [""; 0]);
        events
    }

    fn pass(&mut self, seconds: u64) {
        self.now_ms += seconds * SECOND;
        self.apply(Kind::AdvanceTime(Default::default()));
    }

    /// Returns the run, unless it is refused.
    fn try_submit(&mut self, owner: &str, mut task: TaskSpec) -> Option<u64> {
        task.fill_gang();
        self.submit_job(JobSpec {
            owner: owner.to_owned(),
            tasks: vec![task],
            ..JobSpec::default()
        })
    }

    /// Submits a child of a run with one running element.
    fn submit_child(&mut self, parent: u64, task: TaskSpec) -> u64 {
        let (run, mut job) =
            (self.run(parent), JobSpec { tasks: vec![task], ..JobSpec::default() });
        let live = &run.tasks[0].live[&0];
        let attempt = run.attempt(RunId(parent), 0, 0, live.number);
        job.owner = run.spec.owner.clone();
        job.graph.parent = Some(model::Parent { attempt, fence: live.fence });
        self.submit_job(job).unwrap()
    }

    fn submit_job(&mut self, job: JobSpec) -> Option<u64> {
        let submit = record::SubmitJob { job: proto::encode_job(&job), ..Default::default() };
        let is_created = |event: &Event| matches!(event, Event::RunCreated { .. });
        self.apply(Kind::SubmitJob(submit)).iter().any(is_created).then(|| self.state.last_run().0)
    }

    fn submit(&mut self, owner: &str, task: TaskSpec) -> u64 {
        self.try_submit(owner, task).unwrap()
    }

    fn set_shares(&mut self, set: record::SetShares) {
        self.apply(Kind::SetShares(set));
    }

    fn set_quota(&mut self, owner: &str, quota: Quota) {
        let (owner, quota) = (owner.to_owned(), Some(quota.into()));
        self.apply(Kind::SetQuota(record::SetQuota { owner, quota, ..Default::default() }.into()));
    }

    fn begin_drain(&mut self, node: usize) {
        let node_id = node_id(node).to_bytes();
        self.apply(Kind::DrainNode(record::DrainNode { node_id, ..Default::default() }));
    }

    fn plan(&self) -> Plan {
        plan(&self.state, &self.input)
    }

    /// Commits plans until there is nothing more to do, and starts what they place. Returns the run of
    /// each element that has started, in the order of the runs.
    fn place(&mut self) -> Vec<u64> {
        for _ in 0..10 {
            let plan = self.plan();
            commit(&mut self.state, self.now_ms, plan);
        }
        assert!(self.plan().is_empty(), "it plans for ever");
        let starting = self.attempts(|_, live| live.started_us == 0);
        for (node, attempt) in &starting {
            let start = AttemptStart {
                attempt: Some((*attempt).into()),
                started_us: self.now_ms * 1000,
                has_printed: false,
            };
            self.apply(Kind::Report(record::Report { starts: vec![start], ..self.report(*node) }));
        }
        starting.iter().map(|(_, attempt)| attempt.element.run.0).collect()
    }

    /// The attempts that have room, with their nodes, in the order of runs and elements.
    fn attempts(
        &self,
        wanted: impl Fn(u64, &state_machine::ActiveAttempt) -> bool,
    ) -> Vec<(model::NodeId, Attempt)> {
        let mut found = Vec::new();
        for (id, run) in self.state.runs().iter() {
            for (ordinal, live) in &run.tasks[0].live {
                let has_room = !self.state.node(live.node).unwrap().assigned[&live.seq].prefetched;
                if has_room && wanted(id.0, live) {
                    found.push((live.node, run.attempt(id, 0, *ordinal, live.number)));
                }
            }
        }
        found
    }

    /// The positions of the nodes on which the first task of a run has attempts.
    fn nodes_running(&self, run: u64) -> Vec<usize> {
        let attempts = self.attempts(|of, _| of == run);
        let is_used = |at: &usize| attempts.iter().any(|(node, _)| *node == node_id(*at));
        (0..self.state.nodes().len()).filter(is_used).collect()
    }

    fn report(&self, node: model::NodeId) -> record::Report {
        let epoch = self.state.node(node).unwrap().epoch;
        record::Report { node_id: node.to_bytes(), epoch, ..Default::default() }
    }

    fn end_attempt(&mut self, at: (model::NodeId, Attempt), code: i32, stopped: Option<StopCause>) {
        self.end_as(at, Outcome { stopped, ..Outcome::from_ending(Ending::Exited { code }) });
    }

    /// Lets the first running element of a run end with a checkpoint.
    fn checkpoint(&mut self, run: u64) {
        let stored = model::Artifacts { tree: [1; 32], attributes: None, files: 1, bytes: 1 };
        let outcome = Outcome {
            stopped: Some(StopCause::Checkpoint),
            results: model::Results { checkpoint: Some(stored.into()), ..Default::default() }
                .into(),
            ..Outcome::from_ending(Ending::Exited { code: 85 })
        };
        self.end_as(self.attempts(|of, _| of == run)[0], outcome);
    }

    fn end_as(&mut self, (node, attempt): (model::NodeId, Attempt), outcome: Outcome) {
        let run = self.state.run(attempt.element.run).unwrap();
        let ordinal = run.spec.tasks[0].indices().ordinal(attempt.element.index).unwrap();
        let started_us = run.tasks[0].live[&ordinal].started_us;
        let outcome = Outcome { started_us, ended_us: self.now_ms * 1000, ..outcome };
        let end = AttemptEnd { attempt: Some(attempt.into()), outcome: Some(outcome.into()) };
        self.apply(Kind::Report(record::Report { ends: vec![end], ..self.report(node) }));
    }

    /// Lets all running elements of a run succeed, and returns what starts then.
    fn end(&mut self, run: u64) -> Vec<u64> {
        for attempt in self.attempts(|of, _| of == run) {
            self.end_attempt(attempt, 0, None);
        }
        self.place()
    }

    /// The run of each attempt that is being stopped.
    fn stopping(&self) -> Vec<u64> {
        let stopping = self.attempts(|_, live| live.stop.is_some());
        stopping.iter().map(|(_, attempt)| attempt.element.run.0).collect()
    }

    /// Ends those attempts as their nodes would.
    fn stop_all(&mut self) {
        for (node, attempt) in
            self.attempts(|_, live| live.stop.is_some() && live.succeeded.is_none())
        {
            let run = self.run(attempt.element.run.0);
            let (cause, _) = run.tasks[0].live[&attempt.element.index].stop.clone().unwrap();
            self.end_attempt((node, attempt), 143, Some(cause.for_node()));
        }
    }

    fn run(&self, run: u64) -> std::sync::Arc<state_machine::Run> {
        self.state.run(RunId(run)).unwrap()
    }

    /// The runs that room is kept for.
    fn all_reserved(&self) -> Vec<u64> {
        self.plan_that_explains()
            .expected
            .iter()
            .filter(|one| one.is_reserved)
            .map(|one| one.task.0.0)
            .collect()
    }

    /// The first of them.
    fn reserved(&self) -> Option<u64> {
        self.all_reserved().first().copied()
    }

    fn plan_that_explains(&self) -> Plan {
        plan(&self.state, &PlacementInput { explains: true, ..self.input.clone() })
    }

    fn expected(&self, run: u64) -> Expected {
        self.plan_that_explains().expected.into_iter().find(|one| one.task.0.0 == run).unwrap()
    }

    /// Lets a task of this owner run for a time and end, on nodes that have room for it.
    fn teach(&mut self, owner: &str, seconds: u64) {
        self.teach_with(owner, task(0), seconds);
    }

    /// The same with a given task.
    fn teach_with(&mut self, owner: &str, task: TaskSpec, seconds: u64) {
        let run = self.submit(owner, task);
        assert_eq!(self.place(), [run]);
        self.pass(seconds);
        self.end(run);
    }

    /// Goes on with what a snapshot has of the state.
    fn restart(&mut self) {
        let mut reader = state_machine::snapshot::Reader::new();
        state_machine::snapshot::encode(&self.state).for_each(|chunk| reader.push(&chunk).unwrap());
        self.state = reader.finish().unwrap();
    }
}

const NONE: [u64; 0] = [];
