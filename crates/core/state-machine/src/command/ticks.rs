//! `MarkTicks` and `RecallTicks`: results of ticks that do not come from a run that ends now.

use std::collections::BTreeSet;

use model::{JobId, Trigger, instant};
use proto::record::{MarkTicks, RecallTicks};

use super::schedule::{find, pending};
use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::jobs::{TickSpan, TickSpans};
use crate::scheduling::Scheduler;
use crate::state::State;

/// Marks ticks as done, unless one of them has a live run, whose end would replace the mark.
pub(crate) fn mark(
    state: &mut State,
    context: &mut Context,
    mark: &MarkTicks,
) -> Result<Answer, Refusal> {
    let (id, position, on) = find(state, &mark.job, &mark.schedule, &mark.owner)?;
    let times = BTreeSet::from_iter(mark.ticks.iter().map(|tick| tick.at_ms));
    let (first_ms, last_ms) =
        times.first().zip(times.last()).ok_or(proto::InvalidField("ticks"))?;

    let states = state.jobs.get(&id).map(|job| job.schedules[position].tick_states());
    let runs = states.map(|states| states.runs.clone()).unwrap_or_default();
    if let Some(live) = runs.iter().find(|live| times.contains(&live.tick_ms)) {
        let tick = instant::rfc3339_seconds(live.tick_ms);
        let why = format!(
            "run {} of the tick of {tick} has not ended; wait for it, or cancel it",
            live.run
        );
        return Err(Refusal::NotNow(why));
    }

    let because = mark.because.clone().unwrap_or_default();
    let ticks = Vec::from_iter(
        mark.ticks.iter().map(|tick| pending(tick, Trigger::Backfill, context.level)),
    );
    let why = format!("{} marked it as done", because.actor);
    Scheduler::with(state, context, &id, position, |scheduler| scheduler.mark(&ticks, &why));

    let [from, to] = [*first_ms, *last_ms].map(instant::rfc3339_seconds);
    let on =
        if from == to { format!("{on} at {from}") } else { format!("{on} from {from} to {to}") };
    context.record_change(Change::new(Action::MarkTicks, on, &because, mark.from.as_ref()));
    Ok(Answer::Done)
}

/// Completes the results of a schedule with its past. A stale command is ignored, and the leader tries again.
pub(crate) fn recall(
    state: &mut State,
    context: &mut Context,
    recall: &RecallTicks,
) -> Result<Answer, Refusal> {
    let id: JobId = recall.job.parse().map_err(|_| proto::InvalidField("job"))?;
    let past = TickSpans::from_messages(&recall.spans).ok_or(proto::InvalidField("spans"))?;
    let job = state.jobs.get(&id).filter(|job| job.current().number == recall.version);
    let Some(position) = job.and_then(|job| job.position(&recall.schedule)) else {
        return Ok(Answer::Done);
    };

    Scheduler::with(state, context, &id, position, |scheduler| {
        if let Some(states) = &mut scheduler.schedule.states
            && states.known_after_ms == recall.until_ms
            && let Some(results) = merge(past, &states.results, recall.until_ms)
        {
            states.results = results;
            states.known_after_ms = 0;
        }
    });
    Ok(Answer::Done)
}

/// The past up to an instant, with the newer `own` results on top. `None` if a tick has run that the leader has
/// counted among a range of missing ones: only a calendar can split that range.
fn merge(mut past: TickSpans, own: &TickSpans, until_ms: u64) -> Option<TickSpans> {
    let is_missing_range = |span: TickSpan| !span.is_exact() && !span.result.is_summary();
    for span in own.within(0..=until_ms) {
        for at_ms in span.ticks() {
            if past.find(at_ms).is_some_and(is_missing_range) {
                return None;
            }
            past.set(at_ms, span.result);
        }
    }
    for span in own.within(until_ms.saturating_add(1)..=u64::MAX) {
        past.replace(span);
    }
    Some(past)
}
