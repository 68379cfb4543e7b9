//! Replaces the runs that a run waits for.
//!
//! The run goes back to where a new one begins: all its elements are blocked, and its timeouts count from when
//! they are queued again. So it is a graph from then on, even if it no longer waits for anything.

use std::sync::Arc;

use model::{After, JobGraph, RunId, Topology};
use proto::record::NewAfter;

use crate::answer::Refusal;
use crate::context::Context;
use crate::graph::{admission, elements};
use crate::run::{GraphRun, Run};
use crate::state::State;
use crate::timers;

/// How many of the awaited runs the audit log names.
const NAMED_MAX: usize = 10;

/// A copy of a run that waits for other runs.
pub(super) fn waiting_for(
    state: &State,
    id: RunId,
    old: &Run,
    new: &NewAfter,
) -> Result<Run, Refusal> {
    let links = proto::job::JobGraph { after: new.runs.clone(), ..Default::default() };
    let after = JobGraph::try_from(links)?.after;
    check(state, id, old, &after)?;

    let mut run = blocked_again(old, after)?;
    admission::note_after(state, &mut run, &new.ended)?;
    elements::note_broken(state, &mut run, &new.broken)?;
    Ok(run)
}

fn check(state: &State, id: RunId, run: &Run, after: &[After]) -> Result<(), Refusal> {
    let refuse = |why: String| Err(Refusal::NotNow(why));
    let is_plain = matches!(&run.spec.tasks[..], [task] if task.each_node.is_none() && task.graph.approval.is_none());
    if !is_plain || run.spec.graph.in_order || !run.spec.graph.locks.is_empty() {
        return refuse(format!(
            "run {id} has several tasks, an approval or `each_node`, or takes turns with other runs"
        ));
    }

    let task = &run.tasks[0];
    if run.started_us > 0 || !task.live.is_empty() || !task.retry_state.is_empty() {
        return refuse(format!("run {id} has already been given to a node"));
    }

    if admission::depends_on(state, after, id) {
        return refuse(format!("circular dependency: run {id} would wait for itself"));
    }
    Ok(())
}

fn blocked_again(old: &Run, after: Vec<After>) -> Result<Run, Refusal> {
    let mut run = old.clone();
    Arc::make_mut(&mut run.spec).set_after(after);
    let topology = Topology::new(&run.spec).map_err(|_| proto::InvalidField("tasks"))?;
    let depth = old.graph.as_ref().map_or(0, |graph| graph.depth);
    run.graph = Some(Box::new(GraphRun { depth, ..GraphRun::new(topology) }));

    let task = &mut run.tasks[0];
    for range in std::mem::take(&mut task.queued).ranges() {
        task.blocked.insert_range(range);
    }
    task.ready_ms = None;
    task.queued_later.clear();
    run.recount();
    Ok(run)
}

/// Puts the new run in the place of the old one, in the state and in all that is derived from it.
pub(super) fn replace(state: &mut State, context: &mut Context, id: RunId, old: &Run, new: Run) {
    // Only a decoded run can leave the queue.
    state.run_mut(id);
    state.remove_from_queue(id);
    state.waiting -= old.tasks[0].waiting();

    for timer in timers::of_run(state.level, id, old) {
        state.timers.clear(&timer);
    }
    for timer in timers::of_run(state.level, id, &new) {
        if timer.at_ms() > context.now_ms {
            state.timers.set(timer);
        }
    }

    state.graphs.remove(id, old);
    state.graphs.insert(id, &new);
    state.runs.replace(id, new);
    state.runs.measure_again(id);
    context.unsettled.insert(id);
}

/// The runs that a run waits for, in words for the audit log.
pub(super) fn describe(run: &Run) -> String {
    let after = &run.spec.graph.after;
    let named = Vec::from_iter(after.iter().take(NAMED_MAX).map(After::describe)).join(", ");
    match after.len() {
        0 => "none".to_owned(),
        1..=NAMED_MAX => named,
        all => format!("{named} and {} more", all - NAMED_MAX),
    }
}
