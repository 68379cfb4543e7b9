//! Ends the members of a gang as one.
//!
//! The first member that does not succeed decides for all: they are retried with its counts, or end.
//! The others are stopped, and follow as they end. That needs no state of its own, since the first one
//! is then among the waiting or the ended elements. The gang is placed again only when all of its
//! members are queued, and so are known to be gone.

use std::sync::Arc;

use model::{
    Actor, Attempt, Cause, Element, Ending, OnLost, Outcome, StopCause, TaskSpec, TaskState,
};

use super::attempt::{self, End};
use super::verdict::{Verdict, verdict};
use crate::context::Context;
use crate::run::{ActiveAttempt, Run, TaskRun};
use crate::state::State;
use crate::termination;

const SUCCEEDED: Verdict = Verdict::Final(TaskState::Succeeded);

/// The index of a member is its ordinal.
pub(super) fn end_member(state: &mut State, context: &mut Context, member: Attempt, end: End) {
    let outcome = &end.outcome;
    let Element { run: id, task: position, index: rank } = member.element;
    let Some(run) = state.runs.get_mut(id) else { return };
    let job = run.spec.clone();
    let spec = &job.tasks[position as usize];
    let task = &run.tasks[position as usize];
    let Some(live) = task.live.get(&rank) else { return };
    let is_canceled = run.canceled.is_some() && !spec.graph.is_finally;
    let own = verdict(spec, task, live, is_canceled, member, outcome, (context.level, false));
    let is_first = task.live.len() as u64 == spec.at_once();
    let is_last = task.live.iter().all(|(other, live)| *other == rank || live.succeeded.is_some());
    let leads = rank == 0 && spec.gang.is_some_and(|gang| gang.first_only);
    if is_first && own == SUCCEEDED && !is_last && !leads {
        return wait_for_others(run, member, end.outcome);
    }
    let decided = if is_first { decide(spec, live, own) } else { follow(spec, task, own, outcome) };
    let what = match decided {
        SUCCEEDED => "has succeeded".to_owned(),
        _ => format!("has ended: {}", outcome.describe()),
    };
    let for_others = Arc::new(Cause::new(Actor::Gang, format!("member {rank} {what}")));
    attempt::end(state, context, member, end, Some(decided));
    end_succeeded(state, context, member, decided);
    let task = (id, position);
    let all = spec.ordinals(None);
    match decided {
        Verdict::Retry { .. } | SUCCEEDED if !is_first => {}
        Verdict::Retry { .. } | SUCCEEDED => {
            termination::interrupt(state, context, task, &all, (StopCause::Gang, &for_others));
        }
        Verdict::Final(_) => {
            _ = termination::cancel_elements(state, context, task, &all, &for_others)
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

/// The verdict of the first member that ends.
fn decide(spec: &TaskSpec, live: &ActiveAttempt, own: Verdict) -> Verdict {
    match own {
        // This member has not run, but the others may have.
        Verdict::Retry { failures, .. } if spec.at_most_once && failures == live.failures => {
            Verdict::Final(TaskState::Lost)
        }
        own => own,
    }
}

/// The verdict of a member that ends after the one that has decided.
fn follow(spec: &TaskSpec, task: &TaskRun, own: Verdict, outcome: &Outcome) -> Verdict {
    let may_be_lost = !spec.at_most_once && spec.on_lost != OnLost::Fail;
    match (task.retry_state.get_min(), own) {
        (Some(_), _) if outcome.ending == Ending::Gone && !may_be_lost => {
            Verdict::Final(TaskState::Lost)
        }
        (Some((_, first)), _) => {
            Verdict::Retry { failures: first.failures, losses: first.losses, delay_ms: 0 }
        }
        // The only member that runs the command has succeeded, and this one has held room for it.
        (None, _) if task.first_failure.is_none() => SUCCEEDED,
        (None, Verdict::Final(_)) => own,
        (None, Verdict::Retry { .. }) => Verdict::Final(TaskState::Canceled),
    }
}

/// Ends the members that have waited for the others.
fn end_succeeded(state: &mut State, context: &mut Context, member: Attempt, decided: Verdict) {
    let Element { run: id, task, .. } = member.element;
    let Some(run) = state.runs.touched(id) else { return };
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
