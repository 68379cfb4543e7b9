//! The looks of a watch. Each is a run without a name, whose output the leader reads; history then forgets it.

use model::Actor;
use model::definition::{LOOK_LABEL, Watch};
use proto::job::{Label, TriggerEvent};
use proto::record::{Look, RunFilter};

use super::{Hash, Job, first, hash};
use crate::answer::Answer;
use crate::context::Context;
use crate::event::Event;
use crate::scheduling;
use crate::state::State;

pub(super) fn start_look(state: &mut State, context: &mut Context, job: &Job) -> Answer {
    if state.triggers_mut(&job.id).next_look_ms().is_none_or(|due_ms| due_ms > context.now_ms) {
        return Answer::Done;
    }
    state.triggers_mut(&job.id).watch.begun_ms = context.now_ms;
    let max_time_ms = state.sharing.max_time_ms(&job.definition.job.owner);
    let look = job.definition.look(job.now, max_time_ms).map_err(first);
    match look.and_then(|look| job.start(state, context, look, &Actor::Watch)) {
        Ok(run) => state.triggers_mut(&job.id).watch.run = run.0,
        Err(why) => end(state, context, job, &format!("it cannot start: {why}")),
    }
    Answer::Done
}

pub(super) fn record(state: &mut State, context: &mut Context, job: &Job, look: &Look) -> Answer {
    let triggers = state.triggers_mut(&job.id);
    if look.run == 0 || triggers.watch.run != look.run {
        return Answer::Done;
    }

    // A paused watch ignores the keys, because the first look after the pause finds them again.
    let watch = if triggers.paused.is_none() { job.definition.watch.as_deref() } else { None };
    if let Some(watch) = watch {
        for key in hashes(&look.forgotten) {
            triggers.keys.remove(&key);
        }
        let room = Watch::KEYS_MAX.saturating_sub(triggers.keys.len());
        triggers.keys.extend(hashes(&look.skipped).take(room));
        for key in &look.keys {
            start(state, context, job, watch, key);
        }
        if !look.is_last {
            return Answer::Done;
        }
    }

    // The look is over, and its run is removed from history.
    let status = &mut state.triggers_mut(&job.id).watch;
    context.events.push(Event::Purge(Box::new(RunFilter {
        labels: vec![Label { key: LOOK_LABEL.to_owned(), value: job.id.to_string() }],
        since_ms: status.begun_ms,
        ended_before_ms: context.now_ms.saturating_add(1),
        ..RunFilter::default()
    })));
    let refusal = std::mem::take(&mut status.refusal);
    status.run = 0;
    if watch.is_none() {
        return Answer::Done;
    }

    if !look.error.is_empty() {
        end(state, context, job, &look.error);
        return Answer::Done;
    }

    status.has_succeeded = true;
    if status.forget_from_ms <= status.begun_ms {
        status.forget_from_ms = 0;
    }
    end(state, context, job, if refusal.is_empty() { &look.refusal } else { &refusal });
    Answer::Done
}

pub(super) fn hashes(bytes: &[u8]) -> impl Iterator<Item = Hash> {
    bytes.as_chunks().0.iter().copied()
}

/// Starts a run for a new key. If that fails, the key is not remembered, so the next look tries again.
fn start(state: &mut State, context: &mut Context, job: &Job, watch: &Watch, key: &str) {
    let known = &state.triggers_mut(&job.id).keys;
    let hash = hash(key.as_bytes());
    if known.contains(&hash) {
        return;
    }

    let instance = if known.len() >= Watch::KEYS_MAX {
        Err(format!(
            "the watch knows 1,000,000 keys; `windlass trigger forget {}` drops those that are gone",
            job.id
        ))
    } else {
        job.instance(&[(watch.param.clone(), key.to_owned())], watch.in_order)
    };
    let started = instance.and_then(|instance| job.start(state, context, instance, &Actor::Watch));

    let triggers = state.triggers_mut(&job.id);
    let id = format!("{key:.300}");
    match started {
        Ok(run) => {
            triggers.keys.insert(hash);
            triggers.note(TriggerEvent {
                at_ms: context.now_ms,
                sender: "watch".to_owned(),
                id,
                outcome: "ran".to_owned(),
                run: Some(run.0),
                detail: String::new(),
            });
        }
        Err(why) if triggers.watch.refusal.is_empty() => {
            triggers.watch.refusal = format!("the key `{id}` has no run yet: {why}")
        }
        Err(_) => {}
    }
}

/// Notes the end of a look, which has succeeded if there is no error.
fn end(state: &mut State, context: &mut Context, job: &Job, error: &str) {
    let of = &mut state.triggers_mut(&job.id).watch;
    of.failures = if error.is_empty() { 0 } else { of.failures.saturating_add(1) };
    of.ended_ms = context.now_ms;
    of.error = error.to_owned();
    let failures = of.failures;
    if job.definition.watch.as_ref().is_some_and(|watch| watch.alert_after_failures == failures) {
        let times =
            if failures == 1 { String::new() } else { format!(" {failures} times in a row") };
        let summary = format!("the watch has failed{times}: {error}");
        scheduling::job_failed(state, context, &job.version, &job.definition, summary);
        let outline = format!("the watch has failed{times}");
        scheduling::default_receivers::job_failed(state, context, &job.definition, outline);
    }
}
