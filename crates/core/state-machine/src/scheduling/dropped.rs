//! Drops the ticks of backfills that wait for a tick of a canceled backfill.
//!
//! A dropped repeat keeps its earlier success, so its waiters would start, and look as if they had been repeated
//! with new data. This happens in the step that drops it: between two steps, it might have started.

use std::collections::BTreeMap;

use model::definition::AlertKind;
use model::{JobId, Moment, TickOutcome, TickResult, Trigger, instant, level};
use proto::peer::DroppedTicks;

use super::Scheduler;
use super::waits::{name_tick, wake_downstream};
use crate::context::{BackfillCancel, Context};
use crate::jobs::{Gate, Lack, Obstacle, PendingTick};
use crate::state::State;

/// Cancels the backfill of a schedule. Returns how many ticks it has lost, and what was dropped downstream.
pub(crate) fn cancel_backfill(
    state: &mut State,
    context: &mut Context,
    id: &JobId,
    position: usize,
    actor: &str,
) -> (u64, Vec<DroppedTicks>) {
    let count = Scheduler::with(state, context, id, position, |scheduler| {
        scheduler.context.backfill_cancel = Some(BackfillCancel {
            owner: scheduler.definition.job.owner.clone(),
            why_downstream: format!("{actor} canceled the backfill of `{}`", scheduler.label()),
            downstream: BTreeMap::new(),
        });
        for pending in Vec::from_iter(scheduler.schedule.backfill.iter().copied()) {
            scheduler.note_dropped(pending);
        }
        scheduler.drop_backfill(&format!("{actor} canceled its backfill"))
    });

    wake_downstream(state, context);
    let downstream = context.backfill_cancel.take().map(|cancel| cancel.downstream);
    (count, downstream.unwrap_or_default().into_values().collect())
}

impl Scheduler<'_> {
    /// Notes a queued tick that will not run.
    fn note_dropped(&mut self, pending: PendingTick) {
        if pending.trigger != Trigger::Backfill || self.is_manual(pending) {
            return;
        }
        let earlier = self.schedule.tick_states().results.result(pending.tick.at_ms);
        let releases_waiters = earlier.is_some_and(|result| !result.is_awaited());
        let of_job = self.context.dropped_ticks.entry(self.id.job.clone()).or_default();
        of_job.insert((self.position, pending.tick.at_ms), releases_waiters);
    }

    /// Drops the ticks of its backfill that have waited for dropped ones. Unless its owner has asked for that, it
    /// keeps those that go on waiting, and raises an alert for the others.
    pub(super) fn follow_dropped(&mut self) {
        if self.context.dropped_ticks.is_empty() || self.schedule.backfill.is_empty() {
            return;
        }

        let mut gate = self.gate();
        for (job, ticks) in &self.context.dropped_ticks {
            gate.assume_queued(job, &Vec::from_iter(ticks.keys().copied()));
        }
        let owner = &self.definition.job.owner;
        let cancel = self.context.backfill_cancel.as_ref().filter(|cancel| cancel.owner == *owner);
        let why_canceled = cancel.map(|cancel| cancel.why_downstream.clone());

        let mut expired = Vec::new();
        for pending in self.schedule.backfill.take() {
            match (self.awaited_dropped(&gate, pending, why_canceled.is_some()), &why_canceled) {
                (None, _) => self.schedule.backfill.push_back(pending),
                (Some(_), Some(why)) => self.cancel_tick(pending, why),
                (Some(awaited), None) => {
                    let why = format!("it has waited for {awaited}, whose repeat was dropped");
                    self.note_dropped(pending);
                    self.record_quietly(pending, TickOutcome::Window, &why);
                    expired.push((pending.tick, why));
                }
            }
        }
        self.alert_expired(&expired);
    }

    /// Names a dropped tick that this one waits for: any, or only one that would release it.
    fn awaited_dropped(&self, gate: &Gate, pending: PendingTick, any: bool) -> Option<String> {
        gate.obstacles(pending).find_map(|Obstacle { upstream, position, lack }| {
            let Lack::InProgress(at_ms) = lack else { return None };
            let releases =
                self.context.dropped_ticks.get(&upstream.job)?.get(&(position, at_ms))?;
            (any || *releases).then(|| name_tick(upstream, at_ms))
        })
    }

    fn cancel_tick(&mut self, pending: PendingTick, why: &str) {
        self.note_dropped(pending);
        self.record(pending, TickOutcome::Refused, None, why);

        let schedule = self.label();
        let Some(cancel) = &mut self.context.backfill_cancel else { return };
        let part = cancel.downstream.entry(self.id.clone()).or_default();
        part.schedule = schedule;
        part.ticks_ms.push(pending.tick.at_ms);
        part.offsets_s.push(pending.tick.offset_s);
    }

    /// Tells of the backfill that a restore is about to drop. Its repeats become stale, so that a repair finds them.
    pub(super) fn note_lost_backfill(&mut self) {
        if self.context.level < level::PERIODS {
            return;
        }
        let mut lost = Vec::from_iter(self.schedule.backfill.iter().copied());
        lost.sort_by_key(|pending| pending.tick.at_ms);
        for pending in &lost {
            let earlier = self.schedule.tick_states().results.result(pending.tick.at_ms);
            if matches!(earlier, Some(TickResult::Succeeded | TickResult::Settled))
                && !self.is_manual(*pending)
            {
                self.set_result(*pending, TickResult::Stale);
            }
        }
        if let Some((first, last)) = lost.first().zip(lost.last()) {
            let what = "a restore has dropped the rest of a backfill";
            self.ask_for_backfill(what, first.tick, last.tick.at_ms);
        }
    }

    /// Raises `missed` with the command that runs a range of ticks.
    pub(super) fn ask_for_backfill(&mut self, what: &str, first: Moment, last_ms: u64) {
        let [from, to] = [first.at_ms, last_ms].map(instant::rfc3339_seconds);
        let outline = format!(
            "{what}; `windlass schedule backfill {} --from {from} --to {to}` runs those ticks",
            self.label()
        );
        self.raise(AlertKind::Missed, first, None, outline.clone());
        self.tell_default_receivers(AlertKind::Missed, first, None, outline);
    }

    /// The schedule as users write it.
    pub(super) fn label(&self) -> String {
        let job = self.state.jobs.get(&self.id.job).expect("its schedule is being changed");
        job.schedule_label(&self.id)
    }
}
