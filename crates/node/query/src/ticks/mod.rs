//! The states of ticks, and what backfills and explanations make of them.
//!
//! The replicated state answers for the ticks that it knows. History answers for those from before it kept
//! results, and for old ones that it has summed up.

mod backfill;
mod days;
mod downstream;
mod marks;
mod moved;
mod obstructions;
mod past;
mod repeats;
mod restate;
mod returns;
mod waits;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use history::History;
use model::{Moment, Period, Refused, RunId, TickResult, TickState};
use state_machine::Schedule;
use state_machine::jobs::{TickSpan, TickStates};
use timetable::{Periods, Timetable, Zones};

use crate::jobs::FoundJob;
use crate::view::View;

pub use backfill::{Selection, Wanted};
pub use days::Days;
pub use downstream::Downstream;
pub use marks::Marks;
pub use moved::{passed_ticks, postponed_ticks};
pub(crate) use obstructions::{Obstruction, Obstructions};
pub use repeats::{
    check_rerun, check_rerun_of_child, is_built_on, is_for_another_day, stale_origin,
};
pub use restate::{Restated, restated_ticks};
pub use returns::check_returning_waits;
pub(crate) use waits::{AWAITED_MAX, WAITS_MAX};
pub use waits::{Awaited, Wait, waits};

/// A tick with its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tick {
    /// Its time.
    pub tick: Moment,
    /// The time that it covers.
    pub period: Period,
    /// Its state.
    pub state: TickState,
    /// Its last result, also while it waits or runs again.
    pub result: TickResult,
    /// Its latest run, if that has not ended.
    pub run: Option<RunId>,
}

/// The ticks of one schedule.
pub struct Ticks<'a> {
    view: &'a View,
    history: &'a History,
    found: &'a FoundJob,
    position: usize,
    schedule: &'a Schedule,
    states: TickStates,
    timetable: Timetable,
    periods: Periods,
    /// The ticks that wait or run, the latter with their latest run.
    in_progress: BTreeMap<u64, Option<RunId>>,
}

/// Results by the times of their ticks.
type Results = BTreeMap<u64, TickResult>;

impl<'a> Ticks<'a> {
    /// The ticks of the schedule at this position in the current version of a job.
    pub fn new(
        view: &'a View,
        history: &'a History,
        found: &'a FoundJob,
        position: usize,
    ) -> Result<Ticks<'a>, Refused> {
        let schedule = &*found.job.schedules[position];
        let periods = found.periods(position, &mut Zones::default())?;
        Ok(Ticks {
            view,
            history,
            found,
            position,
            schedule,
            states: schedule.tick_states().into_owned(),
            timetable: periods.timetable().clone(),
            periods,
            in_progress: in_progress(schedule),
        })
    }

    /// At most `limit` ticks of a range, latest first. Those from before the job existed that nobody has asked for
    /// are listed only if the range has a beginning.
    pub fn list(&self, range: RangeInclusive<u64>, limit: usize) -> Vec<Tick> {
        let mut results = self.results(&range, limit, &TickResult::ALL);
        for at_ms in self.in_progress.keys().filter(|at_ms| range.contains(*at_ms)) {
            results.entry(*at_ms).or_insert(TickResult::Missed);
        }
        let latest = results.into_iter().rev().take(limit);
        latest.map(|(at_ms, result)| self.tick(at_ms, result)).collect()
    }

    /// The number of failed ticks, and at most `limit` of them, latest first. It does not read history.
    pub fn failed(&self, limit: usize) -> (u64, Vec<Tick>) {
        let spans = self.schedule.failed_ticks();
        let ticks = spans
            .iter()
            .rev()
            .flat_map(|span| span.ticks().rev().map(move |at_ms| self.tick(at_ms, span.result)));
        let latest = ticks.take(limit).collect();
        (spans.iter().map(|span| span.count()).sum(), latest)
    }

    /// The periods of its ticks.
    pub fn periods(&self) -> &Periods {
        &self.periods
    }

    /// The number of its ticks with this result that neither wait nor run. It does not read history.
    pub fn count(&self, result: TickResult) -> u64 {
        let count = |span: &TickSpan| {
            if span.is_exact() {
                span.count()
            } else {
                self.timetable.calendar().count(span.first_ms.saturating_sub(1), span.last_ms)
            }
        };
        let results = &self.states.results;
        let all: u64 = results.iter().filter(|span| span.result == result).map(count).sum();
        let busy = self.in_progress.keys().filter(|ms| results.result(**ms) == Some(result));
        all.saturating_sub(busy.count() as u64)
    }

    /// The ticks of a range that have one of the wanted results: at least the latest `limit` of them.
    fn results(&self, range: &RangeInclusive<u64>, limit: usize, wanted: &[TickResult]) -> Results {
        let is_wanted = |result: TickResult| {
            wanted.contains(&result) && (result != TickResult::BeforeJob || *range.start() > 0)
        };
        let mut results = Results::new();
        for spans in [&self.states.manual_results, &self.states.results] {
            let known = spans
                .iter()
                .rev()
                .filter(|span| is_wanted(span.result) && !span.result.is_summary());
            results.extend(known.flat_map(|span| self.results_in(*span, range)).take(limit));
        }

        let oldest_needed = results.keys().nth_back(limit.saturating_sub(1));
        let from_ms = oldest_needed.copied().unwrap_or(*range.start());
        let unknown = from_ms..=self.last_unknown_ms(wanted).min(*range.end());
        if unknown.is_empty() || *unknown.end() == 0 {
            return results;
        }

        let counts = |at_ms, result| self.result_from_history(at_ms, result).is_some_and(is_wanted);
        let past = self.past(&unknown, limit, &counts);
        for spans in [&past.manual_results, &past.results] {
            let spans = spans.iter().rev().filter(|span| is_wanted(span.result));
            let ticks = spans.flat_map(|span| self.results_in(*span, &unknown));
            let ticks = ticks.filter_map(|(at_ms, result)| {
                Some((at_ms, self.result_from_history(at_ms, result)?))
            });
            results.extend(ticks.filter(|(_, result)| is_wanted(*result)).take(limit));
        }
        results
    }

    /// The state knows each tick with a wanted result after this instant.
    fn last_unknown_ms(&self, wanted: &[TickResult]) -> u64 {
        let wants_settled = wanted.iter().any(|result| !result.is_awaited());
        let summary = self.states.results.iter().rfind(|span| {
            span.result == TickResult::Forgotten
                || (wants_settled && span.result == TickResult::Settled)
        });
        summary.map_or(0, |span| span.last_ms).max(self.states.known_after_ms)
    }

    /// The result of a tick for which history has this one; `None` if the state knows better.
    fn result_from_history(&self, at_ms: u64, result: TickResult) -> Option<TickResult> {
        match self.states.results.result(at_ms) {
            _ if self.states.manual_results.find(at_ms).is_some() => None,
            Some(TickResult::Settled) if result.is_awaited() => Some(TickResult::Succeeded),
            Some(known) => known.is_summary().then_some(result),
            None => (at_ms <= self.states.known_after_ms).then_some(result),
        }
    }

    fn results_in(
        &self,
        span: TickSpan,
        range: &RangeInclusive<u64>,
    ) -> impl Iterator<Item = (u64, TickResult)> {
        let is_own_tick =
            move |ms: &u64| span.result != TickResult::BeforeJob || self.known_time(*ms) == *ms;
        ticks_of(&self.timetable, span, range.clone())
            .filter(is_own_tick)
            .map(move |at_ms| (at_ms, span.result))
    }

    fn tick(&self, at_ms: u64, result: TickResult) -> Tick {
        let (state, run) = state_of(&self.in_progress, at_ms, result);
        let period = self.periods.of(at_ms);
        Tick { tick: moment(&self.timetable, at_ms), period, state, result, run }
    }
}

/// The ticks of a schedule that wait or run, the latter with their latest run.
fn in_progress(schedule: &Schedule) -> BTreeMap<u64, Option<RunId>> {
    let mut ticks =
        BTreeMap::from_iter(schedule.queued().map(|pending| (pending.tick.at_ms, None)));
    for live in schedule.tick_states().runs.iter().filter(|live| !live.is_superseded) {
        ticks.insert(live.tick_ms, Some(RunId(live.run)));
    }
    ticks
}

/// The state of a tick with this result, and its live run.
fn state_of(
    in_progress: &BTreeMap<u64, Option<RunId>>,
    at_ms: u64,
    result: TickResult,
) -> (TickState, Option<RunId>) {
    match in_progress.get(&at_ms) {
        Some(Some(run)) => (TickState::Running, Some(*run)),
        Some(None) => (TickState::Waiting, None),
        None => (result.state(), None),
    }
}

/// The ticks of a span within a range, latest first.
fn ticks_of(
    timetable: &Timetable,
    span: TickSpan,
    range: RangeInclusive<u64>,
) -> Box<dyn Iterator<Item = u64> + '_> {
    let Some(part) = span.part(*range.start(), *range.end()) else {
        return Box::new(std::iter::empty());
    };
    if part.is_exact() {
        return Box::new(part.ticks().rev());
    }

    // The ends were ticks even if the schedule has other times by now. Those from before the job existed never
    // were due, and are needed only if nothing else can name the span.
    let has_ticks =
        timetable.next_ms(span.first_ms.saturating_sub(1)).is_some_and(|ms| ms <= span.last_ms);
    let counts_ends = span.result != TickResult::BeforeJob || !has_ticks;
    let ends = [span.first_ms, span.last_ms]
        .map(|ms| (counts_ends && TickSpan::is_tick(ms)).then_some(ms));
    let new_times_of_ends = ends.map(|end| moved::only_tick_of_day(timetable, end?));

    let previous = move |before_ms: &u64| {
        let ends = ends.into_iter().flatten().filter(|ms| ms < before_ms);
        ends.chain(timetable.previous_ms(*before_ms)).max().filter(|ms| *ms >= part.first_ms)
    };
    let ticks = std::iter::successors(previous(&part.last_ms.saturating_add(1)), previous);
    Box::new(
        ticks
            .filter(move |ms| ends.contains(&Some(*ms)) || !new_times_of_ends.contains(&Some(*ms))),
    )
}

fn moment(timetable: &Timetable, at_ms: u64) -> Moment {
    Moment { at_ms, offset_s: timetable.calendar().zone.offset_s(at_ms) }
}
