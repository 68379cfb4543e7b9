//! The states of ticks as the API shows them, with what each waits for and how to repair that.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use history::{History, RunFilter};
use model::definition::Overlap;
use model::instant::rfc3339_local;
use model::{Moment, Period, Refused, RunId, ScheduleSpec, TaskState, TickState, Trigger};
use proto::api::{AwaitedTick, TickStatus, TickSummary};
use state_machine::Schedule;

use crate::jobs::FoundJob;
use crate::ticks::{
    AWAITED_MAX, Awaited, Obstruction, Obstructions, Tick, Ticks, WAITS_MAX, Wait, stale_origin,
    waits,
};
use crate::view::View;

/// Ticks that lie far apart are looked up in at most this many pages of this size.
const PAGES_MAX: usize = 20;
const PAGE: usize = 1_000;

/// A tick of the schedule with this label.
pub fn summary(schedule: &str, tick: &Tick) -> TickSummary {
    let is_open = matches!(tick.state, TickState::Waiting | TickState::Running);
    TickSummary {
        period_start_ms: tick.period.start_ms,
        period_end_ms: tick.period.end_ms,
        schedule: schedule.to_owned(),
        tick_ms: tick.tick.at_ms,
        offset_s: tick.tick.offset_s,
        state: tick.state.to_string(),
        result: if is_open { String::new() } else { tick.result.to_string() },
        run: tick.run.map_or(0, |run| run.0),
        ..TickSummary::default()
    }
}

/// The same, and for a stale tick the command that repairs it from the schedule `origin` on.
fn with_repair(
    schedule: &str,
    origin: &LazyCell<String, impl FnOnce() -> String>,
    tick: &Tick,
) -> TickSummary {
    if tick.state != TickState::Stale {
        return summary(schedule, tick);
    }
    let origin = origin.as_str();
    TickSummary {
        why: "a tick that it waits for has run again since, or is stale".to_owned(),
        repairs: vec![format!("windlass schedule backfill {origin} --unfinished --downstream")],
        ..summary(schedule, tick)
    }
}

/// The latest `limit` ticks of a range, latest first.
pub fn list(
    view: &View,
    history: &History,
    found: &FoundJob,
    position: usize,
    range: RangeInclusive<u64>,
    limit: usize,
) -> Result<Vec<TickSummary>, Refused> {
    let label = found.label(position);
    let origin = LazyCell::new(|| stale_origin(view, found, position));
    let ticks = Ticks::new(view, history, found, position)?.list(range, limit);
    let explained = waiting(view, found, [position], WAITS_MAX);
    let mut explained = BTreeMap::from_iter(explained.into_iter().map(|one| (one.tick_ms, one)));

    let explain = |tick: &Tick| match explained.remove(&tick.tick.at_ms) {
        Some(waiting) if tick.state == TickState::Waiting => {
            let Period { start_ms: period_start_ms, end_ms: period_end_ms } = tick.period;
            TickSummary { period_start_ms, period_end_ms, ..waiting }
        }
        _ => with_repair(&label, &origin, tick),
    };
    Ok(ticks.iter().map(explain).collect())
}

/// Gives each failed tick its latest unsuccessful run, if that is among the latest runs of the job.
pub fn add_failed_runs(
    history: &History,
    found: &FoundJob,
    position: usize,
    ticks: &mut [TickSummary],
) {
    let failed = ticks.iter_mut().filter(|tick| tick.state == TickState::Failed.name());
    let mut failed = BTreeMap::from_iter(failed.map(|tick| (tick.tick_ms, tick)));
    if failed.is_empty() {
        return;
    }

    let filter = RunFilter {
        name: Some(found.id.name().to_owned()),
        namespace: Some(found.id.namespace().to_owned()),
        owner: Some(found.job.owner.to_string()),
        ..RunFilter::default()
    };
    let page = history.list(&filter, RunId::MAX, PAGE);
    for head in page.heads.iter().filter(|head| head.profile.state != TaskState::Succeeded) {
        if !failed.is_empty()
            && let Ok(job) = crate::resolve::job(history, head.run)
            && let Some(source) = &job.source
            && found.job.position(&source.schedule) == Some(position)
            && let Some(tick) = failed.remove(&source.tick_ms)
        {
            tick.run = head.run.0;
        }
    }
}

/// Gives each tick that needs a repair the ticks that it would wait for if a backfill queued it now.
pub fn add_obstacles(
    view: &View,
    history: &History,
    found: &FoundJob,
    position: usize,
    summaries: &mut [TickSummary],
) -> Result<(), Refused> {
    if found.definition.schedules[position].wait_for.is_empty() {
        return Ok(());
    }
    let ticks = Ticks::new(view, history, found, position)?;
    let unfinished = [TickState::Missing, TickState::Failed, TickState::Stale].map(TickState::name);
    for summary in summaries.iter_mut().filter(|one| unfinished.contains(&one.state.as_str())) {
        let tick = Moment { at_ms: summary.tick_ms, offset_s: summary.offset_s };
        let Some(wait) = ticks.wait_if_queued(tick) else { continue };
        let TickSummary { awaited, why, repairs, .. } = explain(&summary.schedule, &wait);
        summary.awaited = awaited;
        if summary.why.is_empty() {
            summary.why = why.replacen("it waits", "it would wait", 1);
            summary.repairs = repairs;
        }
    }
    Ok(())
}

/// The ticks at these times, by their time. A time that is no tick of the schedule is left out.
pub(crate) fn at_times(
    view: &View,
    history: &History,
    found: &FoundJob,
    position: usize,
    mut times_ms: BTreeSet<u64>,
) -> BTreeMap<u64, TickSummary> {
    let mut summaries = BTreeMap::new();
    if times_ms.is_empty() {
        return summaries;
    }
    let Ok(ticks) = Ticks::new(view, history, found, position) else { return summaries };

    let label = found.label(position);
    let origin = LazyCell::new(|| stale_origin(view, found, position));
    for _ in 0..PAGES_MAX {
        let (Some(&first_ms), Some(&last_ms)) = (times_ms.first(), times_ms.last()) else { break };
        let page = ticks.list(first_ms..=last_ms, PAGE);
        for tick in page.iter().filter(|tick| times_ms.contains(&tick.tick.at_ms)) {
            summaries.insert(tick.tick.at_ms, with_repair(&label, &origin, tick));
        }

        let Some(earliest) = page.get(PAGE - 1) else { break };
        times_ms.retain(|ms| *ms < earliest.tick.at_ms);
    }
    summaries
}

/// Gives each entry of a job's ledger that is about a single tick the state of that tick.
pub fn add_states(view: &View, history: &History, found: &FoundJob, entries: &mut [TickStatus]) {
    for (position, schedule) in found.job.schedules.iter().enumerate() {
        let time_of = |entry: &TickStatus| {
            let record = entry.record.as_ref()?;
            (record.count == 1 && *record.schedule == *schedule.name).then_some(record.tick_ms)
        };
        let times_ms = entries.iter().filter_map(time_of).collect();
        let ticks = at_times(view, history, found, position, times_ms);

        for entry in entries.iter_mut() {
            if let Some(tick) = time_of(entry).and_then(|ms| ticks.get(&ms)) {
                entry.state.clone_from(&tick.state);
                entry.result.clone_from(&tick.result);
            }
        }
    }
}

/// Up to `limit` ticks of these schedules that wait for other ticks, for quota or for a backfill: first those that need a
/// repair, and then the oldest.
pub fn waiting(
    view: &View,
    found: &FoundJob,
    positions: impl IntoIterator<Item = usize>,
    limit: usize,
) -> Vec<TickSummary> {
    waiting_with(view, found, positions, limit, &mut Obstructions::default())
}

/// The same, with what is known from other schedules of the same view.
pub(crate) fn waiting_with(
    view: &View,
    found: &FoundJob,
    positions: impl IntoIterator<Item = usize>,
    limit: usize,
    obstructions: &mut Obstructions,
) -> Vec<TickSummary> {
    let mut all = Vec::new();
    for position in positions {
        let job = &found.definition.job;
        let lacks_quota = view.state.ticks_wait_for_quota(job, &found.job.schedules[position]);
        let spec = &found.definition.schedules[position];
        let schedule = &found.job.schedules[position];
        let has_backfill = !schedule.backfill.is_empty() || schedule.backfill_run().is_some();
        if spec.wait_for.is_empty() && !lacks_quota && !has_backfill {
            continue;
        }

        let label = found.label(position);
        for wait in waits(view, found, position, WAITS_MAX) {
            let reason = if !wait.awaited.is_empty() {
                Reason::Ticks(obstructions.of(view, found, &label, &wait))
            } else if lacks_quota {
                Reason::Other(format!(
                    "it waits until the quota of `{}` allows another run",
                    job.owner
                ))
            } else if let Some(why) = turn(spec, schedule, wait.trigger) {
                Reason::Other(why)
            } else {
                continue;
            };
            all.push((position, wait, reason));
        }
    }

    all.sort_by_key(|(_, wait, reason)| (!reason.has_repair(), wait.tick.at_ms));
    all.truncate(limit);
    all.into_iter().map(|(at, wait, reason)| reason.explain(&found.label(at), &wait)).collect()
}

/// Why a queued tick does not start.
enum Reason {
    /// It waits for other ticks. One of those, or of the ticks that they wait for, may need a repair.
    Ticks(Option<Arc<Obstruction>>),
    /// It waits for quota or for its turn, as this sentence says.
    Other(String),
}

impl Reason {
    /// Whether its explanation has a command. A schedule that was removed has none.
    fn has_repair(&self) -> bool {
        let Reason::Ticks(Some(obstruction)) = self else { return false };
        obstruction.wait.awaited.iter().any(|one| one.needs_repair() && one.tick.is_some())
    }

    /// Explains a wait. If it is for a tick that waits too, it adds the tick upstream that needs a repair.
    fn explain(self, schedule: &str, wait: &Wait) -> TickSummary {
        let own = explain(schedule, wait);
        match self {
            Reason::Ticks(Some(upstream)) if upstream.schedule != schedule => {
                let TickSummary { why, repairs, .. } = explain(&upstream.schedule, &upstream.wait);
                let rest = why.trim_start_matches("it");
                let why = format!("{}; `{}`{rest}", own.why, upstream.schedule);
                TickSummary { why, repairs, ..own }
            }
            Reason::Ticks(_) => own,
            Reason::Other(why) => TickSummary { why, ..own },
        }
    }
}

/// Why a tick waits if a backfill and the other ticks take turns.
fn turn(spec: &ScheduleSpec, schedule: &Schedule, trigger: Trigger) -> Option<String> {
    let (run, which) = match trigger {
        _ if spec.overlap == Overlap::Allow => return None,
        Trigger::Backfill => (schedule.running().next()?.0, "a regular tick"),
        _ => (schedule.backfill_run()?, "a backfill"),
    };
    Some(format!("it waits for run {run} of {which}, since `overlap` is `{}`", spec.overlap))
}

/// One command that repairs what all queued ticks of a schedule lack of one awaited schedule.
pub fn repair_of_all(view: &View, found: &FoundJob, position: usize) -> Option<String> {
    if found.definition.schedules[position].wait_for.is_empty() {
        return None;
    }
    let queued = waits(view, found, position, WAITS_MAX);
    let until = queued.iter().rfind(|wait| may_lack_more(wait)).map(|wait| wait.tick);
    let awaited = Vec::from_iter(queued.into_iter().flat_map(|wait| wait.awaited));
    repairs(&found.label(position), &awaited, until).into_iter().next()
}

/// The tick of an entry of the ledger, if its wait has expired and it has not run since. Its commands repair what
/// it still lacks, and then queue it again.
pub fn expired(
    view: &View,
    history: &History,
    found: &FoundJob,
    entry: &TickStatus,
) -> Option<TickSummary> {
    let position = found.job.position(&entry.record.as_ref()?.schedule)?;
    let label = found.label(position);
    let tick = entry.expired_wait(&label)?;

    let moment = Moment { at_ms: tick.tick_ms, offset_s: tick.offset_s };
    let wait = Ticks::new(view, history, found, position).ok()?.wait_if_queued(moment)?;
    let repairs = [explain(&label, &wait).repairs, tick.repairs].concat();
    Some(TickSummary { repairs, ..tick })
}

fn explain(schedule: &str, wait: &Wait) -> TickSummary {
    let until = may_lack_more(wait).then_some(wait.tick);

    // The tick of a backfill does not expire while all that it awaits is in progress.
    let can_expire =
        wait.trigger != Trigger::Backfill || wait.awaited.iter().any(Awaited::needs_repair);
    let awaited = |one: &Awaited| AwaitedTick {
        schedule: one.schedule.clone(),
        tick_ms: one.tick.map_or(0, |tick| tick.at_ms),
        offset_s: one.tick.map_or(0, |tick| tick.offset_s),
        state: one.state.to_string(),
        run: one.run.map_or(0, |run| run.0),
    };
    TickSummary {
        schedule: schedule.to_owned(),
        tick_ms: wait.tick.at_ms,
        offset_s: wait.tick.offset_s,
        period_start_ms: wait.period.start_ms,
        period_end_ms: wait.period.end_ms,
        state: TickState::Waiting.to_string(),
        awaited: wait.awaited.iter().map(awaited).collect(),
        why: sentence(&wait.awaited, wait.tick.offset_s),
        repairs: repairs(schedule, &wait.awaited, until),
        expires_ms: wait.expires_ms.filter(|_| can_expire).unwrap_or(0),
        ..TickSummary::default()
    }
}

/// Only the oldest awaited ticks are listed. If more may need a repair, commands have to reach up to the waiting tick.
fn may_lack_more(wait: &Wait) -> bool {
    wait.awaited.len() == AWAITED_MAX && wait.awaited.iter().all(Awaited::needs_repair)
}

/// Names one of the awaited ticks, if possible one that needs a repair. Its time has an offset if that
/// differs from the offset of the waiting tick.
fn sentence(awaited: &[Awaited], own_offset_s: i32) -> String {
    let Some(named) = awaited.iter().min_by_key(|one| !one.needs_repair()) else {
        return String::new();
    };
    let schedule = &named.schedule;
    let Some(tick) = named.tick else {
        return format!("it waits for `{schedule}`, which was removed or has no schedule");
    };

    let state = match (named.state, named.run) {
        _ if named.is_future => "is not due yet".to_owned(),
        (TickState::Failed, _) => "has failed".to_owned(),
        (TickState::Stale, _) => "is stale".to_owned(),
        (TickState::Missing, _) if named.is_paused => "has not run, and is paused".to_owned(),
        (TickState::Missing, _) => "has not run".to_owned(),
        (_, Some(run)) => format!("is run {run}"),
        (_, None) => "waits too".to_owned(),
    };
    let more = if awaited.len() > 1 { ", and for further ticks" } else { "" };
    let (time, offset) = local_time(tick);
    let time = if tick.offset_s == own_offset_s { time } else { time + &offset };
    format!("it waits for `{schedule}` of {}, which {state}{more}", time.replace('T', " "))
}

/// For each schedule with awaited ticks that need a repair, the command that runs them. Its range ends
/// at `until`, or else with the last of them.
fn repairs(waiter: &str, awaited: &[Awaited], until: Option<Moment>) -> Vec<String> {
    let mut by_schedule = BTreeMap::<&str, Vec<Moment>>::new();
    for one in awaited.iter().filter(|one| one.needs_repair() && one.tick.is_some()) {
        by_schedule.entry(&one.schedule).or_default().extend(one.tick);
    }

    let command = |(schedule, ticks): (&str, Vec<Moment>)| {
        let first = ticks.iter().min_by_key(|tick| tick.at_ms)?;
        let last = ticks.iter().chain(&until).max_by_key(|tick| tick.at_ms)?;
        // Without its offset, a time would be ambiguous when the clocks go back.
        let [from, to] = [*first, *last].map(local_time).map(|(time, offset)| time + &offset);
        // A schedule that waits for itself needs all of its earlier ticks.
        let from = if schedule == waiter { String::new() } else { format!(" --from {from}") };
        Some(format!("windlass schedule backfill {schedule} --unfinished{from} --to {to}"))
    };

    // A backfill would run in spite of a pause, which may have a reason.
    let paused = awaited.iter().filter(|one| one.is_paused && one.needs_repair());
    let paused = BTreeSet::from_iter(paused.map(|one| &one.schedule));
    let resumes = paused.into_iter().map(|schedule| format!("windlass schedule resume {schedule}"));
    resumes.chain(by_schedule.into_iter().filter_map(command)).collect()
}

/// A tick on the clock of its schedule, and the offset of that: `2026-12-24T06:00` and `+01:00`.
fn local_time(tick: Moment) -> (String, String) {
    let text = rfc3339_local(tick.at_ms, tick.offset_s);
    let (time, offset) = text.split_at(19);
    let offset = if tick.offset_s == 0 { "Z" } else { offset };
    (time.strip_suffix(":00").unwrap_or(time).to_owned(), offset.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn awaited(day: u64, state: TickState) -> Awaited {
        Awaited {
            job: "load".parse().unwrap(),
            schedule: "load".into(),
            tick: Some(Moment { at_ms: (day - 1) * 86_400_000, offset_s: 3_600 }),
            state,
            is_future: false,
            run: None,
            position: 0,
            is_paused: false,
        }
    }

    #[test]
    fn a_wait_names_the_day_that_needs_a_repair_and_its_command() {
        let days = [
            awaited(2, TickState::Waiting),
            awaited(3, TickState::Failed),
            awaited(5, TickState::Missing),
        ];
        assert_eq!(
            sentence(&days, 3_600),
            "it waits for `load` of 1970-01-03 01:00, which has failed, and for further ticks"
        );
        let range = "--from 1970-01-03T01:00+01:00 --to 1970-01-05T01:00+01:00";
        assert_eq!(
            repairs("report", &days, None),
            [format!("windlass schedule backfill load --unfinished {range}")]
        );
        assert!(repairs("report", &days[..1], None).is_empty());
        let longer = repairs("report", &days, awaited(9, TickState::Waiting).tick);
        assert!(longer[0].ends_with("--from 1970-01-03T01:00+01:00 --to 1970-01-09T01:00+01:00"));
        assert!(repairs("load", &days, None)[0].contains("--unfinished --to"));
    }

    #[test]
    fn a_paused_job_is_resumed_before_it_is_repaired() {
        let days = [Awaited { is_paused: true, ..awaited(2, TickState::Missing) }];
        assert!(sentence(&days, 3_600).ends_with("which has not run, and is paused"));
        let commands = repairs("report", &days, None);
        assert_eq!((commands.len(), &*commands[0]), (2, "windlass schedule resume load"));
    }

    #[test]
    fn a_removed_job_has_no_repair() {
        let gone = [Awaited { tick: None, ..awaited(2, TickState::Missing) }];
        assert!(sentence(&gone, 0).contains("was removed"));
        assert!(repairs("report", &gone, None).is_empty());
    }
}
