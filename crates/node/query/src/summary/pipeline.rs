//! The jobs that wait for each other, with the state of each of their days.

use std::collections::{BTreeMap, BTreeSet};

use history::History;
use model::instant::rfc3339_local;
use model::{JobId, Refused, TickState};
use proto::api::TickSummary;

use crate::jobs::FoundJob;
use crate::tick_summary::summary;
use crate::ticks::{Tick, Ticks};
use crate::view::View;

const JOBS_MAX: usize = 50;
const DAYS_MAX: usize = 31;
/// The ticks that are read of a schedule, which is more than the minutes of a day.
const TICKS_MAX: usize = 1_500;

/// The latest days of a pipeline.
#[derive(Clone, Debug, PartialEq)]
pub struct Pipeline {
    /// The days that have a tick, earliest first, as `2026-11-20`.
    pub days: Vec<String>,
    /// The latest such day before them.
    pub earlier: Option<String>,
    /// Each comes after those that it waits for.
    pub schedules: Vec<PipelineSchedule>,
    /// Whether it has all jobs.
    pub is_complete: bool,
}

/// A schedule of a pipeline.
#[derive(Clone, Debug, PartialEq)]
pub struct PipelineSchedule {
    /// Its name, as users write it.
    pub label: String,
    /// For each day, the tick that needs a person most, and the number of ticks.
    pub days: BTreeMap<String, (TickSummary, u64)>,
}

/// The pipeline of a job up to the day `to`, which is read in the zone of each schedule.
pub fn pipeline(
    view: &View,
    history: &History,
    job: &JobId,
    to: Option<&str>,
    now_ms: u64,
) -> Result<Pipeline, Refused> {
    let (jobs, is_complete) = connected(view, job);
    let mut schedules = Vec::new();
    // This day and those before it lack ticks in some schedule.
    let mut cut_day = None;
    for id in upstream_first(view, jobs) {
        let found = FoundJob::find(view, &id, None)?;
        for position in 0..found.job.schedules.len() {
            let ticks = Ticks::new(view, history, &found, position)?;
            let end_ms = end_ms(&ticks, to, now_ms)?;
            let mut listed =
                ticks.list(0..=*ticks.periods().ticks_for(0..=end_ms).end(), TICKS_MAX);
            cut_day = cut_day.max(listed.get(TICKS_MAX - 1).map(|tick| day_of(&ticks, tick)));
            listed.retain(|tick| shown_at_ms(tick) <= end_ms);
            schedules.push(by_day(found.label(position), &ticks, &listed));
        }
    }

    let all = BTreeSet::from_iter(schedules.iter().flat_map(|one| one.days.keys().cloned()));
    let whole = all.iter().filter(|day| Some(*day) > cut_day.as_ref()).count();
    let mut days = Vec::from_iter(all);
    let earlier = days.drain(..days.len().saturating_sub(whole.clamp(1, DAYS_MAX))).next_back();
    for schedule in &mut schedules {
        schedule.days.retain(|day, _| days.contains(day));
    }
    Ok(Pipeline { days, earlier, schedules, is_complete })
}

/// The nearest jobs that a chain of `wait_for` connects with this one, and whether those are all.
fn connected(view: &View, job: &JobId) -> (Vec<JobId>, bool) {
    let jobs = view.state.jobs();
    let mut found = vec![job.clone()];
    let mut next = 0;
    while let Some(id) = found.get(next).cloned() {
        next += 1;
        let upstream = jobs.get(&id).into_iter().flat_map(|job| &job.current().upstream);
        for other in upstream.chain(jobs.downstream(&id)) {
            if found.contains(other) || jobs.get(other).is_none() {
                continue;
            }
            if found.len() == JOBS_MAX {
                return (found, false);
            }
            found.push(other.clone());
        }
    }
    (found, true)
}

/// Orders jobs so that each comes after those that it waits for, and otherwise by name.
fn upstream_first(view: &View, mut left: Vec<JobId>) -> Vec<JobId> {
    left.sort();
    let mut ordered = Vec::new();
    while !left.is_empty() {
        let is_free = |id: &JobId| {
            let job = view.state.jobs().get(id);
            let mut upstream = job.into_iter().flat_map(|job| &job.current().upstream);
            upstream.all(|other| other == id || !left.contains(other))
        };
        // Schedules form no cycle, but jobs with several of them may.
        let next = left.iter().position(is_free).unwrap_or(0);
        ordered.push(left.remove(next));
    }
    ordered
}

/// The last instant of the day `to`.
fn end_ms(ticks: &Ticks<'_>, to: Option<&str>, now_ms: u64) -> Result<u64, Refused> {
    if to.is_none() {
        return Ok(u64::MAX);
    }
    let zone = &ticks.periods().timetable().calendar().zone;
    let range = timetable::parse_range(None, to, zone, now_ms).map_err(Refused::invalid)?;
    Ok(*range.end())
}

/// `listed` has the latest tick first. Of equally urgent ones, the earliest stands for its day.
fn by_day(label: String, ticks: &Ticks<'_>, listed: &[Tick]) -> PipelineSchedule {
    let mut days = BTreeMap::new();
    for tick in listed {
        let (shown, count) = days.entry(day_of(ticks, tick)).or_insert((tick, 0));
        *count += 1;
        if urgency(tick.state) >= urgency(shown.state) {
            *shown = tick;
        }
    }
    let days = days.into_iter().map(|(day, (tick, count))| (day, (summary(&label, tick), count)));
    PipelineSchedule { days: days.collect(), label }
}

/// The instant of its period that is nearest to a tick. A period of several days has only one cell.
fn shown_at_ms(tick: &Tick) -> u64 {
    tick.tick.at_ms.min(tick.period.end_ms.saturating_sub(1)).max(tick.period.start_ms)
}

/// The day of that instant, in the zone of the schedule.
fn day_of(ticks: &Ticks<'_>, tick: &Tick) -> String {
    let at_ms = shown_at_ms(tick);
    let offset_s = ticks.periods().timetable().calendar().zone.offset_s(at_ms);
    rfc3339_local(at_ms, offset_s)[.."2026-11-20".len()].to_owned()
}

fn urgency(state: TickState) -> u8 {
    match state {
        TickState::Succeeded => 0,
        TickState::Running => 1,
        TickState::Waiting => 2,
        TickState::Stale => 3,
        TickState::Missing => 4,
        TickState::Failed => 5,
    }
}
