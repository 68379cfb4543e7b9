//! `Cancel`: ends waiting elements at once and stops those that are placed.

use std::sync::Arc;

use model::{Cause, JobSpec, RunId, level};
use proto::record::Cancel;

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::end;
use crate::state::State;
use crate::termination;

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    cancel: &Cancel,
) -> Result<Answer, Refusal> {
    let run_id = RunId(cancel.run);
    let run = state.run_mut(run_id).ok_or(Refusal::UnknownRun { run: run_id })?;
    let because: Arc<Cause> = Arc::new(cancel.because.clone().map(Cause::from).unwrap_or_default());
    let spec = run.spec.clone();
    let (ended, stopping, already_ended) = match cancel.task {
        None if cancel.ordinals.is_empty() => {
            termination::cancel_run(state, context, run_id, &because, cancel.force)
        }
        None => cancel_tasks(state, context, cancel, 0..spec.tasks.len() as u32, &because),
        Some(task) if (task as usize) < spec.tasks.len() => {
            cancel_tasks(state, context, cancel, task..task + 1, &because)
        }
        Some(task) => return Err(Refusal::UnknownTask { run: run_id, task }),
    };
    end::remove_run_if_ended(state, context, run_id);
    let on = on(cancel, &spec);
    let because = cancel.because.clone().unwrap_or_default();
    context.record_change(Change::new(Action::Cancel, on, &because, cancel.from.as_ref()));
    Ok(Answer::Canceled { ended, stopping, already_ended })
}

/// Cancels the selected elements of some tasks. Returns how many have ended, how many are being stopped, and how
/// many had ended before.
fn cancel_tasks(
    state: &mut State,
    context: &mut Context,
    cancel: &Cancel,
    tasks: std::ops::Range<u32>,
    because: &Arc<Cause>,
) -> (u64, u64, u64) {
    let id = RunId(cancel.run);
    let Some(spec) = state.run(id).map(|run| run.spec.clone()) else { return (0, 0, 0) };

    let mut ended = 0;
    let mut stopping = 0;
    let mut already_ended = 0;
    for task in tasks {
        let count = spec.tasks[task as usize].indices().count();
        let wanted = if cancel.ordinals.is_empty() {
            spec.tasks[task as usize].ordinals(None)
        } else {
            proto::element_ranges(&cancel.ordinals)
                .map(|range| *range.start()..=(*range.end()).min(count - 1))
                .collect()
        };

        let (ended_now, stopping_now) =
            termination::cancel_elements(state, context, id, task, &wanted, because);
        ended += ended_now;
        stopping += stopping_now;
        // One member of a gang takes the others with it.
        already_ended += wanted.len().saturating_sub(ended_now + stopping_now);
    }

    if context.level >= level::JOB_HEALTH
        && ended + stopping > 0
        && state.is_by_stranger(&spec, because)
        && let Some(run) = state.run_mut(id)
    {
        run.part_canceled.get_or_insert_with(|| because.clone());
    }
    (ended, stopping, already_ended)
}

/// The cancelled object as users write it. Several ranges are only counted.
fn on(cancel: &Cancel, spec: &JobSpec) -> String {
    let Some(task) = cancel.task else { return cancel.run.to_string() };
    let array = spec.tasks[task as usize].indices();
    let name = &spec.tasks[task as usize].name;
    match &cancel.ordinals[..] {
        [one] if one.last < array.count() && one.first == one.last => {
            format!("{}/{name}[{}]", cancel.run, array.index(one.first))
        }
        [one] if one.last < array.count() && one.first < one.last => {
            let first = array.index(one.first);
            let last = array.index(one.last);
            format!("{}/{name}[{first}-{last}]", cancel.run)
        }
        [] => format!("{}/{name}", cancel.run),
        many => format!("{}/{name}, {} ranges", cancel.run, many.len()),
    }
}
