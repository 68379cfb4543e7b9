//! The looks of a watch. Each is a run without a name, whose output the leader reads; history then forgets it.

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
    match look.and_then(|look| job.start(state, context, look, "watch")) {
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
    // After a pause the next look finds the same keys.
    let watch = job.definition.watch.as_deref().filter(|_| triggers.paused.is_none());
    if let Some(watch) = watch {
        hashes(&look.forgotten).for_each(|key| _ = triggers.keys.remove(&key));
        let room = Watch::KEYS_MAX.saturating_sub(triggers.keys.len());
        triggers.keys.extend(hashes(&look.skipped).take(room));
        look.keys.iter().for_each(|key| start(state, context, (job, watch), key));
    }
    if look.is_last || watch.is_none() {
        let of = &mut state.triggers_mut(&job.id).watch;
        let labels = vec![Label { key: LOOK_LABEL.to_owned(), value: job.id.to_string() }];
        let ended_before_ms = context.now_ms.saturating_add(1);
        context.events.push(Event::Purge(Box::new(RunFilter {
            labels,
            since_ms: of.begun_ms,
            ended_before_ms,
            ..RunFilter::default()
        })));
        let refusal = Some(std::mem::take(&mut of.refusal)).filter(|own| !own.is_empty());
        let refusal = refusal.unwrap_or_else(|| look.refusal.clone());
        of.run = 0;
        if watch.is_some() {
            of.has_succeeded |= look.error.is_empty();
            if look.error.is_empty() && of.forget_from_ms <= of.begun_ms {
                of.forget_from_ms = 0;
            }
            end(state, context, job, if look.error.is_empty() { &refusal } else { &look.error });
        }
    }
    Answer::Done
}

pub(super) fn hashes(bytes: &[u8]) -> impl Iterator<Item = Hash> {
    bytes.as_chunks().0.iter().copied()
}

/// A key that gets no run stays new.
fn start(state: &mut State, context: &mut Context, (job, watch): (&Job, &Watch), key: &str) {
    let known = &state.triggers_mut(&job.id).keys;
    let hash = hash(key.as_bytes());
    let instance = match known.len() {
        _ if known.contains(&hash) => return,
        Watch::KEYS_MAX.. => Err(format!(
            "the watch knows 1,000,000 keys; `windlass trigger forget {}` drops those that are gone",
            job.id
        )),
        _ => job.instance(&[(watch.param.clone(), key.to_owned())]),
    };
    let started = instance.and_then(|instance| job.start(state, context, instance, "watch"));
    let triggers = state.triggers_mut(&job.id);
    let id = format!("{key:.300}");
    match started {
        Ok(run) => {
            triggers.keys.insert(hash);
            let sender = "watch".to_owned();
            let outcome = "ran".to_owned();
            triggers.note(TriggerEvent {
                at_ms: context.now_ms,
                sender,
                id,
                outcome,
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
    (of.ended_ms, of.error) = (context.now_ms, error.to_owned());
    let failures = of.failures;
    if job.definition.watch.as_ref().is_some_and(|watch| watch.alert_after_failures == failures) {
        let times =
            if failures == 1 { String::new() } else { format!(" {failures} times in a row") };
        let summary = format!("the watch has failed{times}: {error}");
        scheduling::job_failed(state, context, (&job.version, &job.definition), summary);
    }
}
