//! Takes attempts back from their nodes that have not started.
//!
//! Only the node knows whether an attempt has started in the meantime, so an attempt counts as
//! withdrawn only when the node reports it. Its element is then queued again, and no failure is
//! counted.

use std::collections::BTreeMap;

use model::{Attempt, NodeId, RunId, level};

use crate::context::Context;
use crate::event::Event;
use crate::run::ActiveAttempt;
use crate::state::State;

/// Whether an attempt is not known to have started, and nothing stops it.
pub(crate) fn may_withdraw(live: &ActiveAttempt) -> bool {
    live.started_us == 0 && live.stop.is_none()
}

/// Withdraws the attempts of a run, wherever they are placed.
pub(crate) fn of_run(state: &State, context: &mut Context, id: RunId) {
    let Some(run) = state.runs.get_if_decoded(id) else { return };
    let mut by_node: BTreeMap<NodeId, Vec<Attempt>> = BTreeMap::new();
    // A gang that has its room goes on, since some of its members may have started.
    let tasks = run.tasks.iter().zip(0..);
    for (task, position) in tasks.filter(|(_, at)| run.spec.tasks[*at as usize].gang.is_none()) {
        // Between two attempts with a checkpoint in between, an element counts as running.
        let has_begun = |ordinal, number: u32| {
            context.level >= level::IN_PLACE
                && number > 1
                && task.progress.get(ordinal).checkpoint.is_some()
        };
        for (ordinal, live) in task
            .live
            .iter()
            .filter(|(at, live)| may_withdraw(live) && !has_begun(**at, live.number))
        {
            let attempt = run.attempt(id, position, *ordinal, live.number);
            by_node.entry(live.node).or_default().push(attempt);
        }
    }
    let withdrawn = by_node.into_iter().map(|(node, attempts)| Event::Withdraw { node, attempts });
    context.events.extend(withdrawn);
}
