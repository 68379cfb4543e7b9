//! Invariants of the state between batches. Tests check them after every step.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{Amounts, Counted, NodeId, RangeSet, Resources, RunId, TaskPosition};

use crate::jobs::Schedule;
use crate::locks::Locks;
use crate::node::{Assigned, Node};
use crate::queue::Shape;
use crate::run::{RetryState, Run, TaskRun};
use crate::sharing::{Holdings, dominant};
use crate::state::{Cluster, GraphIndex, State};
use crate::timers::{TaskTimer, Timer};

type QueueEntry = (Shape, RunId, TaskPosition);
type DecodedRuns = [(RunId, Arc<Run>)];

impl State {
    /// Describes every violated invariant; empty if all hold.
    pub fn check_invariants(&self) -> Vec<String> {
        let mut broken = Vec::new();
        let queue: BTreeSet<_> = self.queue.iter().collect();
        // Decoding the unchanged runs costs more than all checks, so it happens only once.
        let runs: Vec<_> = self.runs.iter().collect();
        for (id, run) in &runs {
            let faults = self.check_run(*id, run, &queue);
            broken.extend(faults.into_iter().map(|fault| format!("run {id}: {fault}")));
        }
        self.check_nodes(&runs, &mut broken);
        self.check_indexes(&runs, &queue, &mut broken);
        self.check_jobs(&runs, &mut broken);
        broken.extend(self.stale_reservation().map(str::to_owned));
        if self.count_holdings() != self.sharing.holdings {
            broken.push("sharing: what owners hold disagrees with what is placed".to_owned());
        }
        if !self.members.is_consistent() {
            broken.push(
                "members: a removed node is a member, or the join tokens disagree".to_owned(),
            );
        }
        if !self.tokens.is_consistent() {
            broken.push("tokens: the tables disagree".to_owned());
        }
        if !self.keys.is_consistent() {
            broken.push("keys: the two tables disagree".to_owned());
        }
        broken
    }

    fn check_run(&self, id: RunId, run: &Run, queue: &BTreeSet<QueueEntry>) -> Vec<&'static str> {
        let mut faults = Vec::new();
        let mut check = |holds: bool, fault| {
            if !holds {
                faults.push(fault);
            }
        };
        check(id <= self.last_run, "its number is above the last one given");
        check(!run.has_ended(), "it has ended but is still stored");

        if let Some(graph) = &run.graph {
            check(
                graph.counts == run.count_graph(&graph.topology),
                "its counts disagree with its tasks",
            );
            check(graph.unsettled == Default::default(), "something is still to be followed up");
            let most = u64::from(run.spec.graph.parallel_max);
            check(
                most == 0 || graph.counts.placed <= most,
                "more elements are placed than the run allows",
            );
            check(self.dangling_link(id, run).is_none(), "it is linked to a run that has ended");
        }

        for ((task, spec), position) in run.tasks.iter().zip(&run.spec.tasks).zip(0..) {
            let array = spec.indices();
            let waits =
                |ordinal: &u32| task.queued.contains(*ordinal) || task.delayed.contains(*ordinal);
            let count = task.unfinished() + task.ended_count();
            check(count == u64::from(array.count()), "an element is counted twice or not at all");
            check(!task.live.keys().any(waits), "an element is both waiting and placed");
            let is_queued = |ordinal| task.queued.contains(ordinal);
            check(!task.delayed.iter().any(is_queued), "an element is both queued and delayed");

            let has_timers = task.delayed == self.delayed(id, position);
            check(has_timers, "its timers disagree with its delayed elements");
            let is_due = |(ordinal, retry_state): (&u32, &RetryState)| {
                task.delayed.contains(*ordinal) == (retry_state.due_ms > 0)
            };
            let all_due = task.retry_state.iter().all(is_due);
            check(all_due, "an element has a retry time but is not delayed");
            let all_wait = task.retry_state.keys().all(waits);
            check(all_wait, "an element that is not waiting has a retry state");
            let goes_on = task.progress.iter().all(|(ordinal, _)| task.is_unfinished(ordinal));
            check(goes_on, "an element that has ended has a checkpoint");

            let has_succeeded = task.live.values().filter(|live| live.succeeded.is_some()).count();
            let is_whole = task.live.len() as u64 == spec.at_once();
            let may_wait = has_succeeded == 0 || is_whole && has_succeeded < task.live.len();
            check(may_wait || spec.reboots(), "a member has succeeded, and waits for nobody");
            let goes_on = task.live.values().any(|live| !live.is_being_ended());
            check(spec.gang.is_none() || is_whole || !goes_on, "a gang runs in part");

            let is_in_queue = queue.contains(&(self.shape(run, (id, position)), id, position));
            let agrees = is_in_queue == run.can_place_more(position);
            check(agrees, "the queue disagrees with what is queued");
        }
        faults
    }

    /// A run that a graph waits for although it is no longer there, or that would not tell it.
    pub(crate) fn dangling_link(&self, id: RunId, run: &Run) -> Option<RunId> {
        let graph = run.graph.as_ref()?;
        let mut after = run.spec.graph.after.iter().map(|after| after.run);
        let mut children = graph.children.live().iter().map(|(.., child)| *child);
        let parent_of =
            |child| Some(self.runs.get_if_decoded(child)?.spec.graph.parent?.attempt.element.run);
        let after = after.find(|run| graph.after.contains_key(run) == self.runs.contains(*run));
        after.or_else(|| children.find(|child| parent_of(*child) != Some(id)))
    }

    /// Checks everything that is derived from the runs.
    fn check_indexes(
        &self,
        runs: &DecodedRuns,
        queue: &BTreeSet<QueueEntry>,
        broken: &mut Vec<String>,
    ) {
        let mut check = |holds: bool, fault: &str| {
            if !holds {
                broken.push(fault.to_owned());
            }
        };

        let is_known = |run: &RunId| self.runs.contains(*run);
        let queue_is_known = queue.iter().all(|(_, run, _)| is_known(run));
        check(queue_is_known, "queue: it refers to an unknown run");

        let mut others = BTreeSet::new();
        for (timer, _) in self.timers.iter() {
            match timer {
                Timer::Task { run, .. } => {
                    check(is_known(run), "timers: one belongs to an unknown run");
                }
                other => _ = others.insert(other.clone()),
            }
        }
        check(others == self.expected_timers(), "timers: they disagree with tokens or drains");

        let named = runs.iter().filter(|(_, run)| !run.spec.name.is_empty());
        let names: BTreeSet<_> =
            named.map(|(id, run)| (run.spec.name.as_str().into(), *id)).collect();
        check(names.iter().eq(self.names.iter()), "names: they disagree with the runs");

        let mut graphs = GraphIndex::default();
        for (id, run) in runs {
            graphs.insert(*id, run);
        }
        check(graphs == self.graphs, "graphs: the index disagrees with the runs");

        let of_run = |run: &Run| run.tasks.iter().map(TaskRun::waiting).sum::<u64>();
        let waiting: u64 = runs.iter().map(|(_, run)| of_run(run)).sum();
        check(waiting == self.waiting, "waiting: its sum disagrees with the runs");
        let uses = || self.owners().map(|owner| self.runs.use_of(owner));
        let bytes: u64 = uses().map(|own| own.bytes).sum();
        check(bytes == self.runs.bytes(), "owners: their sizes disagree with the runs");
        let owned: u64 = uses().map(|own| own.runs).sum();
        check(owned == self.runs.len() as u64, "owners: they disagree with the runs");
    }

    fn check_jobs(&self, runs: &DecodedRuns, broken: &mut Vec<String>) {
        if !self.jobs.is_consistent() {
            broken.push("jobs: the index or the sums disagree with the jobs".to_owned());
        }
        for (id, job) in self.jobs.iter() {
            let faults = job.schedules.iter().filter_map(|schedule| self.schedule_fault(schedule));
            broken.extend(faults.map(|fault| format!("a schedule of {id}: {fault}")));
        }
        let mut locks = Locks::default();
        for (_, run) in runs {
            let tasks = run.spec.tasks.iter().zip(run.tasks.iter());
            for (spec, task) in tasks {
                locks.take(&spec.locks, task.live.len() as u64);
            }
        }
        if !locks.all_held().eq(self.locks.all_held()) {
            broken.push("locks: what is held disagrees with what is placed".to_owned());
        }
    }

    /// Checks a schedule against the runs, and describes what is inconsistent.
    pub(crate) fn schedule_fault(&self, schedule: &Schedule) -> Option<&'static str> {
        let states = schedule.tick_states();
        let has_no_reason_to_wait =
            states.wait_ends_ms.is_none() && states.runs.is_empty() && schedule.paused.is_none();
        let has_run = |pending: &crate::jobs::PendingTick| {
            states.runs.iter().any(|live| live.tick_ms == pending.tick.at_ms)
        };
        let runs = states.runs.iter().map(|live| RunId(live.run));
        if !runs
            .chain(schedule.active.iter().map(|(run, _)| *run))
            .all(|run| self.runs.contains(run))
        {
            Some("it waits for a run that has ended")
        } else if schedule.active.is_empty() && !schedule.waiting.is_empty() {
            Some("a tick waits although no run is in its way")
        } else if has_no_reason_to_wait && !schedule.blocked.is_empty() {
            Some("a tick is blocked although it waits for nothing")
        } else if schedule.active.is_empty()
            && states.wait_ends_ms.is_none()
            && !schedule.backfill.iter().all(has_run)
        {
            Some("a backfill waits although no run is in its way")
        } else if !schedule.deadlines.iter().is_sorted() {
            Some("its deadlines are not in order")
        } else {
            None
        }
    }

    /// The timers of tokens, drains and reboots.
    fn expected_timers(&self) -> BTreeSet<Timer> {
        let tokens = self.tokens.iter().filter_map(|token| token.timer());
        let join_tokens = self.members.join_tokens();
        let join_tokens =
            join_tokens.map(|(id, token)| Timer::JoinToken { at_ms: token.expires_ms, id });
        let drains = self.nodes.iter().filter_map(|(id, node)| {
            let drain = node.drain.as_ref().filter(|drain| !drain.stops)?;
            Some(Timer::Drain { at_ms: drain.until_ms?, node: *id })
        });
        let reboots = self.nodes.values().filter_map(|node| node.reboot_timer());
        let planned = self.nodes.values().filter_map(|node| node.planned_drain_timer());
        tokens.chain(join_tokens).chain(drains).chain(reboots).chain(planned).collect()
    }

    fn delayed(&self, run: RunId, task: u32) -> RangeSet {
        let mut delayed = RangeSet::new();
        for (timer, ordinals) in self.timers.iter() {
            let Timer::Task { run: of, task: position, purpose, .. } = timer else { continue };
            if (*of, *position, *purpose) == (run, task, TaskTimer::Retry) {
                for range in ordinals.ranges() {
                    delayed.insert_range(range);
                }
            }
        }
        delayed
    }

    fn check_nodes(&self, runs: &DecodedRuns, broken: &mut Vec<String>) {
        let mut placed: BTreeMap<NodeId, u64> = BTreeMap::new();
        for (run_id, run) in runs {
            for (position, task) in run.tasks.iter().enumerate() {
                self.check_live(*run_id, position as u32, task, &mut placed, broken);
            }
        }
        broken.extend(self.duplicate_drain().map(str::to_owned));

        for (id, node) in &self.nodes {
            let mut fault = |what: &str| broken.push(format!("node {id}: {what}"));
            if placed.get(id).copied().unwrap_or_default() != node.assigned.len() as u64 {
                fault("it has assignments that no run knows");
            }

            let mut allocated = Resources::default();
            let prefetched = node.assigned.values().filter(|assigned| assigned.prefetched).count();
            for assigned in node.assigned.values().filter(|assigned| !assigned.prefetched) {
                allocated.add(assigned.own());
            }
            let mut counted = Counted::default();
            for assigned in node.assigned.values() {
                counted.add(&assigned.counted);
            }
            if allocated != node.allocated
                || counted != node.counted_in_use
                || prefetched as u64 != node.prefetched
            {
                fault("its sums disagree with its assignments");
            }

            let loans = node.assigned.iter().filter_map(|(seq, at)| Some((at.loan?.lender, *seq)));
            let loans: BTreeSet<_> = loans.collect();
            if !node.has_all_lenders() || !loans.iter().eq(node.borrowers.iter()) {
                fault("its loans disagree with its assignments");
            }

            if node.assigned.get_max().is_some_and(|(seq, _)| *seq > node.last_seq) {
                fault("an assignment is numbered above the last one");
            }
            let epoch_min = self.cluster.map_or(0, Cluster::epoch_min);
            for what in node.fault(epoch_min).into_iter().chain(self.unstopped_after_drain(node)) {
                fault(what);
            }
            let first_prefetched = node.assigned.iter().find(|(_, assigned)| assigned.prefetched);
            if first_prefetched.is_some_and(|(seq, _)| *seq < node.prefetched_seq_min) {
                fault("a prefetched attempt is below `prefetched_seq_min`");
            }
        }
    }

    /// Reports a reservation whose task does not wait for a node.
    pub(crate) fn stale_reservation(&self) -> Option<&'static str> {
        let reserved = self.sharing.reservations().iter().map(|one| &one.task);
        let are_queued =
            reserved.chain(&self.sharing.overtaken_at_lock).all(|task| self.is_queued(*task));
        (!are_queued).then_some("sharing: a reserved task is not queued")
    }

    /// What the owners hold, counted from the assignments.
    pub(crate) fn count_holdings(&self) -> Holdings {
        let mut holdings = Holdings::default();
        for at in self.nodes.values().flat_map(|node| node.assigned.values()) {
            let Some(run) = self.runs.get_if_decoded(at.run) else { continue };
            let owner = &run.spec.owner;
            let task = at.task as usize;
            let spec = &run.spec.tasks[task];
            let amounts = Amounts { resources: at.own(), counted: spec.counted.clone() };
            holdings.place(owner, run.generation(), 1, &amounts);
            holdings.add_extra_gpus(owner, crate::idle_gpus::extra_milli(spec, &at.counted));
            if run.tasks[task].live.get(&at.ordinal).is_some_and(|live| live.started_us > 0) {
                holdings.start(owner, dominant(at.wants, &at.counted));
            }
            if spec.preemptible {
                holdings.preemptible.insert((at.run, at.task));
            }
        }
        holdings
    }

    /// Reports a node whose drain is stored both in its member and in its worker entry.
    pub(crate) fn duplicate_drain(&self) -> Option<&'static str> {
        let drained = self.members.iter().filter(|(_, member)| member.drain.is_some());
        let mut twice = drained.filter(|(id, _)| self.nodes.contains_key(id));
        twice.next().map(|_| "members: a drain is stored for a node with a worker part")
    }

    /// Reports an attempt that is not being stopped although its node's drain has passed its
    /// deadline.
    pub(crate) fn unstopped_after_drain(&self, node: &Node) -> Option<&'static str> {
        let stops = |at: &Assigned| {
            let run = self.runs.get_if_decoded(at.run);
            let live = run.and_then(|run| run.tasks[at.task as usize].live.get(&at.ordinal));
            let task = run.map(|run| &run.spec.tasks[at.task as usize]);
            live.is_some_and(|live| live.is_being_ended())
                || task.is_some_and(|task| node.drain_spares(task))
        };
        let is_over = node.drain.as_ref().is_some_and(|drain| drain.stops);
        (is_over && !node.assigned.values().all(stops))
            .then_some("the deadline of its drain has passed, but an attempt is not being stopped")
    }

    fn check_live(
        &self,
        run: RunId,
        position: u32,
        task: &TaskRun,
        placed: &mut BTreeMap<NodeId, u64>,
        broken: &mut Vec<String>,
    ) {
        for (ordinal, live) in &task.live {
            *placed.entry(live.node).or_default() += 1;
            let there = self.node(live.node).and_then(|node| node.assigned.get(&live.seq));
            let same =
                there.is_some_and(|at| (at.run, at.task, at.ordinal) == (run, position, *ordinal));
            if !same {
                broken.push(format!(
                    "run {run}: {position}[{ordinal}] is placed on a node that has no such assignment"
                ));
            }
        }
    }
}
