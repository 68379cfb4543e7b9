//! `Preempt`: stops attempts to make room for a task of a higher priority.
//!
//! The leader has chosen them. Priorities only ever fall along a chain of preemptions, so there is no
//! circle.

use std::sync::Arc;

use model::{Actor, Attempt, Cause, RangeSet, RunId, StopCause};
use proto::InvalidField;
use proto::record::Preempt;

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::state::State;
use crate::termination;

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    preempt: &Preempt,
) -> Result<Answer, Refusal> {
    let id = RunId(preempt.run);
    let task = preempt.task;
    let run = match state.run(id) {
        Some(run) if state.is_queued((id, task)) => run,
        _ => return Err(Refusal::UnknownTask { run: id, task }),
    };
    let priority = run.spec.tasks[task as usize].priority;
    if !state.sharing.may_preempt(&run.spec.owner) {
        return Err(InvalidField("run").into());
    }

    let check = |victim: &proto::job::Attempt| check(state, priority, Attempt::from(*victim));
    let victims: Option<Vec<_>> = preempt.victims.iter().map(check).collect();
    let victims = victims.ok_or(InvalidField("victims"))?;

    let reason = format!("it has the higher priority {priority}, and needs the room");
    let because = Arc::new(Cause::new(Actor::Run(id), reason));
    for (victim, ordinals, name) in victims {
        let element = victim.element;
        let stop = StopCause::Preemption;
        if termination::interrupt(
            state,
            context,
            element.run,
            element.task,
            &ordinals,
            stop,
            &because,
        ) {
            let because = Cause::clone(&because).into();
            context.record_change(Change::new(Action::Preempt, name, &because, None));
        }
    }
    Ok(Answer::Done)
}

/// The attempt with the elements that have to stop with it and their name, if it may be preempted.
fn check(state: &State, priority: u32, attempt: Attempt) -> Option<(Attempt, RangeSet, String)> {
    let element = attempt.element;
    let run = state.runs.get_if_decoded(element.run)?;
    let spec = run.spec.tasks.get(element.task as usize).filter(|spec| spec.priority < priority)?;
    let ordinal = spec.indices().ordinal(element.index)?;
    let live = run.tasks[element.task as usize].live.get(&ordinal)?;
    let is_due = state.preemptible_from_ms(spec, live)? <= state.time_ms;
    let name = format!("{}/{}", element.run, spec.name);
    (is_due && live.number == attempt.number).then(|| match (spec.gang, spec.array) {
        (None, Some(_)) => {
            (attempt, [ordinal].into_iter().collect(), format!("{name}[{}]", element.index))
        }
        _ => (attempt, spec.ordinals(None), name),
    })
}

impl State {
    /// From when on an attempt may be preempted, Unix milliseconds; `None` if its task does not allow
    /// that, if it has not started, or if it is being ended anyway.
    pub fn preemptible_from_ms(
        &self,
        spec: &model::TaskSpec,
        live: &crate::ActiveAttempt,
    ) -> Option<u64> {
        let started_ms = live.started_ms(self.time_ms)?;
        // With periodic checkpoints no attempt gets older than their interval.
        let every_ms = spec.checkpoint.as_ref().map(|own| own.every_ms).filter(|ms| *ms > 0);
        let least_ms = self.sharing.settings.min_run_time_ms.min(every_ms.unwrap_or(u64::MAX) / 2);
        (spec.preemptible && !live.is_being_ended()).then(|| started_ms.saturating_add(least_ms))
    }
}
