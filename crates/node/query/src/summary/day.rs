//! The last day: runs that have ended, ticks that did not run, and schedules that are late.

use std::collections::BTreeMap;

use history::{History, RunFilter};
use model::{Observer, ScheduleId, Sight, TaskState, TickOutcome, TickResult, Trigger};
use proto::api;
use state_machine::Schedule;
use timetable::Zones;

use super::attention::{Approval, FailingJob, approvals, failing_jobs};
use crate::Outline;
use crate::jobs::{FoundJob, expiring_token, sight_of_job, tick_status};
use crate::ledger::is_premature;
use crate::schedule_status::StatusCache;
use crate::view::View;

/// An hour in milliseconds.
pub const HOUR_MS: u64 = 3_600_000;
/// How long after its time a failed tick needs a person. Its schedule shows it for longer.
const FAILED_TICK_MS: u64 = 7 * 24 * HOUR_MS;
const HOURS: usize = 24;
/// The runs of a day that are counted.
const RUNS_MAX: usize = 500_000;
const TICK_PAGES_MAX: usize = 4;
const PAGE: usize = 20_000;
/// Ticks and schedules that are named.
const LISTED_MAX: usize = 100;

/// The current hour and the 23 before it.
#[derive(Clone, Debug, Default)]
pub struct Day {
    /// When the first hour begins, Unix milliseconds.
    pub since_ms: u64,
    /// For each hour, the number of runs that ended in it, by state.
    pub hours: Vec<BTreeMap<TaskState, u64>>,
    /// The number of ticks that did not run, apart from those of a pause that somebody asked for.
    pub ticks_missed: u64,
    /// The latest of their entries in the ledger.
    pub missed: Vec<api::TickStatus>,
    /// Schedules with a tick that has not ended by its deadline.
    pub late: Vec<api::ScheduleStatus>,
    /// Schedules that will pause soon, when the token of their job expires.
    pub expiring: Vec<api::ScheduleStatus>,
    /// Schedules with a tick whose backfill has failed, and that nothing has repaired.
    pub backfills: Vec<api::ScheduleStatus>,
    /// Schedules with a failed tick in the last week, or with a tick that waits for a repair.
    pub unfinished: Vec<api::ScheduleStatus>,
    /// Jobs whose latest runs have not succeeded.
    pub failing: Vec<FailingJob>,
    /// Tasks that wait for a person.
    pub approvals: Vec<Approval>,
    /// Whether the numbers count everything.
    pub is_complete: bool,
}

/// Sums up the day until `now_ms`.
pub fn day(view: &View, history: &History, now_ms: u64) -> Day {
    let since_ms = (now_ms / HOUR_MS).saturating_sub(HOURS as u64 - 1) * HOUR_MS;
    let hours = vec![BTreeMap::new(); HOURS];
    let cache = &mut StatusCache::default();
    let mut day = Day {
        since_ms,
        hours,
        late: late(view, history, cache),
        expiring: expiring(view, history, cache),
        backfills: failed_backfills(view, history, cache),
        unfinished: unfinished(view, history, now_ms, cache),
        approvals: approvals(view),
        ..Day::default()
    };
    day.count_paused_ticks(view, history);
    let runs = day.count_runs(view, history);
    let ticks = day.count_ticks(view, history, now_ms);
    Day { is_complete: runs && ticks && !history.is_copy_pending(), ..day }
}

impl Day {
    /// It as an observer sees it.
    pub fn seen_by(mut self, view: &View, observer: &Observer) -> Day {
        let sight = |job: &str| sight_of_job(view, observer, job);
        let schedule = |one: api::ScheduleStatus| (sight(&one.job), one);
        let seen = |(sight, one): (Sight, api::ScheduleStatus)| one.seen(sight);
        self.late = self.late.into_iter().map(schedule).map(seen).collect();
        self.backfills = self.backfills.into_iter().map(schedule).map(seen).collect();
        self.unfinished = self.unfinished.into_iter().map(schedule).map(seen).collect();
        self.expiring.retain(|one| sight(&one.job) == Sight::Details);
        for tick in &mut self.missed {
            *tick = tick.clone().seen(sight(tick.record.as_ref().map_or("", |record| &record.job)));
        }
        for FailingJob { latest, summary, .. } in &mut self.failing {
            *latest = latest.clone().seen(observer.of_run(
                &latest.owner,
                &latest.namespace,
                &latest.name,
            ));
            if latest.details_hidden {
                summary.clone_from(&latest.state);
            }
        }
        self
    }

    /// Returns whether it has seen all runs.
    fn count_runs(&mut self, view: &View, history: &History) -> bool {
        let filter = RunFilter { since_ms: Some(self.since_ms), ..RunFilter::default() };
        let mut runs = history.runs(&filter);
        let mut is_whole = true;
        let mut failed_or_rerun = Vec::new();
        for head in runs.by_ref().take(RUNS_MAX) {
            let Some(head) = head else {
                is_whole = false;
                continue;
            };
            let hour = ((head.ended_ms - self.since_ms) / HOUR_MS) as usize;
            *self.hours[hour.min(HOURS - 1)].entry(head.profile.state).or_default() += 1;
            if head.profile.state.is_unsuccessful() || head.profile.rerun_of > 0 {
                failed_or_rerun.push(head);
            }
        }

        let (failing, has_all_failures) =
            failing_jobs(view, history, self.since_ms, &failed_or_rerun);
        self.failing = failing;
        is_whole && has_all_failures && runs.next().is_none()
    }

    /// Counts the ranges of schedules that have paused themselves, which history does not have yet.
    fn count_paused_ticks(&mut self, view: &View, history: &History) {
        let mut zones = Zones::default();
        for (id, job) in view.state.jobs().iter() {
            for (position, schedule) in job.schedules.iter().enumerate() {
                let Some(range) = schedule.paused_ticks() else { continue };
                if range.last_ms < self.since_ms || !has_paused_itself(view, &range.schedule) {
                    continue;
                }
                let after_ms = range.tick.at_ms.max(self.since_ms).saturating_sub(1);
                let timetable = FoundJob::current(id, job).timetable(position, &mut zones);
                let of_day = timetable.map(|of| of.calendar().count(after_ms, range.last_ms));
                self.ticks_missed += of_day.unwrap_or(range.count).min(range.count);
                if self.missed.len() < LISTED_MAX {
                    self.missed.push(tick_status(view, history, range));
                }
            }
        }
    }

    /// Returns whether it has seen all ticks.
    fn count_ticks(&mut self, view: &View, history: &History, now_ms: u64) -> bool {
        let mut before = None;
        let mut damaged = 0;
        for _ in 0..TICK_PAGES_MAX {
            let page = history.missed_ticks(self.since_ms, before, PAGE);
            for (_, record) in &page.records {
                if is_premature(record, now_ms) {
                    continue;
                }
                if record.outcome == TickOutcome::Paused
                    && !has_paused_itself(view, &record.schedule)
                {
                    continue;
                }
                self.ticks_missed += record.count;
                if self.missed.len() < LISTED_MAX {
                    self.missed.push(tick_status(view, history, record));
                }
            }
            before = page.next;
            damaged += page.damaged;
            if before.is_none() {
                return damaged == 0;
            }
        }
        false
    }
}

fn has_paused_itself(view: &View, id: &ScheduleId) -> bool {
    let job = view.state.jobs().get(&id.job);
    let schedule = job.and_then(|job| job.schedules.iter().find(|one| one.name == id.name));
    schedule.and_then(|schedule| schedule.paused.as_ref()).is_some_and(|pause| pause.is_automatic())
}

fn expiring(view: &View, history: &History, cache: &mut StatusCache) -> Vec<api::ScheduleStatus> {
    let jobs = view.state.jobs().iter();
    let jobs =
        jobs.filter(|(_, job)| job.has_ticks_to_come() && expiring_token(view, job).is_some());
    let schedules =
        jobs.flat_map(|(id, job)| (0..job.schedules.len()).map(move |at| (id, job, at)));
    let schedules = schedules
        .map(|(id, job, at)| FoundJob::current(id, job).schedule_status(view, history, at, cache));
    schedules.filter(|status| status.token_expires_ms > 0).take(LISTED_MAX).collect()
}

fn failed_backfills(
    view: &View,
    history: &History,
    cache: &mut StatusCache,
) -> Vec<api::ScheduleStatus> {
    let all = view
        .state
        .jobs()
        .iter()
        .flat_map(|(id, job)| (0..job.schedules.len()).map(move |at| (id, job, at)));
    all.filter(|(_, job, at)| {
        job.schedules[*at].unrepaired().any(|one| one.of.trigger == Trigger::Backfill)
    })
    .map(|(id, job, at)| FoundJob::current(id, job).schedule_status(view, history, at, cache))
    .take(LISTED_MAX)
    .collect()
}

fn unfinished(
    view: &View,
    history: &History,
    now_ms: u64,
    cache: &mut StatusCache,
) -> Vec<api::ScheduleStatus> {
    let since_ms = now_ms.saturating_sub(FAILED_TICK_MS);
    let mut unfinished = Vec::new();
    for (id, job) in view.state.jobs().iter() {
        for (position, schedule) in job.schedules.iter().enumerate() {
            let has_failed = schedule.latest_failure_ms().is_some_and(|ms| ms >= since_ms);
            let has_gaps = !job.current().upstream.is_empty() && has_gaps(schedule, since_ms);
            let has_queue = !schedule.blocked.is_empty() || !schedule.backfill.is_empty();
            if !has_failed && !has_gaps && !has_queue {
                continue;
            }

            let status = FoundJob::current(id, job).schedule_status(view, history, position, cache);
            let is_blocked = status.waiting_ticks.iter().any(|tick| !tick.repairs.is_empty());
            if has_failed || is_blocked || (has_gaps && status.stale + status.missed > 0) {
                unfinished.push(status);
            }
            if unfinished.len() == LISTED_MAX {
                return unfinished;
            }
        }
    }
    unfinished
}

/// Whether it has stale ticks, or has missed one since an instant without being paused.
fn has_gaps(schedule: &Schedule, since_ms: u64) -> bool {
    schedule.tick_states().results.iter().any(|span| match span.result {
        TickResult::Stale => true,
        TickResult::Missed => span.last_ms >= since_ms && schedule.paused.is_none(),
        _ => false,
    })
}

fn late(view: &View, history: &History, cache: &mut StatusCache) -> Vec<api::ScheduleStatus> {
    let mut late = Vec::new();
    for (id, job) in view.state.jobs().after(None) {
        for (position, _) in job.schedules.iter().enumerate().filter(|(_, one)| is_overdue(one)) {
            let found = FoundJob::current(id, job);
            if late.len() < LISTED_MAX && found.definition.schedules[position].deadline.is_some() {
                late.push(found.schedule_status(view, history, position, cache));
            }
        }
    }
    late
}

/// A deadline is dropped when it has passed, with an alert, or when a run has succeeded, which ends all alerts.
fn is_overdue(schedule: &Schedule) -> bool {
    let queued = schedule.waiting.iter().chain(schedule.blocked.iter());
    let mut ticks = schedule.active.iter().map(|(_, tick)| tick).chain(queued);
    let is_watched = |at_ms| schedule.deadlines.iter().any(|(_, tick_ms)| *tick_ms == at_ms);
    schedule.is_alerting && ticks.any(|one| !is_watched(one.tick.at_ms))
}
