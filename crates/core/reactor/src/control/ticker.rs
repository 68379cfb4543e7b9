//! Proposes the ticks of schedules when they are due.
//!
//! Ticks follow the wall clock, and not the cluster's time, which does not go back with a clock that
//! was corrected. Everything that matters is in the state: a new leader goes on from
//! there, and the state machine ignores ticks that it has seen before.

use model::JobId;
use proto::record::{self, RecordTicks, RewindSchedules, ScheduleTicks, command::Kind};
use state_machine::{Jobs, RegisteredJob, State};
use timetable::{Due, DueTick, Leadership, Progress, Timetable, Zones};

use super::batch::Batcher;
use crate::clocks::voters::SKEW_MS_MAX;
use crate::{Now, pipeline};

/// A command takes no further schedule once it has this many schedules and ticks together, or once
/// this many bytes of definitions were read for it. Other commands get their turn in between.
const ENTRIES_MAX: usize = 4_096;
const BYTES_MAX: usize = 4 << 20;
/// The wall clock is read again after this many milliseconds, in case it has been set.
const SLEEP_MS_MAX: u64 = 1_000;
/// Schedules are rewound if they are further ahead of the wall clock than this, in milliseconds. The
/// clocks of two leaders may differ by that much.
const REWIND_MS_MIN: u64 = 2 * SKEW_MS_MAX;
/// When a schedule is tried again whose zone this version does not know, in milliseconds.
const RETRY_MS: u64 = 60_000;

/// Computes the ticks that are due, for one leader.
#[derive(Debug, Default)]
pub struct Ticker {
    /// Since when this node leads, Unix milliseconds.
    leading_since_ms: u64,
    zones: Zones,
}

impl Ticker {
    /// Notes that this node leads from now on.
    pub fn begin(&mut self, now: Now) {
        self.leading_since_ms = now.unix_ms;
    }

    /// Adds the ticks that are due to the open batch, when that is about to be sealed.
    pub(super) fn propose(
        &mut self,
        state: &State,
        now: Now,
        is_sole_voter: bool,
        batcher: &mut Batcher,
    ) {
        let now_ms = now.unix_ms;
        if !batcher.takes_ticks() || state.is_rehearsal() {
            return;
        }
        if state.cluster_time().ticked_until_ms > now_ms.saturating_add(REWIND_MS_MIN) {
            return batcher.push_ticks(Kind::RewindSchedules(RewindSchedules { to_ms: now_ms }));
        }
        if let Some(ticks) = self.due(state, now_ms, is_sole_voter) {
            batcher.push_ticks(Kind::RecordTicks(ticks));
        }
    }

    /// The command for the schedules that are due, if there are any.
    pub fn due(&mut self, state: &State, now_ms: u64, is_sole_voter: bool) -> Option<RecordTicks> {
        if state.jobs().next_due_ms().is_none_or(|due_ms| due_ms > now_ms) {
            return None;
        }

        // The clock may have been set back since the election.
        self.leading_since_ms = self.leading_since_ms.min(now_ms);
        let leadership = Leadership { since_ms: self.leading_since_ms, is_sole_voter };

        let mut schedules = Vec::new();
        let mut entries = 0;
        let mut bytes = 0;
        for (id, job, position) in state.jobs().due(now_ms) {
            let ticks = self.ticks_of(state.jobs(), id, job, position, leadership, now_ms);
            let size = |tick: &record::DueTick| 1 + tick.deadlines.len() + tick.windows.len();
            entries += 1 + ticks.ticks.iter().map(size).sum::<usize>();
            entries += ticks.outdated.iter().map(|one| 1 + one.dependents.len()).sum::<usize>();
            bytes += job.current().bytes();
            schedules.push(ticks);
            if entries >= ENTRIES_MAX || bytes >= BYTES_MAX {
                break;
            }
        }

        Some(RecordTicks { now_ms, schedules })
    }

    fn ticks_of(
        &mut self,
        jobs: &Jobs,
        id: &JobId,
        job: &RegisteredJob,
        position: usize,
        leadership: Leadership,
        now_ms: u64,
    ) -> ScheduleTicks {
        let version = job.current();
        let schedule = &job.schedules[position];
        let state_machine::Schedule {
            until_ms, local_s, unknown_until_ms, first_applied_ms, ..
        } = **schedule;
        let progress =
            Progress { until_ms, local_s, unknown_until_ms, is_paused: schedule.paused.is_some() };

        let definition = version.definition();
        let spec = &definition.schedules[position];
        let timetable = Timetable::new(spec, id.name(), first_applied_ms, &mut self.zones);
        let timetable = timetable.map(|all| match schedule.omitted_ms() {
            Some(at_ms) => all.without_day_of(at_ms),
            None => all,
        });
        let due = match &timetable {
            Ok(timetable) => timetable.due(progress, leadership, now_ms),
            Err(_) => {
                Due { ticks: Vec::new(), until_ms, local_s, next_ms: Some(now_ms + RETRY_MS) }
            }
        };

        let mut ticks = Vec::new();
        if let Ok(timetable) = timetable {
            ticks.extend(due.ticks.iter().map(|due| message(&timetable, due, now_ms)));
            let states = schedule.tick_states();
            let is_marked_ahead = states.results.within(until_ms + 1..=u64::MAX).next().is_some();
            let needs_neighbors = !spec.wait_for.is_empty() || is_marked_ahead;
            add_calendar_facts(&mut ticks, &timetable.with_past(), needs_neighbors);
        }
        let to_run = Vec::from_iter(ticks.iter_mut().filter(|tick| tick.outcome.is_empty()));
        if !to_run.is_empty() {
            pipeline::add_periods(jobs, &definition, position, &mut self.zones, to_run);
        }
        ScheduleTicks {
            job: id.to_string(),
            schedule: schedule.name.to_string(),
            version: version.number,
            after_ms: until_ms,
            until_ms: due.until_ms,
            next_ms: due.next_ms,
            local_s: due.local_s,
            ticks,
            outdated: pipeline::outdated(jobs, &definition, position, &mut self.zones),
        }
    }
}

/// When to look for ticks next, on the monotonic clock.
pub(super) fn wake_ms(state: &State, now: Now) -> Option<u64> {
    if state.is_rehearsal() {
        return None;
    }
    let wait_ms = state.jobs().next_due_ms()?.saturating_sub(now.unix_ms);
    Some(now.steady_ms + wait_ms.min(SLEEP_MS_MAX))
}

/// The command with the time from which new schedules count, and up to which the old ones need their
/// ticks recorded. It has to be that of the leader, who computes the ticks.
///
/// A command that is proposed again keeps its time, or it might wait for ever for a busy schedule.
pub(super) fn stamped(mut command: Kind, now: Now) -> Kind {
    let earliest = |first_ms: Option<u64>| first_ms.unwrap_or(u64::MAX).min(now.unix_ms);
    match &mut command {
        Kind::ApplyJobs(apply) => {
            apply.now_ms = earliest(apply.ticks_until_ms);
            apply.ticks_until_ms = Some(apply.now_ms);
        }
        Kind::RemoveJob(remove) => remove.ticks_until_ms = Some(earliest(remove.ticks_until_ms)),
        _ => {}
    }
    command
}

fn message(timetable: &Timetable, due: &DueTick, now_ms: u64) -> record::DueTick {
    let deadline = |(deadline_ms, tick_ms)| record::TickDeadline { deadline_ms, tick_ms };
    record::DueTick {
        at_ms: due.tick.at_ms,
        offset_s: due.tick.offset_s,
        trigger: due.trigger.to_string(),
        outcome: due.outcome.map(|outcome| outcome.to_string()).unwrap_or_default(),
        more: due.count.saturating_sub(1),
        last_ms: if due.count > 1 { due.last_ms } else { 0 },
        deadline_ms: due.deadline_ms.unwrap_or(0),
        deadlines: timetable.missed_deadlines(due, now_ms).into_iter().map(deadline).collect(),
        ..record::DueTick::default()
    }
}

/// Adds what the state machine needs for the states of ticks, but cannot compute without a calendar.
fn add_calendar_facts(ticks: &mut [record::DueTick], timetable: &Timetable, needs_neighbors: bool) {
    for tick in ticks {
        if tick.more > 0 {
            tick.first_missed_ms = timetable.next_ms(tick.at_ms.saturating_sub(1)).unwrap_or(0);
            tick.last_missed_ms = timetable.previous_ms(tick.last_ms + 1).unwrap_or(0);
        } else if needs_neighbors {
            tick.previous_ms = timetable.previous_ms(tick.at_ms).unwrap_or(0);
            tick.next_ms = timetable.next_ms(tick.at_ms).unwrap_or(0);
        }
    }
}
