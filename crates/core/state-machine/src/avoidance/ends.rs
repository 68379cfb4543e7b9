//! Counts the end of an attempt for or against its node, and decides whether a failed start gets
//! another try.

use model::{Element, GpuSet, NodeId, OnLost, Outcome, StopCause, TaskSpec, TaskState, level};

use super::{directories, find_suspects, has_better_node, open_record};
use crate::context::Context;
use crate::fit::{Demand, NodeLimits, Room};
use crate::run::{ActiveAttempt, Run};
use crate::state::State;
use crate::track_records::{Failure, Subject};

/// The most attempts of an element that look for a node with its working directory.
const DIRECTORY_TRIES_MAX: u32 = 32;

/// What the end of an attempt says about its node.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Evidence {
    Works,
    Fails,
    FailsToStart,
}

/// Notes the end of an element's attempt, which is still placed. Returns true if it is a failed start
/// that should be tried on another node, without using a retry.
pub(crate) fn note_end(
    state: &mut State,
    context: &mut Context,
    element: Element,
    outcome: &Outcome,
) -> bool {
    if context.level < level::FAILING_NODES {
        return false;
    }
    if context.level >= level::SHARED_DIRECTORIES && outcome.started_us > 0 {
        directories::note_member_started(state, element);
    }
    let Some(run) = state.runs.get_if_decoded(element.run) else { return false };
    let spec = &run.spec.tasks[element.task as usize];
    let is_given_up = is_given_up(context, spec, outcome);
    let evidence = if is_given_up { Some(Evidence::FailsToStart) } else { evidence(spec, outcome) };
    let Some(evidence) = evidence else { return false };
    let Some(ordinal) = spec.indices().ordinal(element.index) else { return false };
    let Some(live) = run.tasks[element.task as usize].live.get(&ordinal).cloned() else {
        return false;
    };

    // The member of a gang that fails first need not be the one on the bad node.
    let has_choice = state.nodes.len() > 1 && spec.gang.is_none();
    let is_unwanted = spec.retries.not_on.includes(outcome);
    count_site(state, element, &live, evidence);
    if context.level >= level::FAILED_GPUS_LAST {
        note_gpu(state, &live, evidence);
    }
    let is_kept_away = context.level >= level::SHARED_DIRECTORIES
        && outcome.lacks_directory()
        && directories::note_lacking(state, element, live.node);
    if !has_choice {
        return false;
    }
    update_record(state, context, element, &live, evidence, outcome);
    // Such a start is tried again in any case.
    if is_given_up {
        return false;
    }

    let tries_elsewhere = evidence == Evidence::FailsToStart
        && !is_unwanted
        && ((is_kept_away && live.number < DIRECTORY_TRIES_MAX)
            || may_find_directory(state, context, element, &live, outcome)
            || deserves_another_start(state, context, element, ordinal, &live));
    if let Some(run) = state.runs.get_mut(element.run) {
        let failed_starts = &mut run.tasks[element.task as usize].failed_starts;
        if tries_elsewhere {
            failed_starts.insert(ordinal);
        } else {
            failed_starts.remove(ordinal);
        }
    }
    tries_elsewhere
}

/// Notes the end of a gang's member, which is still placed. Returns true if it is a failed start
/// after which the gang should be placed again, without using a retry. A gang gets this once.
pub(crate) fn grant_gang_another_start(
    state: &mut State,
    context: &Context,
    member: Element,
    outcome: &Outcome,
) -> bool {
    let Some(run) = state.runs.get_if_decoded(member.run) else { return false };
    let spec = &run.spec.tasks[member.task as usize];
    let task = &run.tasks[member.task as usize];
    let is_failed_start = evidence(spec, outcome) == Some(Evidence::FailsToStart);
    if context.level < level::FAILING_NODES || !is_failed_start {
        return false;
    }

    // The other members may have run already, so the job has to allow that they run again.
    let may_repeat = spec.retries.attempts > 0
        && !spec.retries.not_on.includes(outcome)
        && !spec.at_most_once
        && spec.on_lost != OnLost::Fail;
    let is_first_to_end = task.live.len() as u64 == spec.at_once();
    if !may_repeat || !is_first_to_end || !task.failed_starts.is_empty() {
        return false;
    }

    let nodes: Vec<NodeId> = task.live.values().map(|live| live.node).collect();
    if !has_room_elsewhere(state, run, member, &nodes) {
        return false;
    }
    let Some(run) = state.runs.get_mut(member.run) else { return false };
    run.tasks[member.task as usize].failed_starts.insert(member.index);
    true
}

/// Whether the node has given up the start of a task that could go to another.
fn is_given_up(context: &Context, spec: &TaskSpec, outcome: &Outcome) -> bool {
    context.level >= level::SHARED_DIRECTORIES
        && outcome.is_unreachable()
        && spec.each_node.is_none()
}

/// Returns `None` for an end that any node would have seen, or that the cluster has caused.
fn evidence(spec: &TaskSpec, outcome: &Outcome) -> Option<Evidence> {
    if spec.each_node.is_some() || outcome.is_transient() || outcome.exceeded_memory() {
        return None;
    }
    if outcome.is_checkpointed() {
        return Some(Evidence::Works);
    }
    match outcome.state(&spec.success_codes)? {
        TaskState::Succeeded => Some(Evidence::Works),
        TaskState::Dead => Some(Evidence::FailsToStart),
        // The failure of a polling task means "not yet".
        TaskState::Failed | TaskState::TimedOut if spec.poll_ms == 0 => {
            (outcome.stopped != Some(StopCause::Deadline)).then_some(Evidence::Fails)
        }
        _ => None,
    }
}

/// Adds the attempt to the counts of its run.
fn count_site(state: &mut State, element: Element, live: &ActiveAttempt, evidence: Evidence) {
    let Some(run) = state.runs.get_mut(element.run) else { return };
    let Some(node) = state.nodes.get(&live.node) else { return };
    let gpus = node.assigned.get(&live.seq).map_or(GpuSet::default(), |assigned| assigned.gpus);

    // Most runs are a single attempt that succeeds, and need no counts.
    let is_single = run.tasks.len() == 1 && run.spec.tasks[0].array.is_none();
    if evidence != Evidence::Works {
        run.sites.add_failure(live.node, gpus, &node.name);
    } else if !is_single || run.sites.has_failures() {
        run.sites.add_success(live.node, gpus);
    }
}

/// Lets the next attempts on a node prefer other GPUs to one on which an attempt has failed. Jobs that arrive one by
/// one would otherwise all get the same bad GPU, and nothing could show that it is the GPU.
fn note_gpu(state: &mut State, live: &ActiveAttempt, evidence: Evidence) {
    let Some(node) = state.node(live.node) else { return };
    let Some(used) = node.assigned.get(&live.seq).map(|assigned| assigned.gpus) else { return };
    let failed = match evidence {
        Evidence::Works => GpuSet(node.failed_gpus.0 & !used.0),
        Evidence::Fails => node.gpus().failed_after(used),
        Evidence::FailsToStart => return,
    };
    if failed != node.failed_gpus
        && let Some(node) = state.node_mut(live.node)
    {
        node.failed_gpus = failed;
    }
}

/// Adds the attempt to the track record of its task. Only a failure begins a record.
fn update_record(
    state: &mut State,
    context: &mut Context,
    element: Element,
    live: &ActiveAttempt,
    evidence: Evidence,
    outcome: &Outcome,
) {
    let Some(run) = state.runs.get_if_decoded(element.run) else { return };
    let subject = Subject::of(element.run, run, element.task);

    if evidence == Evidence::Works {
        let Some(record) = state.track_records.records.get_mut(&subject) else { return };
        record.nodes.entry(live.node).or_default().add_success();
        let lacking = record.nodes.iter().filter(|(_, on_node)| on_node.lacks_directory);
        for node in Vec::from_iter(lacking.map(|(id, _)| *id)) {
            directories::note_found_elsewhere(state, element, node);
        }
    } else {
        let failure = Failure {
            is_failed_start: evidence == Evidence::FailsToStart,
            lacks_directory: lacks_directory(context, outcome) || outcome.is_unreachable(),
            is_bad_command: matches!(outcome.exit_code(), 126 | 127),
            after_ms: context.now_ms.saturating_sub(live.placed_ms),
            has_worked_there: run.sites.has_success_on(live.node),
        };
        let record = open_record(state, &subject);
        record.nodes.entry(live.node).or_default().add_failure(failure, context.now_ms);
    }
    context.unreviewed.insert(subject);
}

fn lacks_directory(context: &Context, outcome: &Outcome) -> bool {
    context.level >= level::SAFE_DEFAULTS && outcome.lacks_directory()
}

/// Whether an element lacked its working directory, and a node on which its task has not failed to start has room.
fn may_find_directory(
    state: &State,
    context: &Context,
    element: Element,
    live: &ActiveAttempt,
    outcome: &Outcome,
) -> bool {
    if !lacks_directory(context, outcome) || live.number >= DIRECTORY_TRIES_MAX {
        return false;
    }
    let Some(run) = state.runs.get_if_decoded(element.run) else { return false };
    let subject = Subject::of(element.run, run, element.task);
    let Some(record) = state.track_records.records.get(&subject) else { return false };
    has_room_elsewhere(state, run, element, &record.failing_nodes())
}

/// Whether an element that could not be started should be queued again.
fn deserves_another_start(
    state: &State,
    context: &Context,
    element: Element,
    ordinal: u32,
    live: &ActiveAttempt,
) -> bool {
    let Some(run) = state.runs.get_if_decoded(element.run) else { return false };
    let subject = Subject::of(element.run, run, element.task);

    // An element waits for a busy node only if that is a better one. A mistyped command must not.
    if !run.tasks[element.task as usize].failed_starts.contains(ordinal) {
        return has_room_elsewhere(state, run, element, &[live.node])
            || has_better_node(state, &subject, &[live.node]);
    }

    // The second try does not count if it was on a node that is avoided from now on. Children and
    // retries with more memory may be placed even there, so they would come back forever.
    let may_return = run.spec.graph.parent.is_some() || live.raised_memory_bytes > 0;
    let suspects = find_suspects(state, &subject, context.now_ms);
    !may_return && suspects.is_some_and(|suspects| suspects.avoided.contains(&live.node))
}

fn has_room_elsewhere(state: &State, run: &Run, element: Element, tried: &[NodeId]) -> bool {
    let spec = &run.spec.tasks[element.task as usize];
    let requirements = spec.requirements();
    let demand = Demand::new(&run.spec, spec, requirements.as_deref());

    let others =
        state.nodes.values().filter(|node| !tried.contains(&node.id) && node.takes_work_like(spec));
    others
        .filter(|node| !state.runs_into_drain(node, (element.run, element.task), state.time_ms()))
        .filter(|node| !node.is_overflow() || node.is_asked_for(demand.requirements))
        .any(|node| Room::now(node, NodeLimits::default()).fit(&demand, 1).is_ok())
}
