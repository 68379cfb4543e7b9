//! `SubmitJob`: creates a run, exactly once per idempotency key.

use std::sync::Arc;

use model::{JobSpec, RunId, TaskState};
use proto::job::Because;
use proto::record::{Rerun, SubmitJob};

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::keys::{IdempotencyKeys, KeyAnswer, KeyHash, PayloadHash};
use crate::new_run;
use crate::run::{Failure, Run};
use crate::state::State;

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    submit: &SubmitJob,
) -> Result<Answer, Refusal> {
    let spec = Arc::new(proto::decode_job(&submit.job)?);
    if !spec.has_elements() {
        return Err(proto::InvalidField("tasks").into());
    }
    let now_ms = context.now_ms;
    state.keys.remove_expired(now_ms);
    let payload_hash = payload_hash(&submit.payload_hash);
    let key = (!submit.idempotency_key.is_empty())
        .then(|| KeyHash::of(&spec.owner, &submit.idempotency_key));
    if let Some(key) = key {
        if let Some(answer) = state.keys.get(key) {
            return if answer.payload_hash == payload_hash {
                Ok(Answer::Submitted { run: answer.run, already_existed: true })
            } else {
                Err(Refusal::KeyUsed { run: answer.run })
            };
        }
        if state.keys.len() >= IdempotencyKeys::MAX {
            return Err(Refusal::KeysFull);
        }
    }
    let run = match &submit.rerun {
        None => new_run::fresh(state, context, spec.clone(), &submit.job),
        Some(rerun) => new_run::touched(state, context, build_rerun(spec.clone(), rerun, now_ms)?),
    };
    if let Some(key) = key {
        state.keys.insert(key, KeyAnswer { payload_hash, run, at_ms: now_ms });
    }
    let (action, on) = match &submit.rerun {
        None => (Action::Submit, run.to_string()),
        Some(rerun) => (Action::Rerun, format!("{} as {run}", rerun.of)),
    };
    let because = Because { actor: spec.actor.clone(), reason: String::new() };
    context.record_change(Change::new(action, on, &because, submit.from.as_ref()));
    Ok(Answer::Submitted { run, already_existed: false })
}

/// Truncates a hash to its first half, or pads a shorter one with zeros.
fn payload_hash(hash: &[u8]) -> PayloadHash {
    let mut short = PayloadHash::default();
    short.iter_mut().zip(hash).for_each(|(to, from)| *to = *from);
    short
}

/// Builds a run that repeats part of an earlier run and carries over the results of the rest.
fn build_rerun(spec: Arc<JobSpec>, rerun: &Rerun, now_ms: u64) -> Result<Run, Refusal> {
    let invalid = || Refusal::Invalid(proto::InvalidField("rerun"));
    let mut run = Run::new(spec, now_ms);
    run.rerun_of = Some(RunId(rerun.of));
    if rerun.tasks.len() != run.tasks.len() {
        return Err(invalid());
    }
    for (task, from) in run.tasks.iter_mut().zip(&rerun.tasks) {
        let all = std::mem::take(&mut task.queued);
        for range in proto::element_ranges(&from.ordinals) {
            task.queued.extend_from(&all, range);
        }
        for count in &from.carried_over {
            let state: TaskState = count.state.parse().map_err(|()| invalid())?;
            task.add_ended(state, count.count);
        }
        task.carried_over_failed = task.failed_count();
        task.first_failure = from.failure.as_ref().map(|failure| Failure {
            ordinal: failure.ordinal,
            exit_code: failure.exit_code,
            summary: failure.summary.clone(),
        });
        if task.queued.len() + task.ended_count() != all.len() {
            return Err(invalid());
        }
    }
    if run.has_ended() { Err(invalid()) } else { Ok(run) }
}
