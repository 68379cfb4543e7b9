//! The status of a schedule: its last and its next tick, and the ticks that wait or have failed.

use std::collections::BTreeMap;

use history::History;
use model::{ScheduleId, TickOutcome, TickRecord, TickResult, Trigger};
use proto::api;
use state_machine::FailedTick;
use timetable::{Timetable, Zones};

use crate::jobs::{FoundJob, expiring_token, tick_status};
use crate::tick_summary;
use crate::ticks::{Obstructions, Ticks, stale_origin};
use crate::view::View;

/// The maximum number of failed ticks, and of waiting ones, that are named.
const NAMES_MAX: usize = 10;

/// What the statuses of several schedules have in common. Use one for all that are read from the same view.
#[derive(Debug, Default)]
pub struct StatusCache {
    zones: Zones,
    obstructions: Obstructions,
}

impl FoundJob {
    /// The status of a schedule of the current version.
    pub fn schedule_status(
        &self,
        view: &View,
        history: &History,
        position: usize,
        cache: &mut StatusCache,
    ) -> api::ScheduleStatus {
        let mut spec = self.definition.schedules[position].clone();
        spec.hide_urls();
        let schedule = &self.job.schedules[position];
        let timetable = self.timetable(position, &mut cache.zones).ok();
        let has_next_tick = schedule.paused.is_none() && schedule.next_ms.is_some();
        let expiring = if has_next_tick { expiring_token(view, &self.job) } else { None };

        let mut last = schedule.last.as_ref().map(|last| tick_status(view, history, last));
        tick_summary::add_states(view, history, self, last.as_mut_slice());

        let id = self.label(position);
        let ticks = Ticks::new(view, history, self, position);
        let ticks = ticks.as_ref().ok();
        let (failed, latest) = ticks.map(|ticks| ticks.failed(NAMES_MAX)).unwrap_or_default();
        let count = |result| ticks.map_or(0, |ticks| ticks.count(result));
        let (backfill_failed, backfill_failures) = self.failed_backfills(view, history, position);

        let stale = count(TickResult::Stale);

        api::ScheduleStatus {
            period: ticks.map(|ticks| ticks.periods().kind().to_string()).unwrap_or_default(),
            stale,
            stale_origin: if stale > 0 {
                stale_origin(view, self, position)
            } else {
                String::new()
            },
            missed: if spec.wait_for.is_empty() { 0 } else { count(TickResult::Missed) },
            failed,
            failed_ticks: latest.iter().map(|tick| tick_summary::summary(&id, tick)).collect(),
            waiting_ticks: tick_summary::waiting_with(
                view,
                self,
                [position],
                NAMES_MAX,
                &mut cache.obstructions,
            ),
            backfill_failed,
            backfill_failures,
            expiring_token: expiring.map(|token| token.name.clone()).unwrap_or_default(),
            token_expires_ms: expiring.map_or(0, |token| token.expires_ms),
            id,
            job: self.id.to_string(),
            schedule: Some((&spec).into()),
            description: timetable.as_ref().map(Timetable::describe).unwrap_or_default(),
            first_applied_ms: schedule.first_applied_ms,
            next_ms: timetable
                .and_then(|timetable| self.next_ms(position, &timetable))
                .unwrap_or(0),
            last,
            paused: schedule.paused.as_ref().map(|pause| pause.because.clone().into()),
            paused_ms: schedule.paused.as_ref().map_or(0, |pause| pause.since_ms),
            running: schedule.active.iter().map(|(run, _)| run.0).collect(),
            waiting: (schedule.waiting.len() + schedule.blocked.len()) as u64,
            backfill: schedule.backfill.len() as u64,
            failures: schedule.failures,
            undelivered: self.undelivered(position).collect(),
        }
    }

    /// The number of ticks whose backfill has failed and is not repaired, and the earliest of them.
    fn failed_backfills(
        &self,
        view: &View,
        history: &History,
        position: usize,
    ) -> (u32, Vec<api::TickStatus>) {
        let schedule = &self.job.schedules[position];
        let failed = schedule.unrepaired().filter(|one| one.of.trigger == Trigger::Backfill);
        let failed: BTreeMap<_, _> = failed.map(|one| (one.of.tick.at_ms, one)).collect();
        let status = |one: &&FailedTick| {
            let record = TickRecord {
                schedule: ScheduleId { job: self.id.clone(), name: schedule.name.clone() },
                tick: one.of.tick,
                last_ms: one.of.tick.at_ms,
                count: 1,
                trigger: one.of.trigger,
                outcome: if one.run.is_some() { TickOutcome::Ran } else { TickOutcome::Refused },
                run: one.run,
                detail: String::new(),
                decided_ms: 0,
            };
            tick_status(view, history, &record)
        };
        (failed.len() as u32, failed.values().take(NAMES_MAX).map(status).collect())
    }
}
