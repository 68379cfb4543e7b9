//! Rebuilds a single run from its items and checks that its elements are consistent.

use std::sync::Arc;

use model::{
    Cause, Fence, GpuSet, NodeId, RangeSet, RunId, StopCause, TaskSpec, TaskState, Topology,
};
use proto::record::{
    EndedRun, Placed, RunTask, TaskPlaced, TaskProgress, TaskQueuedLater, TaskRetryState,
    TouchedRun,
};

use super::fields::{self, ItemResult};
use crate::node::{Assigned, Loan};
use crate::run::{
    ActiveAttempt, Failure, GraphRun, Progress, QueuedLater, Resumed, RetryState, Run, Sites,
    TaskResults, TaskRun,
};

/// A run whose tasks are being read.
#[derive(Debug)]
pub(super) struct RunBuilder {
    id: RunId,
    run: Run,
    tasks_read: usize,
}

/// An assignment by its node and its number there.
type Assignment = ((NodeId, u64), Assigned);

impl RunBuilder {
    pub(super) fn new(id: RunId, item: TouchedRun) -> Result<RunBuilder, String> {
        let mut run = fields::run(id, &item.job.ok_or("a run has no job")?, item.submitted_ms)?;
        run.results_bytes = item.results_bytes.min(model::Results::RUN_BYTES_MAX);
        // A run whose dependencies were taken away stays a graph, although its job is none.
        if run.graph.is_none() && item.graph.is_some() {
            let topology = Topology::new(&run.spec).map_err(|_| "a run has invalid tasks")?;
            run.graph = Some(Box::new(GraphRun::new(topology)));
        }
        if let Some(graph) = &mut run.graph
            && let Some(item) = item.graph
        {
            for EndedRun { run, end } in item.after {
                graph
                    .after
                    .insert(RunId(run), end.parse().map_err(|()| "a run has an unknown end")?);
            }
            graph.begun_ms = item.begun_ms;
            graph.finally_ms = item.finally_ms;
            graph.has_timed_out = item.has_timed_out;
            graph.depth = item.depth;
            graph.children = item.children.into_iter().collect();
        }
        run.canceled = item.canceled.map(|because| Arc::new(Cause::from(because)));
        run.part_canceled = item.part_canceled.map(|because| Arc::new(Cause::from(because)));
        run.held = item.held.map(|because| Arc::new(Cause::from(because)));
        run.sites = Sites::from_messages(item.sites)?;
        run.started_us = item.started_us;
        run.has_new_timeout = item.has_new_timeout;
        run.has_printed = item.has_printed;
        run.is_output_told = item.is_output_told;
        run.keeps_default_receivers = item.keeps_default_receivers;
        run.rerun_of = (item.rerun_of > 0).then_some(RunId(item.rerun_of));
        run.resumed = Resumed::from_messages(&item.resumed);
        Ok(RunBuilder { id, run, tasks_read: 0 })
    }

    pub(super) fn id(&self) -> RunId {
        self.id
    }

    pub(super) fn add_task(&mut self, item: RunTask) -> ItemResult {
        // A task in its initial state is left untouched, so that it keeps sharing memory with the others.
        let blocked: RangeSet = proto::element_ranges(&item.blocked).collect();
        let initial =
            RunTask { task: item.task, blocked: item.blocked.clone(), ..RunTask::default() };
        let known = self.run.tasks.get(item.task as usize).map(|task| &task.blocked);
        self.tasks_read += 1;
        if !blocked.is_empty() && known == Some(&blocked) && item == initial {
            return Ok(());
        }

        let task = self.task(item.task)?;
        task.blocked = blocked;
        task.ready_ms = item.ready_ms;
        task.approved = item.approved.map(|because| Arc::new(because.into()));
        task.results =
            item.results.as_ref().map(TaskResults::from_message).transpose()?.map(Box::new);
        task.queued = proto::element_ranges(&item.queued).collect();
        task.delayed = proto::element_ranges(&item.delayed).collect();
        task.failed_starts = proto::element_ranges(&item.failed_starts).collect();
        task.awaiting_image = proto::element_ranges(&item.awaiting_image).collect();

        for count in item.ended {
            let state: TaskState =
                count.state.parse().map_err(|()| "a task has an unknown state")?;
            task.add_ended(state, count.count);
        }
        task.first_failure = item.failure.map(|failure| Failure {
            ordinal: failure.ordinal,
            exit_code: failure.exit_code,
            summary: failure.summary,
        });
        task.max_failed_exceeded = item.max_failed_exceeded;
        if item.carried_over_failed > task.failed_count() {
            return Err("more failures were carried over than there are".to_owned());
        }
        task.uncounted_failed = item.carried_over_failed;
        task.absence_ms = item.absence_ms;
        Ok(())
    }

    pub(super) fn add_retry_state(&mut self, item: TaskRetryState) -> ItemResult {
        let task = self.task(item.task)?;
        for retry_state in item.retry_state {
            if task.delayed.contains(retry_state.ordinal) != (retry_state.due_ms > 0) {
                return Err("a delayed element has no retry time, or a queued one has".to_owned());
            }
            let restored = RetryState {
                attempts: retry_state.attempts,
                failures: retry_state.failures,
                losses: retry_state.losses,
                fence: Fence(retry_state.fence),
                node: fields::node_id(&retry_state.node_id)?,
                due_ms: retry_state.due_ms,
                raised_memory_bytes: retry_state.raised_memory_bytes,
            };
            task.retry_state.insert(retry_state.ordinal, restored);
        }
        Ok(())
    }

    pub(super) fn add_progress(&mut self, item: TaskProgress) -> ItemResult {
        let task = self.task(item.task)?;
        for message in item.progress {
            let ordinal = message.ordinal;
            let progress = Progress::from_message(message).map_err(|fault| fault.to_string())?;
            task.progress.set(ordinal, progress);
        }
        Ok(())
    }

    pub(super) fn add_queued_later(&mut self, item: TaskQueuedLater) -> ItemResult {
        let task = self.task(item.task)?;
        for proto::record::QueuedLater { at_ms, first, last } in item.elements {
            task.queued_later.insert(QueuedLater { at_ms, first, last });
        }
        Ok(())
    }

    /// Adds placed elements; returns their assignments.
    pub(super) fn add_placed(&mut self, item: TaskPlaced) -> Result<Vec<Assignment>, String> {
        let run = self.id;
        let task = item.task;
        let spec = self.run.spec.clone();
        let task_run = self.task(task)?;
        let spec = &spec.tasks[task as usize];

        let mut assignments = Vec::with_capacity(item.placed.len());
        for placed in item.placed {
            let ordinal = placed.ordinal;
            let prefetched = placed.prefetched;
            let gpus = GpuSet(placed.gpus);
            let loan = Loan {
                lender: placed.lender_seq,
                cpu_milli: placed.borrowed_cpu_milli,
                since_ms: placed.borrowed_since_ms,
            };
            let live = active_attempt(placed)?;

            let assigned = Assigned {
                run,
                task,
                ordinal,
                wants: spec.resources_at(live.raised_memory_bytes),
                counted: crate::idle_gpus::counted_with(spec, gpus),
                gpus,
                prefetched,
                loan: (loan.lender > 0 && !prefetched).then_some(loan),
            };
            assignments.push(((live.node, live.seq), assigned));
            if task_run.live.insert(ordinal, live).is_some() {
                return Err("an element is placed twice".to_owned());
            }
        }
        Ok(assignments)
    }

    /// Checks that every element is accounted for once, and returns the run.
    pub(super) fn finish(self) -> Result<(RunId, Run), String> {
        let RunBuilder { id, mut run, tasks_read } = self;
        let may_block = run.graph.is_some();
        let adds_up = run.tasks.iter().zip(&run.spec.tasks).all(|(task, spec)| {
            is_consistent(task, spec) && (may_block || task.blocked.is_empty())
        });
        if !adds_up || tasks_read != run.tasks.len() {
            return Err(format!("run {id}: its elements do not add up"));
        }
        run.recount();
        if run.has_ended() {
            return Err(format!("run {id}: it has ended"));
        }
        Ok((id, run))
    }

    fn task(&mut self, position: u32) -> Result<&mut TaskRun, String> {
        self.run.tasks.get(position as usize).ok_or("its run has no such task")?;
        Ok(&mut self.run.tasks[position as usize])
    }
}

fn is_consistent(task: &TaskRun, spec: &TaskSpec) -> bool {
    let count = u64::from(spec.indices().count());
    let waits = |ordinal: &u32| task.queued.contains(*ordinal) || task.delayed.contains(*ordinal);
    let ended = task.ended.values().try_fold(0u64, |sum, count| sum.checked_add(*count));
    let not_ended = task.unfinished();
    let mut waiting = task.queued.clone();
    for range in task.delayed.ranges().chain(task.blocked.ranges()) {
        waiting.insert_range(range);
    }
    let exists = |ordinal: u32| u64::from(ordinal) < count;
    ended.and_then(|ended| ended.checked_add(not_ended)) == Some(count)
        && waiting.len() == task.waiting() + task.blocked.len()
        && waiting.last().is_none_or(exists)
        && task.live.get_max().is_none_or(|(last, _)| exists(*last))
        && !task.live.keys().any(|ordinal| waiting.contains(*ordinal))
        && task.queued_later.iter().all(|later| later.first <= later.last && exists(later.last))
        && task.retry_state.keys().all(waits)
        && task.progress.iter().all(|(ordinal, _)| task.is_unfinished(ordinal))
        && task.delayed.iter().all(|ordinal| task.retry_state.contains_key(&ordinal))
}

fn active_attempt(placed: Placed) -> Result<ActiveAttempt, String> {
    let cause = proto::job::StopCause::try_from(placed.stop).map_err(|e| e.to_string())?;
    let cause: Option<StopCause> = cause.into();
    let because = Arc::new(placed.because.map(Cause::from).unwrap_or_default());
    let succeeded = placed.outcome.map(|outcome| model::Outcome::try_from(*outcome)).transpose();
    Ok(ActiveAttempt {
        number: placed.number,
        node: fields::node_id(&placed.node_id)?,
        seq: placed.seq,
        fence: Fence(placed.fence),
        placed_ms: placed.placed_ms,
        has_room_since_placement: placed.has_room_since_placement,
        started_us: placed.started_us,
        failures: placed.failures,
        losses: placed.losses,
        raised_memory_bytes: placed.raised_memory_bytes,
        stop: cause.map(|cause| (cause, because)),
        succeeded: succeeded.map_err(|fault| fault.to_string())?.map(Arc::new),
    })
}
