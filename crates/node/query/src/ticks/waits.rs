//! Explains what the queued ticks of a schedule wait for.

use std::collections::BTreeMap;

use model::{JobId, Moment, Period, RunId, ScheduleId, TickResult, TickState, Trigger};
use state_machine::jobs::{Gate, Lack, Obstacle, PendingTick, TickSpan, TickSpans};
use timetable::{Timetable, Zones};

use super::{Ticks, in_progress, moment, state_of, ticks_of};
use crate::jobs::FoundJob;
use crate::view::View;

/// The maximum number of awaited ticks that are named for a tick.
pub(crate) const AWAITED_MAX: usize = 10;
/// The oldest queued ticks of a schedule that are explained.
pub(crate) const WAITS_MAX: usize = 1_000;

#[cfg(test)]
thread_local! {
    /// The number of waits that this thread has worked out.
    pub(super) static EXPLAINED: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
}

/// A tick that has no run yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    /// Its time.
    pub tick: Moment,
    /// The time that it covers.
    pub period: Period,
    /// What made it due.
    pub trigger: Trigger,
    /// When its wait expires, Unix milliseconds.
    pub expires_ms: Option<u64>,
    /// The first ticks that it waits for; none if it waits only for its turn.
    pub awaited: Vec<Awaited>,
}

/// A tick that another one waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Awaited {
    /// Its job.
    pub job: JobId,
    /// Its schedule, as users write it.
    pub schedule: String,
    /// Its time; `None` if the schedule has been removed.
    pub tick: Option<Moment>,
    /// Its state.
    pub state: TickState,
    /// It is not due yet, which counts as `waiting`.
    pub is_future: bool,
    /// Its run, if that has not ended.
    pub run: Option<RunId>,
    /// The position of its schedule in the job.
    pub position: usize,
    /// Its schedule is paused, and `schedule resume` would end that.
    pub is_paused: bool,
}

impl Awaited {
    /// Whether it will not succeed unless somebody acts.
    pub(crate) fn needs_repair(&self) -> bool {
        matches!(self.state, TickState::Missing | TickState::Failed | TickState::Stale)
    }
}

/// What is needed to name the ticks of an awaited schedule.
struct AwaitedSchedule {
    job: JobId,
    label: String,
    position: usize,
    is_paused: bool,
    timetable: Timetable,
    results: TickSpans,
    in_progress: BTreeMap<u64, Option<RunId>>,
}

/// The first `limit` queued ticks of a schedule, oldest first.
pub fn waits(view: &View, found: &FoundJob, position: usize, limit: usize) -> Vec<Wait> {
    let mut queued = Vec::from_iter(found.job.schedules[position].queued().copied());
    queued.sort_by_key(|pending| pending.tick.at_ms);
    queued.truncate(limit);
    waits_of(view, found, position, &gate(view, found, position), queued)
}

impl Ticks<'_> {
    /// What a tick would wait for if a backfill queued it now.
    pub(crate) fn wait_if_queued(&self, tick: Moment) -> Option<Wait> {
        let neighbors = self.neighbors(tick.at_ms);
        let pending = PendingTick {
            tick,
            trigger: Trigger::Backfill,
            period: self.periods.of(tick.at_ms),
            neighbors,
            waits_since_ms: 0,
            param_count: 0,
            starts_jobs: false,
        };
        let windows = self.messages(&[tick]).pop()?.windows;
        let gate = gate(self.view, self.found, self.position).with_windows(tick.at_ms, windows);
        waits_of(self.view, self.found, self.position, &gate, vec![pending]).pop()
    }
}

fn gate(view: &View, found: &FoundJob, position: usize) -> Gate {
    let wait_for = &found.definition.schedules[position].wait_for;
    Gate::new(view.state.jobs(), &found.id, &found.job.schedules[position], wait_for)
}

fn waits_of(
    view: &View,
    found: &FoundJob,
    position: usize,
    gate: &Gate,
    ticks: Vec<PendingTick>,
) -> Vec<Wait> {
    #[cfg(test)]
    EXPLAINED.set(EXPLAINED.get() + ticks.len() as u64);

    let spec = &found.definition.schedules[position];
    let mut schedules = BTreeMap::new();
    let mut waits = Vec::new();
    for pending in ticks {
        let mut awaited = Vec::new();
        for Obstacle { upstream, position, lack } in gate.obstacles(pending).take(10 * AWAITED_MAX)
        {
            if lack == Lack::Removed {
                awaited.push(Awaited {
                    job: upstream.job.clone(),
                    schedule: upstream.to_string(),
                    tick: None,
                    state: TickState::Missing,
                    is_future: false,
                    run: None,
                    position,
                    is_paused: false,
                });
                continue;
            }
            let find = || AwaitedSchedule::find(view, &upstream.job, position);
            if let Some(schedule) = schedules.entry((&upstream.job, position)).or_insert_with(find)
            {
                let is_future = matches!(lack, Lack::Future(..));
                awaited.extend(
                    schedule.ticks(lack).into_iter().map(|ms| schedule.describe(ms, is_future)),
                );
            }
        }

        // Those that need a person come first.
        awaited.sort_by_key(|one| {
            let is_in_progress = matches!(one.state, TickState::Waiting | TickState::Running);
            (is_in_progress, one.schedule.clone(), one.tick.map(|tick| tick.at_ms))
        });
        awaited.dedup();
        awaited.truncate(AWAITED_MAX);
        let expires_ms = pending.expires_ms(spec).filter(|_| !awaited.is_empty());
        let PendingTick { tick, period, trigger, .. } = pending;
        waits.push(Wait { tick, period, trigger, expires_ms, awaited });
    }
    waits
}

impl AwaitedSchedule {
    fn find(view: &View, id: &JobId, position: usize) -> Option<AwaitedSchedule> {
        let found = FoundJob::find(view, id, None).ok()?;
        let schedule = found.job.schedules.get(position)?;
        let results = schedule.tick_states().results.clone();
        Some(AwaitedSchedule {
            job: id.clone(),
            label: found
                .job
                .schedule_label(&ScheduleId { job: id.clone(), name: schedule.name.clone() }),
            timetable: found.timetable(position, &mut Zones::default()).ok()?.with_past(),
            position,
            is_paused: schedule.paused.as_ref().is_some_and(|pause| !pause.is_for_token()),
            results,
            in_progress: in_progress(schedule),
        })
    }

    /// The first of the ticks that are lacking.
    fn ticks(&self, lack: Lack) -> Vec<u64> {
        match lack {
            Lack::Removed | Lack::Unrecorded | Lack::Renewed => Vec::new(),
            Lack::InProgress(at_ms) => vec![at_ms],
            Lack::Future(from_ms, to_ms) => {
                Vec::from_iter(self.timetable.next_ms(from_ms - 1).filter(|at_ms| *at_ms <= to_ms))
            }
            Lack::LatestBeforeJob(part) => {
                ticks_of(&self.timetable, self.span_of(part), 0..=part.last_ms).take(1).collect()
            }
            Lack::Unsuccessful(part) if part.is_exact() => part.ticks().take(AWAITED_MAX).collect(),
            Lack::Unsuccessful(part) => {
                let last_named =
                    self.timetable.ticks(part.first_ms.saturating_sub(1)).nth(AWAITED_MAX - 1);
                let until_ms = last_named.map_or(part.last_ms, |tick| tick.at_ms.min(part.last_ms));
                let mut ticks = ticks_of(&self.timetable, self.span_of(part), 0..=until_ms);
                let latest = ticks.next();
                let others = ticks.take_while(|at_ms| *at_ms >= part.first_ms);
                latest.into_iter().chain(others).collect()
            }
        }
    }

    /// The whole span of a part. Its latest tick is awaited even if that is before the part.
    fn span_of(&self, part: TickSpan) -> TickSpan {
        self.results.iter().copied().find(|span| span.last_ms >= part.last_ms).unwrap_or(part)
    }

    fn describe(&self, at_ms: u64, is_future: bool) -> Awaited {
        let result = self.results.result(at_ms).unwrap_or(TickResult::Missed);
        let (state, run) = state_of(&self.in_progress, at_ms, result);
        let tick = Some(moment(&self.timetable, at_ms));
        Awaited {
            job: self.job.clone(),
            schedule: self.label.clone(),
            tick,
            state: if is_future { TickState::Waiting } else { state },
            is_future,
            run,
            position: self.position,
            is_paused: self.is_paused,
        }
    }
}
