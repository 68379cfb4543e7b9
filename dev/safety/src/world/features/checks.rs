//! Checks each committed entry against holds, approvals, quotas, parents and the health of nodes.

use model::{Attempt, Element, NodeId, Outcome, RunId, StopCause, gpus};
use proto::record::{Batch, command::Kind};
use state_machine::{Event, State};

use crate::world::World;

/// An entry that the oracle has applied.
#[derive(Clone, Copy)]
pub(in crate::world) struct Committed<'a> {
    pub(in crate::world) before: &'a State,
    pub(in crate::world) batch: &'a Batch,
    pub(in crate::world) events: &'a [Event],
}

impl Committed<'_> {
    /// The checks cannot tell the order within an entry, and skip what such a command may have changed.
    fn has(&self, is: impl Fn(&Kind) -> bool) -> bool {
        self.batch.commands.iter().filter_map(|command| command.kind.as_ref()).any(is)
    }
}

impl World {
    pub(in crate::world) fn check_features(&mut self, entry: Committed<'_>) {
        for event in entry.events {
            let broken = match event {
                Event::Assigned { .. } if self.continues_in_place(event, entry.events) => None,
                Event::Assigned { node, run, task, .. } => {
                    self.wrong_placement(entry, *node, *run, *task)
                }
                Event::RunCreated { run } => self.wrong_run(entry, *run),
                Event::RunEnded { run, .. } => self.orphan_of(*run),
                _ => None,
            };
            if let Some(what) = broken {
                self.broken(what);
            }
            self.count_use(event);
        }

        self.check_pinned_images(entry);

        if entry.has(|kind| matches!(kind, Kind::SetPriority(_) | Kind::SetTimeout(_))) {
            for (id, run) in self.oracle.state.runs().iter() {
                self.oracle.runs.entry(id).and_modify(|known| known.spec = run.spec.clone());
            }
        }
    }

    /// Whether a placement follows a periodic checkpoint on the same node. Nothing forbids that one.
    pub(in crate::world) fn continues_in_place(&self, placed: &Event, events: &[Event]) -> bool {
        let Event::Assigned { node, run, task, items, .. } = placed else { return false };
        let [(index, number)] = items[..] else { return false };
        let last =
            Attempt { element: Element { run: *run, task: *task, index }, number: number - 1 };
        let ends_there = |event: &Event| matches!(event, Event::AttemptEnded(end) if end.attempt == last && end.node == *node);
        self.oracle.outcome(last).is_some_and(Outcome::is_checkpointed)
            && !self.oracle.interrupted.contains(&last)
            && events.iter().any(ends_there)
    }

    fn wrong_placement(
        &self,
        entry: Committed<'_>,
        node: NodeId,
        id: RunId,
        task: u32,
    ) -> Option<String> {
        if entry.before.node(node).is_some_and(|node| node.degraded.is_some())
            && !entry.has(|kind| matches!(kind, Kind::SetNodeCondition(_) | Kind::RegisterNode(_)))
        {
            return Some(format!("run {id} is placed on {node}, which is degraded"));
        }

        let state = &self.oracle.state;
        let run = state.run(id)?;
        let spec = &run.spec.tasks[task as usize];
        if run.held.is_some() && !entry.has(|kind| matches!(kind, Kind::HoldRun(_))) {
            return Some(format!("run {id} is placed although it is held"));
        }
        if spec.graph.approval.is_some() && run.tasks[task as usize].approved.is_none() {
            return Some(format!("task {task} of run {id} is placed without its approval"));
        }

        if spec.counted.is_empty() || entry.has(|kind| matches!(kind, Kind::SetQuota(_))) {
            return None;
        }
        let owner = &run.spec.owner;
        let assigned = state.nodes().values().flat_map(|node| node.assigned.values());
        let own = assigned.filter(|at| self.oracle.runs[&at.run].spec.owner == *owner);
        // Only the planner counts the extra GPUs of exclusive tasks, which `progress` checks.
        let tasks = own.map(|at| &self.oracle.runs[&at.run].spec.tasks[at.task as usize]);
        let milli: u64 = tasks.map(|task| task.counted.get(gpus::NAME)).sum();
        (milli > self.gpu_quota(owner)).then(|| format!("`{owner}` exceeds its quota of GPUs"))
    }

    fn wrong_run(&mut self, entry: Committed<'_>, id: RunId) -> Option<String> {
        let job = &self.oracle.runs.get(&id)?.spec;
        if let Some(parent) = job.graph.parent {
            self.features.used.children += 1;
            if entry.before.current_attempt(parent).is_none() {
                return Some(format!("run {id} is a child of {}, which has ended", parent.attempt));
            }
        }

        if entry.has(|kind| matches!(kind, Kind::SetQuota(_) | Kind::SetTimeout(_))) {
            return None;
        }
        let binds_memory =
            self.oracle.state.sharing().quota(&job.owner)?.binds_memory == Some(true);
        let is_bound = |task: &model::TaskSpec| {
            task.is_gate() || (1..=task.resources.memory_bytes).contains(&task.limits.memory_bytes)
        };
        if binds_memory && !job.tasks.iter().all(is_bound) {
            return Some(format!("run {id} may use more memory than it requests"));
        }

        let max_time_ms = self.oracle.state.sharing().max_time_ms(&job.owner)?;
        self.features.used.time_limited += 1;
        let is_within = job.tasks.iter().all(|task| (1..=max_time_ms).contains(&task.timeout_ms));
        (!is_within).then(|| format!("run {id} may run for longer than its quota allows"))
    }

    fn orphan_of(&self, ended: RunId) -> Option<String> {
        let child = self.oracle.state.runs().ids().find(|id| {
            let parent = self.oracle.runs.get(id).and_then(|run| run.spec.graph.parent);
            parent.is_some_and(|parent| parent.attempt.element.run == ended)
        })?;
        Some(format!("run {ended} has ended before its child {child}"))
    }

    fn count_use(&mut self, event: &Event) {
        let used = &mut self.features.used;
        let state = &self.oracle.state;
        match event {
            Event::Stop { cause: StopCause::Requeue, .. } => used.requeued += 1,
            Event::TimeoutSet { .. } => used.timeouts_set += 1,
            Event::Signal { .. } => used.signaled += 1,
            Event::AttemptEnded(end) => {
                let Element { run, task, .. } = end.attempt.element;
                let polls = self.oracle.runs[&run].spec.tasks[task as usize].poll_ms > 0;
                used.looks += u64::from(polls && end.state.is_none());
                used.avoided += u64::from(state.avoids((run, task), end.node).is_some());
                let node = state.node(end.node);
                used.on_degraded += u64::from(node.is_some_and(|node| node.degraded.is_some()));
                let is_machine =
                    node.is_some_and(|node| node.labels.contains_key(model::pool::LABEL));
                used.on_machines += u64::from(is_machine);
            }
            _ => {}
        }
    }
}
