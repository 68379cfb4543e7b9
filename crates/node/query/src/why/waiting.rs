//! Explains queued elements: everything that prevents them from running.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Outcome, RangeSet, RunId, TaskPosition, TaskSpec, TaskState, text};
use reactor::placement::Needs;
use state_machine::{RetryState, Run, TaskRun};

use super::answer::ReasonCode::{Behind, Gang, Held, KeptFree, Locked, Next, NoRoom, Quota};
use super::answer::{Reason, ReasonCode, Why, count_of};
use super::context::Context;
use super::parents;
use super::queue_position::QueuePosition;
use super::turn::Turn;
use crate::element::statuses;
use crate::sharing::expected;

/// Maximum number of elements examined individually.
const SCANNED_MAX: usize = 10_000;

/// What the planner would do now.
#[derive(Default)]
pub(super) struct Plan {
    /// The elements of each task that it would place.
    chosen: BTreeMap<(RunId, TaskPosition), RangeSet>,
    whole: reactor::placement::Plan,
    /// What the pools would do, once that is asked.
    needs: OnceCell<Needs>,
}

/// Adds the groups of queued elements of a task.
pub(super) fn groups(
    context: &Context<'_>,
    run: &Arc<Run>,
    task: TaskPosition,
    ordinals: &RangeSet,
    plan: &mut Option<Plan>,
    answers: &mut Vec<Why>,
) {
    let task_run = &run.tasks[task as usize];
    let delayed = overlap(&task_run.delayed, ordinals);
    if !delayed.is_empty() {
        answers.push(backoff(context, task_run, task, &delayed));
    }

    let mut queued = overlap(&task_run.queued, ordinals);
    super::each_node::take_absent(context, run, task, &mut queued, answers);
    super::each_node::take_behind_retries(context, run, task, &mut queued, answers);
    if queued.is_empty() {
        return;
    }

    let plan = plan.get_or_insert_with(|| context.plan());
    let nothing = RangeSet::new();
    let chosen =
        overlap(plan.chosen.get(&(context.resolved.run, task)).unwrap_or(&nothing), &queued);
    let mut rest = queued;
    chosen.ranges().for_each(|range| rest.remove_range(range));

    if !chosen.is_empty() {
        let mut group = context.group(task, &chosen, TaskState::Queued);
        group.since_ms = since(run, task_run, &chosen);
        group.reasons.push(Reason::new(
            ReasonCode::BeingPlaced,
            "a node is being chosen for it just now",
            "none needed: it is placed within moments",
        ));
        group.usual = context.usual(task, None);
        answers.push(group);
    }
    if !rest.is_empty() {
        answers.push(not_chosen(context, run, task, &rest, plan, chosen.len()));
    }
}

/// The group of queued elements that the plan does not place. It places `chosen` others of the task.
fn not_chosen(
    context: &Context<'_>,
    run: &Arc<Run>,
    task: TaskPosition,
    ordinals: &RangeSet,
    plan: &Plan,
    chosen: u64,
) -> Why {
    let mut group = context.group(task, ordinals, TaskState::Queued);
    let task_run = &run.tasks[task as usize];
    group.since_ms = since(run, task_run, ordinals);

    // If no node suits it, its place in the queue does not matter.
    let first = with_raised_memory(context.spec(task), task_run, ordinals.first());
    let suits_no_node = context.suits_no_node(&run.spec, &first);
    let queue_position = if suits_no_node {
        QueuePosition::default()
    } else {
        context.queue_position(task, context.spec(task))
    };
    let view = context.view;
    let now_ms = context.conditions.now_ms;
    let queued = (context.resolved.run, task);
    let turn = Turn::new(view, now_ms, &plan.whole, run, queued);

    group.reasons.extend(context.preempted(run, task, ordinals));
    group.reasons.extend(obstacles(context, run, task, &turn, plan, &queue_position, chosen));
    parents::note(&view.state, run, &mut group.reasons);
    let loan = parents::loan_of_sibling(&view.state, context.resolved.run, run);
    // The planner expects that loan back only with the end of the parent, which may itself wait for this run.
    let start = turn.start().filter(|start| loan.is_none() || !parents::waits_for_own(run, start));
    group.reasons.extend(loan);
    group.reasons.extend(pending_timeout(context, task, group.since_ms));

    let has_outgrown_all = suits_no_node && first.resources != context.spec(task).resources;
    group.expected = match super::awaited::Wait::for_recovery(&view.state) {
        Some(wait) => Some(wait.expected()),
        None if has_outgrown_all => return group,
        None => expected::of_queued(&view.state, now_ms, run, queued, start),
    };

    // The speed of the queue says nothing about a task that waits for something in particular.
    let has =
        |codes: &[ReasonCode]| group.reasons.iter().any(|reason| codes.contains(&reason.code));
    let is_in_line = has(&[NoRoom, Behind])
        && (turn.start().is_none() || queue_position.tasks == 0)
        && !has(&[KeptFree, Quota, Locked, Gang, Held]);
    let ahead = if is_in_line { queue_position.elements } else { None };
    group.usual = context.usual(task, ahead.map(|elements| elements + chosen));
    group
}

/// The task as one of its elements needs it, which is more memory after `on_oom`.
fn with_raised_memory(spec: &TaskSpec, task_run: &TaskRun, ordinal: Option<u32>) -> TaskSpec {
    let raised_bytes = ordinal.map_or(0, |ordinal| task_run.raised_memory_bytes(ordinal));
    TaskSpec { resources: spec.resources_at(raised_bytes), ..spec.clone() }
}

/// Until when elements may wait for their first node. `since_ms` is 0 for those that have had one.
fn pending_timeout(context: &Context<'_>, task: TaskPosition, since_ms: u64) -> Option<Reason> {
    let timeout_ms = context.spec(task).pending_timeout_ms;
    if timeout_ms == 0 || since_ms == 0 {
        return None;
    }

    let until_ms = since_ms.saturating_add(timeout_ms);
    let left = text::duration_ms(until_ms.saturating_sub(context.conditions.now_ms));
    let reason = Reason::new(
        ReasonCode::PendingTimeout,
        format!("it ends as `dead` unless a node takes it within {left}"),
        "a node takes it; or submit it again with a longer `--pending-timeout`",
    );
    Some(Reason { until_ms, ..reason })
}

/// All reasons why the remaining queued elements of a task are not placed.
fn obstacles(
    context: &Context<'_>,
    run: &Run,
    task: TaskPosition,
    turn: &Turn<'_>,
    plan: &Plan,
    queue_position: &QueuePosition,
    chosen: u64,
) -> Vec<Reason> {
    let spec = context.spec(task);
    let id = context.resolved.run;
    let task_run = &run.tasks[task as usize];

    let mut reasons = outside_queue(context, run, task, chosen);
    reasons.extend(context.regroups(run, task));
    let is_in_queue = reasons.is_empty();
    reasons.extend(context.preempts());

    let (kept, limits): (Vec<_>, Vec<_>) =
        turn.reasons().into_iter().partition(|reason| matches!(reason.code, KeptFree | Next));
    reasons.extend(limits);
    if reasons.iter().any(|reason| reason.code == Locked) {
        let is_new = |new: &Reason| reasons.iter().all(|reason| reason.text != new.text);
        let behind = context.behind_passed_task(task).filter(is_new);
        reasons.extend(behind);
    }

    // The first in line may need more than the others, after `on_oom`.
    let present = spec.each_node.is_some().then(|| super::each_node::present(context, run, task));
    let first = match &present {
        Some(elements) => super::each_node::first_in_line(context, spec, elements),
        None => task_run.queued.first(),
    };
    let mut spec = with_raised_memory(spec, task_run, first);
    if let Some(elements) = present {
        spec.nodes.names = elements.iter().map(|(_, node)| node.to_string()).collect();
    }
    let obstacles = context.obstacles(&spec);
    let pools = context.suitable_pools(&spec);
    if pools.is_empty() {
        reasons.extend(no_node(context, &spec));
    }

    let lacks_room = !obstacles.any_free
        || kept.iter().chain(&reasons).any(|reason| matches!(reason.code, KeptFree | Gang));
    if is_in_queue && lacks_room && !pools.is_empty() {
        let needs = plan
            .needs
            .get_or_init(|| crate::sharing::needs(context.view, context.conditions.now_ms));
        let is_served = match needs.placed.get(&(id, task)).filter(|placed| **placed > 0) {
            Some(placed) => *placed > chosen && !turn.is_limited(),
            None => needs.served.contains(&(id, task)),
        };
        if is_served || !turn.is_limited() {
            reasons.extend(pools.iter().filter_map(|pool| context.pool(pool, needs, is_served)));
        }
    }

    reasons.extend(obstacles.reasons);
    if !obstacles.any_free {
        reasons.extend(obstacles.prefetched);
    }
    if obstacles.any_suits && reasons.iter().all(|reason| reason.code != ReasonCode::Preempts) {
        reasons.extend(context.spares(&spec));
    }

    // No place in the queue helps while no node could take it.
    if (obstacles.any_suits || !pools.is_empty()) && kept.iter().all(|reason| reason.code != Next) {
        reasons.extend(queue_position.reason(id));
        reasons.extend(context.fair_share(task));
    }
    reasons.extend(kept);
    if obstacles.any_free {
        reasons.extend(beside_room(&reasons, chosen));
    }
    reasons
}

/// The reason for a task if the cluster has no nodes, or none of those that the task names.
fn no_node(context: &Context<'_>, spec: &TaskSpec) -> Option<Reason> {
    let nodes = context.view.state.nodes();
    if nodes.is_empty() {
        let text = "there is no node that could run it";
        return Some(Reason::new(ReasonCode::NoNode, text, "start one with `windlass up`"));
    }

    let names = &spec.nodes.names;
    let exists = |name: &String| nodes.values().any(|node| node.is_named(name));
    if names.is_empty() || names.iter().any(exists) {
        return None;
    }
    Some(Reason::new(
        ReasonCode::NoNode,
        format!("it may run only on {}, and the cluster has no such node", names.join(", ")),
        format!(
            "a node joins under that name; or `windlass cancel {}`, and submit it with another `--on`",
            context.resolved.run
        ),
    ))
}

/// The reason for a task that some node has room for, unless there is one already.
fn beside_room(reasons: &[Reason], chosen: u64) -> Option<Reason> {
    if chosen > 0 && !reasons.iter().any(|reason| matches!(reason.code, Locked | Quota)) {
        let text = format!(
            "{} of the same task {} before it, which uses up the free resources",
            count_of(chosen, "element"),
            if chosen == 1 { "is placed" } else { "are placed" },
        );
        return Some(Reason::new(Behind, text, "one of the running elements ends"));
    }
    // The codes listed before it concern a single node.
    reasons.iter().all(|reason| reason.code < KeptFree).then(|| {
        Reason::new(
            KeptFree,
            "the free resources are reserved for tasks further ahead",
            "those tasks start or are canceled; `windlass node ls` shows where tasks wait",
        )
    })
}

/// What keeps a task out of the queue, or stops all placement.
fn outside_queue(context: &Context<'_>, run: &Run, task: TaskPosition, chosen: u64) -> Vec<Reason> {
    let spec = context.spec(task);
    let id = context.resolved.run;
    let mut reasons = context.global_obstacles();

    if let Some(because) = &run.held {
        let colon = if because.reason.is_empty() { "" } else { ": " };
        reasons.push(Reason::new(
            ReasonCode::Held,
            format!("the run is held by {}{colon}{}", because.actor, because.reason),
            format!("`windlass release {id}` lets it continue"),
        ));
    }

    if run.parallel_left() <= chosen {
        let text = format!(
            "the run has as many elements on nodes as its `max_parallel` allows: {}",
            run.spec.graph.parallel_max
        );
        reasons.push(Reason::new(ReasonCode::RunLimit, text, "one of them ends"));
    }

    let most = spec.indices().parallel_max();
    if run.tasks[task as usize].parallel_left(most) <= chosen {
        let flag = if spec.each_node.is_some() { "--parallel" } else { "--array …%MAX" };
        let change = if spec.process.slurm.is_some() {
            format!("one of them ends; or `scontrol update JobId={id} ArrayTaskThrottle=N`")
        } else {
            format!("one of them ends; or submit it again with a higher limit (`{flag}`)")
        };
        reasons.push(Reason::new(
            ReasonCode::ArrayLimit,
            format!(
                "the array runs at most {most} of its elements at once, and has that many on nodes"
            ),
            change,
        ));
    }
    reasons
}

fn backoff(context: &Context<'_>, of: &TaskRun, task: TaskPosition, delayed: &RangeSet) -> Why {
    let mut group = context.group(task, delayed, TaskState::Queued);
    let of_each =
        delayed.iter().take(SCANNED_MAX).filter_map(|ordinal| of.retry_state.get(&ordinal));
    let retry_state: Vec<RetryState> = of_each.copied().collect();
    let first = retry_state
        .iter()
        .min_by_key(|retry_state| retry_state.due_ms)
        .copied()
        .unwrap_or_default();
    let last_ms = retry_state.iter().map(|retry_state| retry_state.due_ms).max().unwrap_or(0);

    let node = context.view.node_name(first.node);
    let wait =
        |until_ms: u64| text::duration_ms(until_ms.saturating_sub(context.conditions.now_ms));

    let is_polling = context.spec(task).poll_ms > 0 && first.losses < first.attempts;
    let mut text = if is_polling {
        format!(
            "it waits for its command to succeed: it has looked {}, last on node {node}, and looks again in {}",
            count_of(first.attempts.into(), "time"),
            wait(first.due_ms),
        )
    } else if group.count == 1 {
        let earlier = describe_attempts(&first, &node);
        format!("it waits {} before attempt {}: {earlier}", wait(first.due_ms), first.attempts + 1)
    } else {
        format!(
            "they wait before their next attempts, the first for {}, the last for {}",
            wait(first.due_ms),
            wait(last_ms),
        )
    };

    if let Some(why) = why_not_started(context, task, delayed) {
        text.push_str(&format!("; {why}"));
    }
    if first.failures > 0 {
        match context.spec(task).retries.attempts {
            1 => text.push_str("; the job allows 1 retry"),
            many => text.push_str(&format!("; the job allows {many} retries")),
        }
    }

    let mut reason =
        Reason::new(ReasonCode::Backoff, text, "none needed: it is queued again after the wait");
    reason.until_ms = first.due_ms;
    group.reasons.push(reason);
    group.reasons.extend(context.global_obstacles());
    group
}

/// Says how the earlier attempts of an element ended, the last of them on `node`.
fn describe_attempts(state: &RetryState, node: &str) -> String {
    match (state.attempts, state.failures, state.losses) {
        (_, 0, 0) => format!("it could not start on node {node}"),
        (1, 1, 0) => format!("the first failed on node {node}"),
        (1, ..) => format!("the first was lost or refused on node {node}"),
        (_, failures, 0) => format!("{failures} failed, the last on node {node}"),
        (_, 0, losses) => format!("{losses} were lost or refused, the last on node {node}"),
        (_, failures, losses) => {
            format!("{failures} failed, {losses} were lost or refused, the last on node {node}")
        }
    }
}

/// What has kept the last attempt of the first of these elements from starting, if anything has.
fn why_not_started(
    context: &Context<'_>,
    task: TaskPosition,
    ordinals: &RangeSet,
) -> Option<String> {
    let first = RangeSet::from_iter(ordinals.first());
    let mut element =
        statuses(context.view, context.history, context.resolved, task, &first).pop()?;
    element.attempts.pop()?.outcome.filter(Outcome::is_transient).map(|outcome| outcome.describe())
}

impl Context<'_> {
    /// Reasons that prevent all placement.
    fn global_obstacles(&self) -> Vec<Reason> {
        let mut reasons = Vec::new();
        if let Some(disk) = &self.conditions.full_disk {
            reasons.push(Reason::new(
                ReasonCode::DiskReserve,
                format!(
                    "the disk of `{disk}` is nearly full, so at most tasks without files that name one node are placed"
                ),
                format!(
                    "free some space on the disk of `{disk}`, or `windlass purge` finished runs"
                ),
            ));
        }

        if self.view.state.is_rehearsal() {
            reasons.push(super::awaited::rehearsal());
        } else if let Some(node) = self.view.state.unpruned_nodes().next() {
            let name = &node.name;
            reasons.push(Reason::new(
                ReasonCode::Recovering,
                format!("nothing is placed because the cluster was recovered: earlier tasks may still be running on node {name}"),
                "the leader stops them; its log says why if it cannot",
            ));
        } else if let Some(wait) = super::awaited::Wait::for_recovery(&self.view.state) {
            let what = "nothing is placed because the cluster was recovered: earlier tasks may still be running";
            reasons.push(wait.reason(ReasonCode::Recovering, what));
        } else if self.view.state.is_recovering() {
            reasons.push(Reason::new(
                ReasonCode::Recovering,
                "nothing is placed because the cluster was recovered: earlier tasks may still be running until the leases of their nodes expire",
                "none needed: it continues within a minute, or when the longest lease has expired",
            ));
        }

        if self.conditions.closing {
            reasons.push(Reason::new(
                ReasonCode::GoingDown,
                "nothing is placed because the node is shutting down",
                "start it again with `windlass up`",
            ));
        }
        reasons
    }

    /// What the planner would place now.
    fn plan(&self) -> Plan {
        let recovering = self.view.state.is_recovering();
        if self.conditions.full_disk.is_some() || self.conditions.closing || recovering {
            return Plan::default();
        }
        let planned = crate::sharing::plan(self.view, self.conditions.now_ms);
        let mut plan = Plan::default();
        for pick in planned.places.iter().flat_map(|place| &place.picks) {
            let ordinals = plan.chosen.entry((RunId(pick.run), pick.task)).or_default();
            proto::element_ranges(&pick.ordinals).for_each(|range| ordinals.insert_range(range));
        }
        let all = || RangeSet::from_iter([0..=u32::MAX - 1]);
        plan.chosen.extend(planned.gangs.iter().map(|gang| ((RunId(gang.run), gang.task), all())));
        Plan { whole: planned, ..plan }
    }
}

/// Since when they are queued. This is only known for elements without attempts.
fn since(run: &Run, of: &TaskRun, ordinals: &RangeSet) -> u64 {
    let is_fresh = |range: std::ops::RangeInclusive<u32>| {
        of.retry_state.range(range.clone()).take(SCANNED_MAX).count() as u64
            <= u64::from(*range.end() - *range.start())
    };
    let awaits_image = ordinals.first().is_some_and(|first| of.awaiting_image.contains(first));
    if awaits_image || ordinals.ranges().next().is_some_and(is_fresh) {
        let mut later = of.queued_later.iter().take(SCANNED_MAX);
        let first = ordinals.first().unwrap_or_default();
        let own_ms = later.find(|later| later.ordinals().contains(&first)).map(|later| later.at_ms);
        own_ms.or(of.ready_ms).unwrap_or(run.submitted_ms)
    } else {
        0
    }
}

fn overlap(set: &RangeSet, wanted: &RangeSet) -> RangeSet {
    let mut found = RangeSet::new();
    wanted.ranges().for_each(|range| found.extend_from(set, range));
    found
}
