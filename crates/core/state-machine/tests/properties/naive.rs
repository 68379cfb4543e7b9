//! A naive model of the queue and the timers, computed from all runs. What the state machine maintains
//! incrementally must be equal to it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{Placement, Requirements, Resources, RunId, TaskPosition};
use proto::foreign;
use state_machine::timers::TaskTimer;
use state_machine::{Shape, State, Timer};

/// A queued task: priority, resources, placement, requirements, run and position.
pub(crate) type QueuedTask =
    (u32, Resources, Placement, Option<Arc<Requirements>>, RunId, TaskPosition);

/// All queued tasks by priority, owner, run time, resources and placement, then by age.
pub(crate) fn queue(state: &State) -> Vec<QueuedTask> {
    let mut queue = Vec::new();
    for (id, run) in state.runs().iter() {
        for ((task, spec), position) in run.tasks.iter().zip(&run.spec.tasks).zip(0..) {
            let most = spec.indices().parallel_max() as usize;
            let is_free = most == 0 || task.live.len() < most;
            if !task.queued.is_empty() && is_free && run.held.is_none() {
                let requirements = spec.requirements();
                let (wants, placement) = (spec.resources, spec.placement);
                queue.push((spec.priority, wants, placement, requirements, id, position));
            }
        }
    }
    queue.sort_by_key(|(priority, wants, how, requirements, run, task)| {
        let job = state.run(*run).unwrap().spec.clone();
        let spec = &job.tasks[*task as usize];
        let needs = foreign::needs(&job, spec);
        let ran_ms = state.shape(&state.run(*run).unwrap(), (*run, *task)).ran_ms;
        (
            Reverse(*priority),
            job.owner.clone(),
            ran_ms,
            state_machine::sharing::DeclaredTimeout::of(spec),
            *wants,
            *how,
            requirements.clone(),
            needs,
            state.suspects((*run, *task)).cloned(),
            *run,
            *task,
        )
    });
    queue
}

/// All timers of tasks, with the ordinals of their elements.
pub(crate) type Timers = BTreeMap<Timer, BTreeSet<u32>>;

/// Derives retry timers from delayed elements, and timeouts from when their task became ready,
/// unless they have passed.
pub(crate) fn timers(state: &State) -> Timers {
    let mut timers = Timers::new();
    for (id, run) in state.runs().iter() {
        let graph = &run.spec.graph;
        let at_ms = graph.not_before_ms.max(run.submitted_ms + graph.start_delay_ms);
        if at_ms > state.time_ms().max(run.submitted_ms) {
            let begin = Timer::Task { at_ms, run: id, task: 0, purpose: TaskTimer::Begin };
            timers.entry(begin).or_default();
        }
        if let Some(since_ms) = run.graph.as_ref().and_then(|graph| graph.finally_ms) {
            let at_ms = since_ms + graph.finally_limit_ms();
            let limit = Timer::Task { at_ms, run: id, task: 0, purpose: TaskTimer::Run };
            timers.entry(limit).or_default();
        }

        for ((task, spec), position) in run.tasks.iter().zip(&run.spec.tasks).zip(0..) {
            let timer = |at_ms, purpose| Timer::Task { at_ms, run: id, task: position, purpose };
            for (ordinal, retry_state) in
                task.retry_state.iter().filter(|(_, retry_state)| retry_state.due_ms > 0)
            {
                let timer = timer(retry_state.due_ms, TaskTimer::Retry);
                timers.entry(timer).or_default().insert(*ordinal);
            }
            let Some(ready_ms) = run.ready_ms(position) else { continue };
            let absent_wait_ms = spec.each_node.as_ref().map_or(0, |each| each.wait_ms);
            for (after_ms, kind) in [
                (absent_wait_ms, TaskTimer::Absence),
                (spec.pending_timeout_ms, TaskTimer::Pending),
                (spec.total_timeout_ms, TaskTimer::Total),
            ] {
                let at_ms = ready_ms + after_ms;
                if after_ms > 0 && at_ms > state.time_ms() {
                    timers.entry(timer(at_ms, kind)).or_default();
                }
            }

            let is_limited = spec.pending_timeout_ms > 0 && spec.each_node.is_none();
            if is_limited
                && !task.retry_state.is_empty()
                && state.level() >= model::level::SAFE_DEFAULTS
            {
                assert!(
                    task.absence_ms > state.time_ms(),
                    "run {id} may wait for ever for its nodes"
                );
            }

            // Looks for absent nodes follow the first wait of a task on each node, and an element that is queued again.
            if ready_ms + absent_wait_ms <= state.time_ms() && task.absence_ms > state.time_ms() {
                timers.entry(timer(task.absence_ms, TaskTimer::Absence)).or_default();
            }
        }
    }
    timers
}

/// When tasks stop avoiding nodes on which they have kept failing.
fn ends_of_pauses(state: &State) -> Vec<u64> {
    let mut ends = Vec::new();
    for (id, run) in state.runs().iter() {
        for task in 0..run.tasks.len() as TaskPosition {
            let pauses = state.nodes().keys().filter_map(|node| state.avoids((id, task), *node));
            ends.extend(pauses.map(|(_, until_ms)| until_ms));
        }
    }
    ends
}

/// No resources are free that the next prefetched attempt could use.
pub(crate) fn check_allocation(state: &State) {
    for node in state.nodes().values() {
        let next = node.assigned.values().find(|assigned| {
            assigned.prefetched && node.capacity.has_room(Resources::default(), assigned.wants)
        });
        let is_stuck = next.is_some_and(|next| node.capacity.has_room(node.allocated, next.wants));
        assert!(!is_stuck, "there is room for a prefetched attempt on {node:?}");
    }
}

/// Compares the state machine's queue and timers with the model.
pub(crate) fn check(state: &State) {
    let kept: Vec<QueuedTask> = (state.queue().iter())
        .map(|(shape, run, task)| {
            let Shape { priority, wants, placement, requirements, .. } = shape;
            (priority.0, wants, placement, requirements, run, task)
        })
        .collect();
    assert_eq!(kept, queue(state), "the queue");
    let all = state.timers().iter();
    let fires_ms = |timer: &Timer| match timer {
        Timer::Token { at_ms, .. } | Timer::JoinToken { at_ms, .. } => {
            state.cluster_time().keeps_expired_until_ms.max(*at_ms)
        }
        _ => timer.at_ms(),
    };
    let alerts = state.jobs().iter().filter_map(|(_, job)| job.health.as_ref()?.held_until_ms());
    let next_timer_ms =
        all.map(|(timer, _)| fires_ms(timer)).chain(ends_of_pauses(state)).chain(alerts).min();
    assert_eq!(state.next_timer_ms(), next_timer_ms);
    let of_tasks = state.timers().iter().filter(|(timer, _)| matches!(timer, Timer::Task { .. }));
    let kept: Timers = of_tasks.map(|(timer, of)| (timer.clone(), of.iter().collect())).collect();
    assert_eq!(kept, timers(state), "the timers");
}
