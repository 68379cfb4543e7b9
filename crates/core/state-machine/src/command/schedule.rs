//! The commands for schedules: the leader's `RecordTicks`, and those of users.

use model::{Cause, JobId, Moment, Period, ScheduleId, TickOutcome, Trigger, instant, level};
use proto::record::{
    BackfillSchedule, DueTick, PauseSchedule, RecordTicks, RunSchedule, ScheduleTicks,
};

use super::job::owned;
use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::each_node;
use crate::jobs::{Neighbors, PendingTick, Schedule, Sparse};
use crate::scheduling::{self, Scheduler};
use crate::state::State;

/// Records the ticks of each schedule that has got exactly as far as the leader assumed. So no tick
/// counts twice, however often it is proposed.
pub(crate) fn record(state: &mut State, context: &mut Context, record: &RecordTicks) -> Answer {
    let tracks_spent = context.level >= level::CLOCKS;
    scheduling::note_wall_clock(state, context, record.now_ms);
    // First, so that no tick starts on one that is stale.
    for due in record.schedules.iter().filter(|due| !due.outdated.is_empty()) {
        if let Some((id, position, _)) = current(state, due) {
            scheduling::outdate(state, context, &id, position, &due.outdated);
        }
    }
    for due in &record.schedules {
        let Some((id, position, ticks)) = current(state, due) else { continue };
        if ticks.iter().any(|(_, outcome, _)| outcome.is_none()) {
            make_way(state, context, &id, position);
        }
        Scheduler::with(state, context, &id, position, |scheduler| {
            record_ticks(scheduler, due, ticks, tracks_spent);
            scheduler.expire_waits(record.now_ms);
            scheduler.check_deadlines(record.now_ms);
            scheduler.check_backlog();
        });
    }
    Answer::Done
}

/// Records the ticks of one schedule. Those that were spent before the clock went back are left out.
fn record_ticks(
    scheduler: &mut Scheduler<'_>,
    due: &ScheduleTicks,
    ticks: Decoded<'_>,
    tracks_spent: bool,
) {
    let has_backlog = !scheduler.schedule.waiting.is_empty();
    let mut spent = scheduler.schedule.spent();
    let mut after_ms = due.after_ms;
    for (pending, outcome, sent) in ticks {
        let last_ms = sent.last_ms.max(sent.at_ms);
        let is_missed = outcome.map_or(scheduler.schedule.paused.is_some(), TickOutcome::is_missed);
        match outcome {
            Some(outcome) => scheduler.record_range(pending, sent, outcome),
            None if tracks_spent && spent.end_of(sent.at_ms).is_some() => {}
            None => {
                scheduler.note_windows(sent);
                scheduler.admit_due(pending, sent.deadline_ms, has_backlog);
            }
        }
        if !is_missed {
            spent.insert(after_ms.min(last_ms), last_ms);
        }
        after_ms = last_ms;
    }

    let schedule = &mut scheduler.schedule;
    schedule.next_ms = due.next_ms;
    schedule.local_s = due.local_s;
    if !tracks_spent {
        schedule.until_ms = due.until_ms;
    } else if let Some(end_ms) = due.next_ms.and_then(|next_ms| spent.end_of(next_ms)) {
        // The leader looks for the first tick after those that are spent.
        schedule.next_ms = Some(0);
        schedule.set_progress(end_ms, spent);
    } else {
        schedule.set_progress(due.until_ms, spent);
    }
}

/// A node that is absent does not hold up the next tick.
fn make_way(state: &mut State, context: &mut Context, id: &JobId, position: usize) {
    let Some(schedule) = state.jobs.get(id).map(|job| job.schedules[position].clone()) else {
        return;
    };
    if context.level >= level::EACH_NODE && schedule.paused.is_none() && !schedule.active.is_empty()
    {
        for (run, _) in schedule.running() {
            each_node::make_way(state, context, run);
        }
        scheduling::settle_all(state, context);
    }
}

type Decoded<'a> = Vec<(PendingTick, Option<TickOutcome>, &'a DueTick)>;

/// The schedule and its decoded ticks, unless they are stale or invalid.
fn current<'a>(state: &State, due: &'a ScheduleTicks) -> Option<(JobId, usize, Decoded<'a>)> {
    let id: JobId = due.job.parse().ok()?;
    let job = state.jobs.get(&id).filter(|job| job.current().number == due.version)?;
    let position = job.position(&due.schedule)?;
    if job.schedules[position].until_ms != due.after_ms || due.until_ms < due.after_ms {
        return None;
    }
    let decode = |tick: &'a DueTick| {
        let outcome = (!tick.outcome.is_empty()).then(|| tick.outcome.parse()).transpose().ok()?;
        let is_valid = tick.more < u64::MAX && outcome != Some(TickOutcome::Ran);
        is_valid.then_some((pending(tick, tick.trigger.parse().ok()?, state.level), outcome, tick))
    };
    Some((id, position, due.ticks.iter().map(decode).collect::<Option<_>>()?))
}

pub(super) fn pending(tick: &DueTick, trigger: Trigger, level: u32) -> PendingTick {
    let mut pending =
        PendingTick::new(Moment { at_ms: tick.at_ms, offset_s: tick.offset_s }, trigger);
    if level >= level::TICK_STATES {
        pending.neighbors = Neighbors { previous_ms: tick.previous_ms, next_ms: tick.next_ms };
    }
    if level >= level::PERIODS {
        pending.period = Period { start_ms: tick.period_start_ms, end_ms: tick.period_end_ms };
    }
    pending
}

pub(crate) fn pause(
    state: &mut State,
    context: &mut Context,
    pause: &PauseSchedule,
) -> Result<Answer, Refusal> {
    let (id, job) = owned(state, &pause.job, &pause.owner)?;
    let (positions, on) = match pause.schedule.as_str() {
        "" => (0..job.schedules.len(), id.to_string()),
        name => {
            let (_, position, on) = find(state, &pause.job, name, &pause.owner)?;
            (position..position + 1, on)
        }
    };
    if pause.resume && !state.is_authorized(job.current()) {
        return Err(Refusal::AuthorRevoked { job: id });
    }
    let because = pause.because.clone().unwrap_or_default();
    let cause = Cause::from(because.clone());
    for position in positions {
        Scheduler::with(state, context, &id, position, |scheduler| {
            if pause.resume { scheduler.resume(&cause) } else { scheduler.pause(cause.clone()) }
        });
    }
    let action = if pause.resume { Action::ResumeSchedule } else { Action::PauseSchedule };
    context.record_change(Change::new(action, on, &because, pause.from.as_ref()));
    Ok(Answer::Done)
}

pub(crate) fn run(
    state: &mut State,
    context: &mut Context,
    run: &RunSchedule,
) -> Result<Answer, Refusal> {
    let (id, position, on) = find(state, &run.job, &run.schedule, &run.owner)?;
    let tick = pending(proto::required(run.tick.as_ref(), "tick")?, Trigger::Manual, context.level);
    require_author(state, &id)?;
    let decided = Scheduler::with(state, context, &id, position, |scheduler| {
        if run.force { Some(scheduler.start(tick)) } else { scheduler.admit(tick) }
    });
    let because = run.because.clone().unwrap_or_default();
    context.record_change(Change::new(Action::RunSchedule, on, &because, run.from.as_ref()));
    Ok(decided.map_or(Answer::TickWaits, |record| Answer::TickDecided(Box::new(record))))
}

pub(crate) fn backfill(
    state: &mut State,
    context: &mut Context,
    backfill: &BackfillSchedule,
) -> Result<Answer, Refusal> {
    let (id, position, on) = find(state, &backfill.job, &backfill.schedule, &backfill.owner)?;
    let because = backfill.because.clone().unwrap_or_default();

    // A command without ticks cancels the backfill.
    let (Some(first), Some(last)) = (backfill.ticks.first(), backfill.ticks.last()) else {
        let (dropped, downstream) =
            scheduling::cancel_backfill(state, context, &id, position, &because.actor);
        let on = format!("{on}, canceled");
        context.record_change(Change::new(Action::Backfill, on, &because, backfill.from.as_ref()));
        return Ok(Answer::Backfilled { dropped, downstream });
    };

    require_author(state, &id)?;
    let waiting = state.jobs.get(&id).map_or(0, |job| job.schedules[position].backfill.len());
    if waiting + backfill.ticks.len() > Schedule::WAITING_MAX {
        return Err(Refusal::Full { what: "ticks of backfills for this schedule" });
    }
    let params: Sparse<_> =
        backfill.params.iter().map(|one| (one.name.clone(), one.value.clone())).collect();
    if waiting > 0
        && state.jobs.get(&id).is_some_and(|job| job.schedules[position].backfill_params != params)
    {
        return Err(Refusal::OtherBackfill { schedule: on });
    }

    let level = context.level;
    let param_count = if level >= level::TICK_STATES { params.len() as u32 } else { 0 };
    let starts_jobs = backfill.starts_jobs && level >= level::ALERTS_OF_DAYS;
    let queued =
        |tick| PendingTick { param_count, starts_jobs, ..pending(tick, Trigger::Backfill, level) };
    let ticks = backfill.ticks.iter().map(queued);
    let parallel = if context.level >= level::ALERTS { backfill.parallel } else { 0 };
    Scheduler::with(state, context, &id, position, |scheduler| {
        scheduler.schedule.backfill_parallel = parallel;
        scheduler.schedule.backfill_params = params;
        scheduler.schedule.backfill.extend(ticks);
        backfill.ticks.iter().for_each(|sent| scheduler.note_windows(sent));
    });

    let [from, to] = [first, last].map(|tick| instant::rfc3339_seconds(tick.at_ms));
    let params: String =
        backfill.params.iter().map(|one| format!(", with another `{}`", one.name)).collect();
    let on = format!("{on} from {from} to {to}{params}");
    context.record_change(Change::new(Action::Backfill, on, &because, backfill.from.as_ref()));
    Ok(Answer::Backfilled { dropped: 0, downstream: Vec::new() })
}

/// The job, the position of the schedule, and its id as users write it.
pub(super) fn find(
    state: &State,
    job: &str,
    name: &str,
    owner: &str,
) -> Result<(JobId, usize, String), Refusal> {
    let (id, job) = owned(state, job, owner)?;
    let schedule = ScheduleId { job: id.clone(), name: name.into() };
    match job.position(name) {
        Some(position) => Ok((id, position, job.schedule_label(&schedule))),
        None => Err(Refusal::UnknownSchedule { schedule }),
    }
}

fn require_author(state: &State, id: &JobId) -> Result<(), Refusal> {
    if state.jobs.get(id).is_some_and(|job| state.is_authorized(job.current())) {
        Ok(())
    } else {
        Err(Refusal::AuthorRevoked { job: id.clone() })
    }
}
