//! `SetShares`, `SetQuota` and `Reserve`.

use std::sync::Arc;

use model::{Quota, RunId, level, text};
use proto::InvalidField;
use proto::record::{Reserve, SetQuota, SetShares};

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::sharing::{Reservation, Sharing};
use crate::state::State;

pub(crate) fn set_shares(
    state: &mut State,
    context: &mut Context,
    set: &SetShares,
) -> Result<Answer, Refusal> {
    let mut changed = state.sharing.clone();
    changed.set_shares(set);
    if changed.weights.len() > Sharing::OWNERS_MAX {
        return Err(Refusal::Full { what: "owners with a weight" });
    }
    state.sharing = changed;
    let settings = [
        set.fair_share.map(|is_on| format!("fair share {}", if is_on { "on" } else { "off" })),
        set.guesses.map(|is_on| format!("guesses {}", if is_on { "on" } else { "off" })),
        set.half_life_ms.map(|ms| format!("half-life {}", text::exact_duration_ms(ms))),
        set.min_run_time_ms.map(|ms| format!("minimum run time {}", text::exact_duration_ms(ms))),
    ];
    let weights = set.weights.iter().map(|(owner, weight)| format!("{owner} to {weight}"));
    let on: Vec<String> = settings.into_iter().flatten().chain(weights).collect();
    let on = text::abridged(&on.join(", "));
    let because = set.because.clone().unwrap_or_default();
    context.record_change(Change::new(Action::SetShare, on, &because, set.from.as_ref()));
    Ok(Answer::Done)
}

/// Attempts that are placed continue, even if they exceed the new quota.
pub(crate) fn set_quota(
    state: &mut State,
    context: &mut Context,
    set: &SetQuota,
) -> Result<Answer, Refusal> {
    let quotas = &mut state.sharing.quotas;
    let owner = set.owner.as_str();
    let given = Quota::from(set.quota.clone().unwrap_or_default());
    let quota = match quotas.get(owner) {
        Some(before) if !set.reset => given.or(before),
        _ => given,
    };
    if quota.counted.len() > Quota::COUNTED_MAX {
        return Err(Refusal::Full { what: "counted resources in this quota" });
    }

    let on = format!("{} to {quota}", if owner.is_empty() { "the default" } else { owner });
    if quota == Quota::default() {
        quotas.remove(owner);
    } else if quotas.len() < Sharing::OWNERS_MAX || quotas.contains_key(owner) {
        quotas.insert(owner.into(), Arc::new(quota));
    } else {
        return Err(Refusal::Full { what: "owners with a quota" });
    }

    let because = set.because.clone().unwrap_or_default();
    context.record_change(Change::new(Action::SetQuota, on, &because, set.from.as_ref()));
    Ok(Answer::Done)
}

pub(crate) fn reserve(
    state: &mut State,
    context: &Context,
    reserve: &Reserve,
) -> Result<Answer, Refusal> {
    let task = (RunId(reserve.run), reserve.task);
    if !state.is_queued(task) {
        return Err(Refusal::UnknownTask { run: task.0, task: task.1 });
    }
    let since_ms = state.sharing.reservation(task).map_or(context.now_ms, |before| before.since_ms);
    let reservation =
        Reservation::new(reserve, since_ms, context.now_ms).ok_or(InvalidField("node_ids"))?;

    // Older versions store only one reservation, and their journal entries must replay unchanged.
    if context.level < level::GUESSES {
        state.sharing.reservations = Arc::default();
    }
    state.sharing.reserve(reservation);
    Ok(Answer::Done)
}
