//! Remembers the keys whose runs have failed: the success of another key repairs none of them.
//!
//! The key of a delivery is the parameters that the webhook has taken from it.

use std::sync::Arc;

use model::{Actor, JobId, RunId, TaskState};

use crate::jobs::triggers::hash;
use crate::run::Run;
use crate::state::State;

/// Notes the end of a job's run. Any success with the key in its parameters is a repair.
pub(super) fn run_ended(state: &mut State, id: &JobId, run: RunId, last: &Run) {
    let Some(triggers) = state.triggers.get(id) else { return };
    let end = last.verdict().state;
    let actor = Actor::parse(&last.spec.actor);
    let is_failure = end.is_failure()
        && last.canceled.is_none()
        && matches!(actor, Actor::Watch | Actor::Webhook);
    let may_repair = end == TaskState::Succeeded && !triggers.failed_keys.is_empty();
    if !is_failure && !may_repair {
        return;
    }

    let Some(job) = state.jobs.get(id) else { return };
    let definition = job.current().definition();
    let params = last.spec.params();
    let value = |wanted: &str| {
        let param = params.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted));
        param.map(|(_, value)| value.as_str())
    };
    let of_watch =
        definition.watch.and_then(|watch| value(&watch.param)).map(|key| hash(key.as_bytes()));
    let of_webhook = definition.webhook.map(|webhook| {
        let values = webhook.params.iter().map(|(name, _)| value(name).unwrap_or_default());
        hash(Vec::from_iter(values).join("\0").as_bytes())
    });
    let own = if actor == Actor::Watch { of_watch } else { of_webhook };
    let replaced = if is_failure { [own, None] } else { [of_watch, of_webhook] };

    let Some(triggers) = state.triggers.get_mut(id).map(Arc::make_mut) else { return };
    triggers.failed_keys.retain(|failed| replaced.iter().flatten().all(|key| failed.key != *key));
    if is_failure && let Some(key) = own {
        triggers.note_failed_key(key, run);
    }
}
