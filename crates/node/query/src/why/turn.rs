//! Puts into words what the planner has found at the turn of a task: quotas, locks, reservations, gangs
//! and a preemption that is to come.

use std::collections::BTreeSet;

use model::quota::{Limited, Shortage};
use model::{NodeId, RunId, TaskSpec, TimeBasis, gpus, text};
use reactor::placement::{Expected, Obstacle, Plan, quota_and_lock_obstacles};
use state_machine::queue::QueuedTask;
use state_machine::{Demand, Run};

use super::answer::{Reason, ReasonCode, some_of};
use crate::view::View;

/// A queued task in a plan.
pub(super) struct Turn<'a> {
    view: &'a View,
    now_ms: u64,
    plan: &'a Plan,
    run: &'a Run,
    task: QueuedTask,
    obstacles: Vec<Obstacle>,
}

impl<'a> Turn<'a> {
    pub(super) fn new(
        view: &'a View,
        now_ms: u64,
        plan: &'a Plan,
        run: &'a Run,
        task: QueuedTask,
    ) -> Turn<'a> {
        let shape = view.state.shape(run, task);
        // A plan does not come to a task that is held, for example.
        let obstacles = plan
            .obstacles
            .get(&shape)
            .cloned()
            .unwrap_or_else(|| quota_and_lock_obstacles(&view.state, &shape));
        Turn { view, now_ms, plan, run, task, obstacles }
    }

    /// When it is expected to start, if that is known.
    pub(super) fn start(&self) -> Option<&'a Expected> {
        self.expected(self.task)
    }

    /// Whether a new machine would not help.
    pub(super) fn is_limited(&self) -> bool {
        self.obstacles.iter().any(|obstacle| match obstacle {
            Obstacle::Quota { .. } | Obstacle::Lock { .. } => true,
            Obstacle::Gang { ever, .. } => *ever < self.spec().at_once(),
            Obstacle::Reserved { .. } => false,
        })
    }

    pub(super) fn reasons(&self) -> Vec<Reason> {
        let other =
            |task: &Option<QueuedTask>| task.filter(|task| *task != self.task).map(|(run, _)| run);
        let reason = |obstacle: &Obstacle| match obstacle {
            Obstacle::Quota { shortage, claimed_by } => {
                Some(self.quota(shortage, other(claimed_by)))
            }
            Obstacle::Lock { name, claimed_by } => {
                Some(super::locks::reason(&self.view.state, self.spec(), name, other(claimed_by)))
            }
            Obstacle::Reserved { task, nodes } => {
                (*task != self.task).then(|| self.kept_free(*task, nodes))
            }
            Obstacle::Gang { now, ever } => Some(self.gang(*now, *ever)),
        };
        let own =
            self.start().into_iter().flat_map(|start| [self.will_preempt(start), self.next(start)]);
        self.obstacles.iter().map(reason).chain(own).flatten().collect()
    }

    fn spec(&self) -> &'a TaskSpec {
        &self.run.spec.tasks[self.task.1 as usize]
    }

    fn expected(&self, task: QueuedTask) -> Option<&'a Expected> {
        self.plan.expected.iter().find(|expected| expected.task == task)
    }

    fn quota(&self, shortage: &Shortage, claimed_by: Option<RunId>) -> Reason {
        let [limit, held, wanted] = [shortage.limit, shortage.held, shortage.wanted]
            .map(|amount| shortage.resource.describe(amount));
        let in_use = if shortage.resource == Limited::Tasks {
            format!("it has {} placed, and this one needs {}", shortage.held, shortage.wanted)
        } else {
            let extra = self.extra_gpus(&shortage.resource).unwrap_or_default();
            format!("its tasks use {held}, and this one needs {wanted}{extra}")
        };
        let (rest, change) = match claimed_by {
            Some(run) => (
                format!("the free part is reserved for run {run}, which is ahead"),
                format!("run {run} starts or is canceled, or "),
            ),
            None => (
                in_use,
                if shortage.wanted <= shortage.limit { "one of them ends, or " } else { "" }
                    .to_owned(),
            ),
        };
        Reason::new(
            ReasonCode::Quota,
            format!("the quota of `{}` allows {limit}; {rest}", self.run.spec.owner),
            format!("{change}an operator raises it with `windlass quota set`"),
        )
    }

    /// Names the runs that use the quota of `resource` for GPUs which they have not requested.
    fn extra_gpus(&self, resource: &Limited) -> Option<String> {
        let state = &self.view.state;
        let job = &self.run.spec;
        let extra_milli = state.sharing().extra_gpu_milli(&job.owner);
        let is_gpus = matches!(resource, Limited::Counted(name) if name == gpus::NAME);
        if !is_gpus || extra_milli == 0 || job.submitting_run().is_some() {
            return None;
        }

        let mut holders = BTreeSet::new();
        for assigned in state.nodes().values().flat_map(|node| node.assigned.values()) {
            if let Some(run) = state.run(assigned.run)
                && run.spec.owner == job.owner
                && assigned.counted != run.spec.tasks[assigned.task as usize].counted
            {
                holders.insert(assigned.run);
            }
        }
        let runs = some_of(holders.iter().map(|id| format!("run {id}")));
        Some(format!("; `--exclusive` has added {} to {runs}", resource.describe(extra_milli)))
    }

    fn kept_free(&self, other: QueuedTask, nodes: &[NodeId]) -> Reason {
        let run = other.0;
        let expected = self.plan.expected.iter().find(|expected| {
            expected.task == other && expected.nodes.iter().any(|node| nodes.contains(node))
        });
        let when = expected.map(|one| format!(", which is expected to start {}", self.when(one)));
        let text = format!(
            "resources on {} are reserved for run {run}{}",
            self.nodes(nodes),
            when.unwrap_or_default()
        );
        let until_ms = expected.map_or(0, |one| one.at_ms);
        let guesses_from = expected.and_then(|one| one.takes_guesses_from);
        let change = match until_ms.saturating_sub(self.now_ms) / 1000 * 1000 {
            0 => format!("run {run} starts, or is canceled"),
            ms => {
                let or = if guesses_from.is_some_and(|priority| self.spec().priority >= priority) {
                    ", or that is expected to take less,"
                } else {
                    ""
                };
                format!(
                    "run {run} starts; a task with a `--timeout` below {}{or} may start before it",
                    text::exact_duration_ms(ms)
                )
            }
        };
        Reason { until_ms, ..Reason::new(ReasonCode::KeptFree, text, change) }
    }

    fn gang(&self, now: u64, ever: u64) -> Reason {
        let spec = self.spec();
        let size = self.spec().at_once();
        let apart =
            if spec.gang.is_some_and(|gang| gang.share_nodes) { "" } else { " on different nodes" };
        let members = format!("its {size} members start together{apart}");
        if ever >= size {
            let text = format!("{members}, but the free resources are only enough for {now}");
            return Reason::new(ReasonCode::Gang, text, "tasks end, or more nodes join");
        }

        let requirements = spec.requirements();
        let pools = crate::pools::suitable(
            &self.view.state,
            Demand::new(&self.run.spec, spec, requirements.as_deref()),
        );
        let pools: Vec<String> = pools.map(|pool| pool.spec.name.clone()).collect();
        if pools.is_empty() {
            let text =
                format!("{members}, but even when idle, the available nodes can only run {ever}");
            return Reason::new(
                ReasonCode::Gang,
                text,
                "more nodes join or become available again",
            );
        }

        let text = format!(
            "{members}, but even when idle, the nodes and the pool {} at its maximum size can only run {ever}",
            pools.join(" and ")
        );
        let change =
            "more nodes join, or `windlass pool add … --replace` gives a pool a higher `--max`";
        Reason::new(ReasonCode::Gang, text, change)
    }

    fn will_preempt(&self, start: &Expected) -> Option<Reason> {
        let runs = some_of(start.preempts.iter().map(|run| format!("run {run}")));
        let least = text::exact_duration_ms(self.view.state.sharing().settings().min_run_time_ms);
        let (when, change) = match start
            .waits_for
            .filter(|(basis, _)| *basis != TimeBasis::Preemption)
        {
            Some((_, run)) => (
                format!("once run {run} has ended"),
                "until then, preemption would not free enough resources; other runs may have to end too",
            ),
            None => (
                format!("after the minimum run time of {least}"),
                "none needed; `windlass share set --min-run-time` changes that time",
            ),
        };
        let text = format!("it will preempt {runs}, with a lower priority, {when}");
        (!start.preempts.is_empty()).then(|| Reason::new(ReasonCode::Preempts, text, change))
    }

    fn next(&self, start: &Expected) -> Option<Reason> {
        let nodes = self.nodes(&start.nodes);
        let when = self.when(start);
        let it = if self.run.tasks[self.task.1 as usize].queued.len() > self.spec().at_once() {
            "the first of them"
        } else {
            "it"
        };
        let text = if start.is_reserved {
            format!("resources are reserved for {it} on {nodes}; expected start: {when}")
        } else {
            format!("{it} is next, and is expected to start on {nodes} {when}")
        };
        let change = if start.is_certain {
            "the tasks there end, by their timeouts at the latest; a higher priority, a longer timeout there or the loss of a node can delay it"
        } else {
            "the tasks there end, which may be sooner or later than expected"
        };
        let reason =
            Reason { until_ms: start.at_ms, ..Reason::new(ReasonCode::Next, text, change) };
        (start.is_reserved || start.is_next).then_some(reason)
    }

    fn nodes(&self, nodes: &[NodeId]) -> String {
        let names: BTreeSet<String> = nodes.iter().map(|node| self.view.node_name(*node)).collect();
        format!("node{} {}", if names.len() == 1 { "" } else { "s" }, some_of(names.into_iter()))
    }

    fn when(&self, expected: &Expected) -> String {
        text::expected_start(expected.at_ms.saturating_sub(self.now_ms), expected.is_certain)
    }
}
