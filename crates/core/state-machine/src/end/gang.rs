//! Ends the members of a gang together, so that either all of them are retried or none is.
//!
//! A member that succeeds keeps its resources and waits for the others. The first member that does
//! not succeed decides whether the gang is retried, and the other members are stopped. That
//! decision is not stored separately. When another member ends, the decision is read from the first
//! member's retry or failure record.
//!
//! The gang is placed again only when all members are queued, which proves that none still runs.

use std::sync::Arc;

use model::{
    Actor, Attempt, Cause, Element, Ending, OnLost, Outcome, StopCause, TaskSpec, TaskState,
};

use super::attempt::{self, End};
use super::verdict::{EndedAttempt, Verdict};
use crate::avoidance;
use crate::context::Context;
use crate::run::{ActiveAttempt, Run, TaskRun};
use crate::state::State;
use crate::termination;

const SUCCEEDED: Verdict = Verdict::Final(TaskState::Succeeded);

/// Handles the end of one gang member. Members are numbered from 0, so a member's rank is both its
/// element's index and its position in the task.
pub(super) fn end_member(state: &mut State, context: &mut Context, member: Attempt, end: End) {
    let outcome = &end.outcome;
    let Element { run: id, task: position, index: rank } = member.element;
    let tries_another_node =
        avoidance::grant_gang_another_start(state, context, member.element, outcome);
    let Some(job) = state.run(id).map(|run| run.spec.clone()) else { return };
    let spec = &job.tasks[position as usize];
    let lacks_image = state.is_given_back_for_image(spec, outcome);
    let Some(run) = state.runs.get_mut(id) else { return };
    let task = &run.tasks[position as usize];
    let Some(live) = task.live.get(&rank) else { return };

    let ended = EndedAttempt {
        attempt: member,
        spec,
        task,
        live,
        outcome,
        is_run_canceled: run.canceled.is_some(),
        gets_more_memory: false,
        tries_another_node,
        is_node_at_fault: outcome.is_unreachable()
            && state.nodes.get(&live.node).is_some_and(|node| node.has_fault_for(spec)),
    };
    let member_verdict = ended.verdict(context.level);

    // A successful member waits for the others, unless its success completes the gang.
    let is_first = task.live.len() as u64 == spec.at_once();
    let others_succeeded =
        task.live.iter().all(|(other, live)| *other == rank || live.succeeded.is_some());
    let runs_the_only_command = rank == 0 && spec.gang.is_some_and(|gang| gang.first_only);
    if is_first && member_verdict == SUCCEEDED && !others_succeeded && !runs_the_only_command {
        wait_for_others(run, member, end.outcome);
        return;
    }

    // End this member, and the successful members that were waiting for it.
    let decided = if is_first {
        // No member starts before all have the image.
        let is_unstarted = |live: &ActiveAttempt| live.started_us == 0 && live.succeeded.is_none();
        let may_have_begun = !lacks_image || !task.live.values().all(is_unstarted);
        verdict_of_first(spec, live, member_verdict, may_have_begun)
    } else {
        verdict_of_later(spec, task, live, member_verdict, outcome)
    };
    let reason = match decided {
        SUCCEEDED => format!("member {rank} has succeeded"),
        _ => format!("member {rank} has ended: {}", outcome.describe()),
    };
    attempt::end(state, context, member, end, Some(decided));
    end_succeeded(state, context, member, decided);

    // Stop the members that are still running.
    let for_others = Arc::new(Cause::new(Actor::Gang, reason));
    let all = spec.ordinals(None);
    match decided {
        Verdict::Retry { .. } | SUCCEEDED if !is_first => {}
        Verdict::Retry { .. } | SUCCEEDED => {
            termination::interrupt(
                state,
                context,
                id,
                position,
                &all,
                StopCause::Gang,
                &for_others,
            );
        }
        Verdict::Final(_) => {
            _ = termination::cancel_elements(state, context, id, position, &all, &for_others)
        }
    }
    attempt::remove_run_if_ended(state, context, id);
}

fn wait_for_others(run: &mut Run, member: Attempt, outcome: Outcome) {
    attempt::record_start(run, outcome.started_us);
    let task = &mut run.tasks[member.element.task as usize];
    if let Some(live) = task.live.get_mut(&member.element.index) {
        live.succeeded = Some(Arc::new(outcome));
    }
}

/// Decides whether the whole gang is retried. `live` is the member that ends first. `alone` is the
/// decision that would apply to this member if it were not in a gang.
fn verdict_of_first(
    spec: &TaskSpec,
    live: &ActiveAttempt,
    alone: Verdict,
    may_have_begun: bool,
) -> Verdict {
    if !may_have_begun {
        return alone;
    }
    match alone {
        // End an `at_most_once` gang as lost instead of retrying it. Even if this member never
        // started, other members may have, and a retry would run them a second time.
        Verdict::Retry { failures, .. } if spec.at_most_once && failures == live.failures => {
            Verdict::Final(TaskState::Lost)
        }
        _ => alone,
    }
}

/// Decides whether a gang member that is not the first to end is retried. It follows the decision
/// for the first member, which is recorded in `task`. `alone` is the decision that would apply to
/// this member if it were not in a gang.
fn verdict_of_later(
    spec: &TaskSpec,
    task: &TaskRun,
    live: &ActiveAttempt,
    alone: Verdict,
    outcome: &Outcome,
) -> Verdict {
    if let Some((_, retry)) = task.retry_state.get_min() {
        let must_not_repeat = spec.at_most_once || spec.on_lost == OnLost::Fail;
        if outcome.ending == Ending::Gone && must_not_repeat {
            return Verdict::Final(TaskState::Lost);
        }
        // The gang was given back for its image, but the start of this member had not been reported yet.
        let has_started = !matches!(outcome.ending, Ending::NotStarted(_));
        if spec.at_most_once && has_started && retry.failures == live.failures {
            return Verdict::Final(TaskState::Lost);
        }
        return Verdict::Retry { failures: retry.failures, losses: retry.losses, delay_ms: 0 };
    }

    // No member has failed or is retried, so the gang has succeeded, and this member succeeds too.
    // This case arises with `first_only`: member 0 runs the command, and the others only hold
    // resources until they are stopped.
    if task.first_failure.is_none() {
        return SUCCEEDED;
    }

    match alone {
        Verdict::Final(_) => alone,
        Verdict::Retry { .. } => Verdict::Final(TaskState::Canceled),
    }
}

/// Ends the gang members that have succeeded and were waiting for the others. These members are
/// retried too if the gang is retried.
fn end_succeeded(state: &mut State, context: &mut Context, member: Attempt, decided: Verdict) {
    let Element { run: id, task, .. } = member.element;
    let Some(run) = state.runs.get_if_decoded(id) else { return };
    let succeeded = run.tasks[task as usize].live.iter().filter_map(|(rank, live)| {
        Some((run.attempt(id, task, *rank, live.number), live.succeeded.clone()?))
    });

    let verdict = match decided {
        Verdict::Retry { failures, losses, .. } => Verdict::Retry { failures, losses, delay_ms: 0 },
        Verdict::Final(_) => SUCCEEDED,
    };
    for (member, outcome) in succeeded.collect::<Vec<_>>() {
        let end = End { outcome: Outcome::clone(&outcome), list: None, because: None };
        attempt::end(state, context, member, end, Some(verdict));
    }
}
