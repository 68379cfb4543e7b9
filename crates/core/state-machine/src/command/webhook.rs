//! `FailWebhook` and `EndWebhook`: what has become of the leader's requests.

use model::{Actor, Cause, JobId, level};
use proto::record::{EndWebhook, FailWebhook, Undelivered, Webhook};

use crate::answer::Answer;
use crate::context::Context;
use crate::event::{Event, JobChange};
use crate::scheduling::{Scheduler, default_receivers};
use crate::state::State;

pub(crate) fn fail(state: &mut State, context: &mut Context, fail: &FailWebhook) -> Answer {
    if let Some(webhook) = state.webhooks.get(fail.id).cloned() {
        default_receivers::delivery_failed(state, context, &webhook, false);
    }
    state.webhooks.set_error(fail.id, &fail.error);
    if let Some(webhook) = state.webhooks.get(fail.id).cloned()
        && let Ok(job) = webhook.job.parse()
    {
        let why = format!("the webhook for `{}` is tried again: {}", webhook.kind, fail.error);
        context.events.push(Event::job(
            &job,
            JobChange::WebhookFailed,
            &Cause::new(Actor::Schedule, why),
        ));
        note_failure(
            state,
            context,
            &job,
            undelivered(&webhook, &fail.error, true),
            &webhook.schedule,
        );
    }
    Answer::Done
}

pub(crate) fn end(state: &mut State, context: &mut Context, end: &EndWebhook) -> Answer {
    let Some(webhook) = state.webhooks.remove(end.id) else { return Answer::Done };
    if context.level >= level::ALERTS {
        state.alerts.note_end(&webhook, &end.error, context.now_ms);
    }
    let Ok(job) = webhook.job.parse() else { return Answer::Done };
    if end.error.is_empty() {
        if !webhook.schedule.is_empty() {
            note_delivery(state, context, &job, &webhook.url);
        }
    } else {
        default_receivers::delivery_failed(state, context, &webhook, true);
        let why = format!("the webhook for `{}` was not delivered: {}", webhook.kind, end.error);
        context.events.push(Event::job(
            &job,
            JobChange::AlertUndelivered,
            &Cause::new(Actor::Schedule, why),
        ));
        note_failure(
            state,
            context,
            &job,
            undelivered(&webhook, &end.error, false),
            &webhook.schedule,
        );
    }
    Answer::Done
}

fn undelivered(webhook: &Webhook, error: &str, is_retried: bool) -> Undelivered {
    Undelivered {
        receiver: webhook.url.clone(),
        is_webhook: true,
        kind: webhook.kind.clone(),
        error: error.to_owned(),
        failed_ms: 0,
        is_retried,
    }
}

/// Records an undelivered alert in the schedule of this name, or in the schedule that its receiver has moved to.
fn note_failure(
    state: &mut State,
    context: &mut Context,
    id: &JobId,
    failure: Undelivered,
    schedule: &str,
) {
    if schedule.is_empty() {
        return;
    }
    let Some(job) = state.jobs.get(id) else { return };

    let definition = job.current().definition();
    let specs = &definition.schedules;
    let mut positions = job.position(schedule).into_iter().chain(0..specs.len());
    if let Some(position) =
        positions.find(|at| definition.has_receiver(&specs[*at], &failure.receiver))
    {
        Scheduler::with(state, context, id, position, |scheduler| {
            scheduler.note_undelivered(failure)
        });
    }
}

fn note_delivery(state: &mut State, context: &mut Context, id: &JobId, url: &str) {
    let Some(job) = state.jobs.get(id).cloned() else { return };
    for (position, schedule) in job.schedules.iter().enumerate() {
        if schedule.undelivered.iter().any(|failure| failure.receiver == url) {
            Scheduler::with(state, context, id, position, |of| of.note_delivered(url));
        }
    }
}
