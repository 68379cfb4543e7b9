//! A delivery to a webhook starts a run, unless it has had one in the last seven days.

use model::definition::{Alert, AlertTarget};
use model::{Actor, RunId, level};
use proto::record::Delivery;

use super::{Hash, Job, UNSIGNED};
use crate::answer::{Answer, Refusal};
use crate::context::Context;
use crate::scheduling;
use crate::state::State;

/// How long a delivery is known, in milliseconds, and how many are of one job.
const KNOWN_MS: u64 = 7 * 86_400_000;
const KNOWN_MAX: usize = 250_000;

pub(super) fn apply(
    state: &mut State,
    context: &mut Context,
    job: &Job,
    delivery: &Delivery,
) -> Result<Answer, Refusal> {
    let plain_key = Hash::try_from(&delivery.key[..]).map_err(|_| proto::InvalidField("key"))?;
    let key = match Hash::try_from(&delivery.key_with_body[..]) {
        Ok(with_body) if context.level >= level::DELIVERY_BODIES => with_body,
        _ => plain_key,
    };
    let mut event = proto::required(delivery.event.clone(), "event")?;
    if delivery.version != job.version.number {
        return Err(Refusal::OtherVersion {
            job: job.id.clone(),
            current: job.version.number,
            expected: delivery.version,
        });
    }

    let triggers = state.triggers_mut(&job.id);
    while let Some((at_ms, old)) = triggers.by_age.front()
        && at_ms.saturating_add(KNOWN_MS) < context.now_ms
    {
        triggers.deliveries.remove(old);
        triggers.by_age.pop_front();
    }

    let known = triggers.deliveries.get(&key).or_else(|| triggers.deliveries.get(&plain_key));
    let decided = match known {
        Some(run) => Some(("repeated", Ok(*run))),
        None if !event.outcome.is_empty() => None,
        None => Some(start(state, context, job, key, delivery)),
    };
    if let Some((outcome, run)) = decided {
        event.outcome = outcome.to_owned();
        event.run = run.as_ref().ok().map(|run| run.0);
        event.detail = run.err().unwrap_or_default();
    }

    event.at_ms = context.now_ms;
    state.triggers_mut(&job.id).note(event.clone());

    // Whoever has paused the webhook knows that deliveries are lost.
    let is_lost = matches!(event.outcome.as_str(), "refused" | "unavailable" | UNSIGNED);
    if is_lost && state.triggers_mut(&job.id).paused.is_none() && context.level >= level::JOB_HEALTH
    {
        let outline = "a delivery to the webhook has started no run".to_owned();
        let summary = format!("{outline}: {}", event.detail);
        let mut definition = job.definition.clone();
        if event.outcome == UNSIGNED {
            // A stranger must not be able to start a job.
            let is_message = |alert: &Alert| !matches!(alert.target, AlertTarget::Job(_));
            definition.job.alerts.retain(is_message);
            for schedule in &mut definition.schedules {
                schedule.alerts.retain(is_message);
            }
        }
        scheduling::job_failed(state, context, &job.version, &definition, summary);
        scheduling::default_receivers::job_failed(state, context, &job.definition, outline);
    }
    Ok(Answer::Delivered(Box::new(event)))
}

/// Starts the run for a delivery. Returns the name of the outcome, and the run or the reason why there is none.
fn start(
    state: &mut State,
    context: &mut Context,
    job: &Job,
    key: Hash,
    delivery: &Delivery,
) -> (&'static str, Result<RunId, String>) {
    let triggers = state.triggers_mut(&job.id);
    if triggers.paused.is_some() {
        return ("unavailable", Err("the webhook is paused".to_owned()));
    }
    if triggers.deliveries.len() >= KNOWN_MAX {
        let why = "the webhook has started 250,000 runs in seven days";
        return ("unavailable", Err(why.to_owned()));
    }

    let params = Vec::from_iter(
        delivery.params.iter().map(|param| (param.name.clone(), param.value.clone())),
    );
    let in_order = job.definition.webhook.as_ref().is_some_and(|webhook| webhook.in_order);
    let run = match job.instance(&params, in_order) {
        Ok(instance) => job.start(state, context, instance, &Actor::Webhook),
        Err(why) => return ("refused", Err(why)),
    };
    let Ok(id) = run else { return ("unavailable", run) };

    let triggers = state.triggers_mut(&job.id);
    triggers.deliveries.insert(key, id);
    triggers.by_age.push_back((context.now_ms, key));
    ("ran", run)
}
