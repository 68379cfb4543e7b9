//! Brings a node up to date after its registration.

use std::collections::BTreeSet;

use model::{Attempt, Ending, Outcome, StopCause};
use proto::job::AttemptEnd;
use state_machine::{Node, State};

use super::messages::{Placed, assign, assignments, stop, timeout, withdraw};
use crate::control::effect::{Effect, SessionId};

/// Sends the assignments that the node has not seen, and the stops, withdrawals and timeouts that concern it.
/// Returns ends for attempts that it has seen but no longer holds.
pub(super) fn send(
    state: &State,
    id: SessionId,
    node: &Node,
    seen: u64,
    held: &BTreeSet<Attempt>,
    effects: &mut Vec<Effect>,
) -> Vec<AttemptEnd> {
    let mut lost = Vec::new();
    let mut unseen: Vec<Placed> = Vec::new();
    let mut stops = BTreeSet::new();
    let mut unstarted = Vec::new();
    let mut unknown = held.clone();

    for (&seq, at) in &node.assigned {
        let Some(run) = state.run(at.run) else { continue };
        let Some(live) = run.tasks[at.task as usize].live.get(&at.ordinal) else { continue };
        let attempt = run.attempt(at.run, at.task, at.ordinal, live.number);
        unknown.remove(&attempt);
        if live.succeeded.is_some() {
            continue;
        }

        let spec = &run.spec.tasks[at.task as usize];
        let returns_unstarted =
            (node.drain.is_some() && !node.drain_spares(spec)) || node.is_degraded_for(spec);
        match &live.stop {
            Some((cause, _)) => _ = stops.insert((*cause, attempt)),
            None if returns_unstarted && live.started_us == 0 => unstarted.push(attempt),
            None => {}
        }

        if seq <= seen.max(node.retained_seq_max) {
            if !held.contains(&attempt) {
                let outcome = Some(Outcome::from_ending(Ending::Gone).into());
                lost.push(AttemptEnd { attempt: Some(attempt.into()), outcome });
            } else if run.has_new_timeout {
                effects.push(timeout(state, id, &run, attempt));
            }
            continue;
        }

        // Consecutive assignments of the same task and fence are sent together.
        let element = (attempt.element.index, live.number);
        if let Some(last) = unseen.last_mut()
            && last.run == at.run
            && last.task == at.task
            && last.fence == live.fence
            && last.first_seq + last.elements.len() as u64 == seq
        {
            last.elements.to_mut().push(element);
        } else {
            unseen.push(Placed {
                node: node.id,
                first_seq: seq,
                run: at.run,
                task: at.task,
                fence: live.fence,
                elements: vec![element].into(),
            });
        }
    }

    let all = unseen.iter().flat_map(|placed| assignments(state, placed));
    assign(id, node.epoch, all.collect(), effects);
    if !unstarted.is_empty() {
        effects.push(withdraw(id, &unstarted));
    }

    // Attempts from before the node was removed may have been restarted elsewhere.
    stops.extend(unknown.into_iter().map(|attempt| (StopCause::Cancel, attempt)));
    let stops: Vec<(StopCause, Attempt)> = stops.into_iter().collect();
    for same in stops.chunk_by(|a, b| a.0 == b.0) {
        let attempts: Vec<Attempt> = same.iter().map(|(_, attempt)| *attempt).collect();
        effects.push(stop(id, &attempts, same[0].0));
    }
    lost
}
