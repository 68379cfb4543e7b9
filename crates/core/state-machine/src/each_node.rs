//! Tasks that run on each node: which nodes those are, and what becomes of elements whose node is absent.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::job::Sweep;
use model::{
    Actor, Cause, EachNode, JobSpec, NodeId, RangeSet, RunId, TaskPosition, TaskSpec, TaskState,
    level,
};

use crate::context::Context;
use crate::fit::{Demand, Misfit, Room};
use crate::node::Node;
use crate::run::{RetryState, Run};
use crate::state::State;
use crate::termination::{self, Termination};
use crate::{end, timers};

impl State {
    /// The unique names of the nodes that a task would get now.
    pub fn nodes_for_each(&self, task: &TaskSpec) -> BTreeSet<String> {
        let mut nodes = self.selected_nodes(task);
        if self.level < level::BOUND_ELEMENTS {
            return nodes.iter().map(|node| node.name.clone()).collect();
        }

        let replaced = self.replaced_among(&nodes);
        nodes.retain(|node| !replaced.contains(&node.id));

        let mut unique_names = self.unique_names();
        let mut names =
            BTreeSet::from_iter(nodes.iter().filter_map(|node| unique_names.remove(&node.id)));
        if !names.is_empty() {
            names.extend(self.unknown_node_names(task).into_iter().map(str::to_owned));
        }
        names
    }

    /// The lost nodes that a task selects but leaves out, because a newer node has taken their name.
    pub fn replaced_nodes(&self, task: &TaskSpec) -> BTreeSet<NodeId> {
        self.replaced_among(&self.selected_nodes(task))
    }

    /// The nodes that meet a task's names and constraints. Processors and the machines of pools have to be named.
    fn selected_nodes(&self, task: &TaskSpec) -> Vec<&Node> {
        let has_names = !task.nodes.names.is_empty();
        let mut requirements = Arc::unwrap_or_clone(task.requirements().unwrap_or_default());
        if has_names && self.level >= level::BOUND_ELEMENTS {
            // A named node takes part even if it lacks what the task implies, such as a container engine.
            requirements.nodes.constraints.clone_from(&task.nodes.constraints);
        }

        let nodes = self.nodes.values().filter(|node| {
            node.accepts(&requirements).is_ok()
                && (has_names || !node.has_driver() && !self.is_pool_machine(node))
        });
        nodes.map(|node| &**node).collect()
    }

    pub(crate) fn is_pool_machine(&self, node: &Node) -> bool {
        node.labels.get(model::pool::LABEL).is_some_and(|pool| self.pools.get(pool).is_some())
    }

    /// The names and ids among the nodes of a task that no node has.
    pub fn unknown_node_names<'t>(&self, task: &'t TaskSpec) -> Vec<&'t str> {
        let by_name = self.nodes_by_name();
        let is_known = |name: &str| {
            by_name.contains_key(name) || name.parse().is_ok_and(|id| self.node(id).is_some())
        };
        task.nodes.names.iter().map(String::as_str).filter(|name| !is_known(name)).collect()
    }
}

impl RetryState {
    /// Whether an element of a task on each node still counts toward the parallel limit. It does after
    /// an attempt that went wrong, which may have left its server broken.
    pub fn keeps_slot(&self) -> bool {
        self.failures > 0 || self.losses > 0 || self.raised_memory_bytes > 0
    }
}

impl Run {
    /// Whether a waiting element of a task on each node has kept its slot for a retry.
    pub fn keeps_slot(&self, task: TaskPosition, ordinal: u32) -> bool {
        self.tasks[task as usize].retry_state.get(&ordinal).is_some_and(RetryState::keeps_slot)
    }

    /// How many elements of a task on each node may start, besides those that have kept their slots.
    pub fn free_slots(&self, task: TaskPosition) -> u64 {
        let task_run = &self.tasks[task as usize];
        let parallel_max = self.spec.tasks[task as usize].indices().parallel_max();
        let left = task_run.parallel_left(parallel_max);
        if left == u64::MAX {
            return left;
        }

        let kept = task_run.retry_state.values().filter(|retry| retry.keeps_slot()).count();
        left.saturating_sub(kept as u64)
    }

    /// Whether all elements of a task are skipped, except for `absent` ones that have not ended. To skip those too
    /// would make a success of work that no node has done.
    fn runs_nowhere_without(&self, task: TaskPosition, absent: u64) -> bool {
        let task_run = &self.tasks[task as usize];
        task_run.unfinished() == absent
            && task_run.ended.keys().all(|state| *state == TaskState::Skipped)
    }
}

/// Why an element cannot run on its node, however long it waits for room; it continues "node NAME".
pub fn absence(
    state: &State,
    job: &JobSpec,
    task: &TaskSpec,
    node: Option<&Node>,
) -> Option<&'static str> {
    let Some(node) = node else { return Some("is not a worker of the cluster") };
    let requirements = task.requirements();
    match Room::empty(node).fit(&Demand::new(job, task, requirements.as_deref()), 1) {
        // Ended elements keep this text, so replicas of older versions have to agree on it.
        _ if node.is_lost && state.level < level::BOUND_ELEMENTS => Some("is away"),
        _ if node.is_lost => Some("is lost"),
        _ if node.drain.is_some() && !node.drain_spares(task) => Some("is drained"),
        Ok(_) if task.reboots() && state.majority_needs(node.id) => {
            Some("must stay up while another control node is lost")
        }
        Ok(_) if node.is_degraded_for(task) && is_scheduled_graph(job) => Some("is degraded"),
        Ok(_) => None,
        Err(Misfit::Constraint(_)) => Some("no longer meets the constraints"),
        Err(Misfit::TooSmall | Misfit::TooSmallForHeadroom | Misfit::TooFew(_)) => {
            Some("is too small for it")
        }
        Err(_) => Some("cannot run such a task"),
    }
}

/// Whether a run belongs to a tick and has several tasks. Such a run must not wait for a degraded node
/// until the next tick: its later tasks would start only then, and make the schedule skip that tick.
fn is_scheduled_graph(job: &JobSpec) -> bool {
    job.tasks.len() > 1 && job.source.as_ref().is_some_and(|source| source.tick_ms > 0)
}

/// Gives the tasks of a new run their nodes.
pub fn fill(state: &State, job: &mut JobSpec) -> Result<(), String> {
    for task in job.tasks.iter_mut().filter(|task| task.lacks_nodes()) {
        let names = state.nodes_for_each(task);
        match names.len() {
            0 => return Err(no_node_matches(state, task)),
            1..=Sweep::VALUES_MAX => task.set_nodes(names.into_iter().collect()),
            _ => return Err(format!("`{}` would run on more than 10,000 nodes", task.name)),
        }
    }

    // Equal selections can still give different nodes, for example if only one task needs a container engine.
    if state.level >= level::BOUND_ELEMENTS
        && let Some((task, needed)) =
            job.paired_by_node().find(|(task, needed)| task.sweep.list != needed.sweep.list)
    {
        return Err(format!(
            "`{}` needs `{}` node by node, but some nodes can run only one of them; leave those out with a constraint",
            task.name, needed.name
        ));
    }
    Ok(())
}

fn no_node_matches(state: &State, task: &TaskSpec) -> String {
    let mut text = format!("`{}` runs on each node, and no node matches", task.name);
    // The words go into the ledger, so older journal entries keep theirs.
    if state.level >= level::BOUND_ELEMENTS && task.nodes.names.is_empty() {
        text.push_str("; processors and the machines of pools take part only if `--on` names them");
    }
    text
}

/// When an element's wait for its absent node expires, Unix milliseconds. The wait counts from when the
/// node became unavailable. If there is no such time, it counts from `ready_ms`, that of the task.
pub fn wait_ends_ms(each: &EachNode, ready_ms: u64, node: Option<&Node>) -> u64 {
    let since_ms = node.map(|node| node.unavailable_since_ms).filter(|since_ms| *since_ms > 0);
    since_ms.unwrap_or(ready_ms).saturating_add(each.wait_ms)
}

/// The value of `TaskRun::absence_ms` for a task that becomes ready now.
pub(crate) fn first_check_ms(state: &State, context: &Context, task: &TaskSpec) -> u64 {
    if task.each_node.is_none() || context.level < level::BOUND_ELEMENTS {
        return 0;
    }
    next_check_ms(state, context, task, 0).max(context.now_ms.saturating_add(1))
}

/// The first time after `after_ms` at which the wait for one of a task's nodes can expire.
///
/// A node that is still available has a whole wait ahead of it. So no timer needs to change when a
/// node goes away: the next check comes early enough to notice it.
fn next_check_ms(state: &State, context: &Context, task: &TaskSpec, after_ms: u64) -> u64 {
    let Some(each) = &task.each_node else { return 0 };
    let nodes = state.element_nodes();
    let ends =
        task.sweep.list.iter().map(|name| wait_ends_ms(each, context.now_ms, nodes.get(name)));
    ends.filter(|end_ms| *end_ms > after_ms)
        .fold(context.now_ms.saturating_add(each.wait_ms), u64::min)
}

/// Ends the elements whose wait has expired, and sets the timer for the next check.
pub(crate) fn check_waits(state: &mut State, context: &mut Context, id: RunId, task: TaskPosition) {
    let Some(run) = state.runs.get_if_decoded(id) else { return };
    let spec = &run.spec.tasks[task as usize];
    let Some(each) = spec.each_node.as_deref().copied() else { return };
    if run.tasks[task as usize].has_ended() {
        return;
    }

    let mut next_ms = next_check_ms(state, context, spec, context.now_ms);
    let mut expired = Vec::new();
    for element in absent(state, id, task, absence) {
        if element.wait_ends_ms <= context.now_ms {
            expired.push(element);
        } else {
            next_ms = next_ms.min(element.wait_ends_ms);
        }
    }

    let Some(run) = state.run_mut(id) else { return };
    run.tasks[task as usize].absence_ms = next_ms;
    if let Some(timer) = timers::absence(id, task, run) {
        state.timers.set(timer);
    }

    let when = format!("after a wait of {}", model::text::exact_duration_ms(each.wait_ms));
    end_absent(state, context, id, task, expired, &when);
    end::remove_run_if_ended(state, context, id);
}

/// Keeps a run from holding up the next tick of its schedule. Ends its elements for degraded nodes, and
/// those for nodes that are absent or being rebooted if the run waits for nothing else.
pub(crate) fn make_way(state: &mut State, context: &mut Context, id: RunId) {
    const WHEN: &str = "when the next tick comes";
    let has_nodes = |run: &Arc<Run>| run.spec.tasks.iter().any(|task| task.each_node.is_some());
    let Some(count) = state.run(id).filter(has_nodes).map(|run| run.tasks.len()) else { return };
    let tasks = 0..count as TaskPosition;

    for task in tasks.clone() {
        let degraded = absent(state, id, task, |_, _, spec, node| {
            node?.is_degraded_for(spec).then_some("is degraded")
        });
        end_absent(state, context, id, task, degraded, WHEN);
    }

    let Some(run) = state.run(id) else { return };
    let unavailable: AbsenceReason = |state, job, task, node| {
        absence(state, job, task, node).or_else(|| node?.reboot.map(|_| "is being rebooted"))
    };
    let only_waits = |task| {
        let of = &run.tasks[task as usize];
        of.live.is_empty() && of.waiting() == absent(state, id, task, unavailable).len() as u64
    };
    if tasks.clone().all(only_waits) {
        for task in tasks {
            let away = absent(state, id, task, unavailable);
            end_absent(state, context, id, task, away, WHEN);
        }
        end::remove_run_if_ended(state, context, id);
    }
}

/// A function like [`absence`].
type AbsenceReason = fn(&State, &JobSpec, &TaskSpec, Option<&Node>) -> Option<&'static str>;

/// A queued element that cannot run on its node.
struct Absent {
    ordinal: u32,
    why: String,
    wait_ends_ms: u64,
}

/// The queued elements for whose nodes `reason` returns one, or that would run into a planned drain.
fn absent(state: &State, id: RunId, task: TaskPosition, reason: AbsenceReason) -> Vec<Absent> {
    let Some(run) = state.run(id).filter(|run| run.held.is_none()) else { return Vec::new() };
    let spec = &run.spec.tasks[task as usize];
    let Some(each) = &spec.each_node else { return Vec::new() };
    let nodes = state.element_nodes();

    let element = |ordinal| {
        let name = spec.node_of(ordinal)?;
        let node = nodes.get(name);
        let is_too_long = |node| state.runs_into_drain(node, (id, task), state.time_ms());
        let mut why = match reason(state, &run.spec, spec, node) {
            Some(why) => why,
            None if node.is_some_and(is_too_long) => "is drained before it would end",
            None => return None,
        };
        if node.is_none() && state.level < level::BOUND_ELEMENTS {
            // The words are part of the state, so older journal entries keep theirs.
            why = "is no longer in the cluster";
        }
        let wait_ends_ms = wait_ends_ms(each, run.ready_ms(task).unwrap_or(0), node);
        Some(Absent { ordinal, why: format!("node {name} {why}"), wait_ends_ms })
    };
    run.tasks[task as usize].queued.iter().filter_map(element).collect()
}

fn end_absent(
    state: &mut State,
    context: &mut Context,
    id: RunId,
    task: TaskPosition,
    elements: Vec<Absent>,
    when: &str,
) {
    let runs_nowhere = context.level >= level::SAFE_DEFAULTS
        && state.run(id).is_some_and(|run| run.runs_nowhere_without(task, elements.len() as u64));

    for Absent { ordinal, why, .. } in elements {
        let Some(run) = state.run_mut(id) else { return };
        if !run.tasks[task as usize].queued.contains(ordinal) {
            // `max_failed` has ended it together with an earlier one.
            continue;
        }

        // If the element has gone wrong on its node, its command may be why the node is unreachable.
        let has_failed = context.level >= level::BOUND_ELEMENTS && run.keeps_slot(task, ordinal);
        let each = run.spec.tasks[task as usize].each_node.as_ref();
        let may_skip = !has_failed && each.is_some_and(|each| each.allow_absent);
        let is_allowed = may_skip && !runs_nowhere;
        run.tasks[task as usize].uncounted_failed += u64::from(!is_allowed && !has_failed);

        let end = if is_allowed { TaskState::Skipped } else { TaskState::Dead };
        let mut why = format!("{why} {when}");
        if may_skip && runs_nowhere {
            why.push_str(", and no other node is left to run the task");
        }
        let termination = Termination {
            run: id,
            task,
            wanted: &RangeSet::from_iter([ordinal]),
            state: end,
            stop: None,
            because: &Arc::new(Cause::new(Actor::Timeout, &why)),
            failure: (125, &format!("{end}: {why}")),
        };
        termination::terminate_elements(state, context, &termination);
        if has_failed {
            termination::if_too_many_failed(state, context, id, task);
        }
    }
}
