//! Chooses the ticks of a backfill.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use model::{Hinted, JobSpec, Moment, Refused, RunId, TickResult, TickState, Trigger};
use proto::record::DueTick;
use reactor::pipeline;
use state_machine::Schedule;
use state_machine::jobs::Neighbors;
use timetable::Zones;

use super::{Ticks, moment};

/// Which ticks of its range a backfill takes. If nothing is set, it takes all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Wanted {
    /// Those that were missed, skipped, refused, or dropped from a backfill.
    pub missed: bool,
    /// Those whose latest run has failed or was canceled.
    pub failed: bool,
    /// All that have not succeeded.
    pub unfinished: bool,
}

/// The ticks of a backfill.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// The ticks to run, oldest first.
    pub ticks: Vec<Moment>,
    /// The ticks that already wait or run with the same parameters.
    pub left_out: Vec<Moment>,
    /// How many of the ticks to run have succeeded before.
    pub succeeded: u64,
    /// How many ticks are left out because they are marked as done.
    pub marked: u64,
}

/// One more than a backfill may have, which is enough to refuse it.
pub(super) const TOO_MANY: usize = Schedule::WAITING_MAX + 1;

impl Wanted {
    fn takes(self, result: TickResult) -> bool {
        (self.missed && matches!(result, TickResult::Missed | TickResult::Skipped))
            || (self.failed && result.state() == TickState::Failed)
            || (self.unfinished && result.state() != TickState::Succeeded)
    }
}

impl Ticks<'_> {
    /// The ticks of a backfill whose parameters replace those of the schedule.
    pub fn select(
        &self,
        range: RangeInclusive<u64>,
        wanted: Wanted,
        params: &[(String, String)],
        now_ms: u64,
    ) -> Result<Selection, Refused> {
        let range = *range.start()..=now_ms.min(*range.end());
        if wanted == Wanted::default() {
            if *range.start() == 0 || range.is_empty() {
                return Err(Refused::invalid(
                    "a backfill needs `from`, a time in the past that is not after `to`",
                ));
            }
            let ticks = self.timetable.past_ticks(*range.start()).map(|tick| tick.at_ms);
            let ticks = ticks
                .take_while(|at_ms| at_ms <= range.end())
                .take(TOO_MANY + self.in_progress.len());
            let (marked, mut others): (Vec<u64>, Vec<u64>) =
                ticks.map(|at_ms| self.known_time(at_ms)).partition(|ms| self.is_marked(*ms));
            // The timetable lacks the ticks of `schedule run`. Whoever names only the time of one asks for it.
            let manual = self.states.manual_results.find(*range.start());
            if marked.is_empty() && others.is_empty() && manual.is_some_and(|span| span.is_exact())
            {
                others.push(*range.start());
            }
            // Whoever names only marked ticks asks for them.
            let (ticks, marked) =
                if others.is_empty() { (marked, 0) } else { (others, marked.len()) };
            if marked > 0 {
                require_few(ticks.len() + marked)?;
            }
            let selection = self.with_successes(self.selection(ticks.into_iter(), params)?);
            return Ok(Selection { marked: marked as u64, ..selection });
        }

        let taken =
            Vec::from_iter(TickResult::ALL.into_iter().filter(|result| wanted.takes(*result)));
        let mut results = self.results(&range, TOO_MANY + self.in_progress.len(), &taken);
        // A tick that a wrong clock has recorded as missed is decided again by itself.
        results.retain(|at_ms, result| {
            *at_ms <= self.schedule.until_ms || result.state() == TickState::Failed
        });
        if wanted.unfinished {
            let in_progress = self.in_progress.keys().filter(|at_ms| range.contains(*at_ms));
            results.extend(in_progress.map(|at_ms| (*at_ms, TickResult::Missed)));
        }

        // A tick that waits or runs is neither missed nor failed, whatever its parameters are.
        let (in_progress, idle): (Vec<u64>, Vec<u64>) =
            results.into_keys().partition(|at_ms| self.in_progress.contains_key(at_ms));
        let left_out =
            in_progress.into_iter().map(|at_ms| moment(&self.timetable, at_ms)).collect();
        Ok(Selection { left_out, ..self.selection(idle.into_iter(), params)? })
    }

    /// Ticks as the command for a backfill needs them.
    pub fn messages(&self, ticks: &[Moment]) -> Vec<DueTick> {
        let mut messages = self.without_periods(ticks);
        let (jobs, zones) = (self.view.state.jobs(), &mut Zones::default());
        pipeline::add_periods(jobs, &self.found.definition, self.position, zones, &mut messages);
        messages
    }

    /// The same for a command that does not run them.
    pub(super) fn without_periods(&self, ticks: &[Moment]) -> Vec<DueTick> {
        let message = |&Moment { at_ms, offset_s }: &Moment| {
            let Neighbors { previous_ms, next_ms } = self.neighbors(at_ms);
            let trigger = Trigger::Backfill.to_string();
            DueTick { at_ms, offset_s, trigger, previous_ms, next_ms, ..DueTick::default() }
        };
        ticks.iter().map(message).collect()
    }

    /// Adds the later ticks that build on the selected ones, if the schedule waits for itself.
    pub fn with_successors(&self, selection: Selection, now_ms: u64) -> Result<Selection, Refused> {
        let selected = selection.ticks.iter().chain(&selection.left_out).map(|tick| tick.at_ms);
        let successors = self.successors(&BTreeSet::from_iter(selected), now_ms);
        if successors.is_empty() {
            return Ok(selection);
        }

        let queued = self.queued_times();
        let Selection { mut ticks, mut left_out, marked, .. } = selection;
        for at_ms in successors.into_iter().filter(|at_ms| !self.is_marked(*at_ms)) {
            let list = if queued.contains(&at_ms) { &mut left_out } else { &mut ticks };
            list.push(moment(&self.timetable, at_ms));
        }
        require_few(ticks.len())?;
        ticks.sort_by_key(|tick| tick.at_ms);
        Ok(self.with_successes(Selection { ticks, left_out, succeeded: 0, marked }))
    }

    /// Warns if a schedule that waits for itself would run these ticks after a gap in its past. No tick waits for
    /// one from before the job that has never run, since the first tick could then never start.
    pub fn gap_warning(&self, ticks: &[Moment]) -> Option<String> {
        let previous_ms = self.neighbors(ticks.first()?.at_ms).previous_ms;
        let is_gap = self.states.results.result(previous_ms) == Some(TickResult::BeforeJob)
            && !self.in_progress.contains_key(&previous_ms);
        let mut earlier = self.states.results.within(0..=previous_ms);
        let has_begun = earlier.any(|span| span.result.state() != TickState::Missing)
            || self.in_progress.range(..previous_ms).next().is_some();
        if !self.waits_for_itself() || !is_gap || !has_begun {
            return None;
        }

        let Moment { at_ms, offset_s } = moment(&self.timetable, previous_ms);
        let time = model::instant::rfc3339_local(at_ms, offset_s);
        Some(format!(
            "the job waits for itself, but not for the tick of {time}, which is from before the job and has never run; if these ticks build on it, backfill the gap with `--downstream`"
        ))
    }

    /// Refuses a parameter that would give several of these ticks the value of one, or a tick the date of another.
    pub fn require_own_dates(
        &self,
        ticks: &[Moment],
        params: &[(String, String)],
    ) -> Result<(), Refused> {
        let differing = |params: &[(String, String)]| {
            let [first, last] = [*ticks.first()?, *ticks.last()?]
                .map(|tick| Some(self.instance(tick, params)?.params()));
            let pairs = first?.into_iter().zip(last?);
            Some(Vec::from_iter(
                pairs.filter(|(one, other)| one != other).map(|((name, _), _)| name),
            ))
        };
        let Some((usual, given)) = differing(&[]).zip(differing(params)) else { return Ok(()) };
        if let Some(name) = usual.iter().find(|name| !given.contains(name)) {
            return Err(Refused::Invalid(Hinted::new(
                format!(
                    "`{name}` differs from tick to tick, and all {} ticks would get the same value",
                    ticks.len()
                ),
                "leave that parameter out; `--period DAY` selects the tick of a day",
            )));
        }
        match ticks.first().and_then(|tick| self.other_date(*tick, params)) {
            None => Ok(()),
            Some((name, value)) => Err(Refused::Invalid(Hinted::new(
                format!(
                    "the tick is for `{name}={value}`, and would count as done with the data of another day"
                ),
                "leave that parameter out; `--period DAY` selects the tick of a day",
            ))),
        }
    }

    /// Whether a tick is marked as done, and does not wait or run.
    pub(super) fn is_marked(&self, at_ms: u64) -> bool {
        self.states.results.result(at_ms) == Some(TickResult::Marked)
            && !self.in_progress.contains_key(&at_ms)
    }

    fn waits_for_itself(&self) -> bool {
        let spec = &self.found.definition.schedules[self.position];
        spec.wait_for.iter().any(|one| one.is_own(&self.found.id, &spec.name))
    }

    /// Its other past ticks that wait for these, directly or not. Such a chain ends at a tick from before the job
    /// that has never run, because no tick waits for that one.
    pub(super) fn successors(&self, times: &BTreeSet<u64>, now_ms: u64) -> BTreeSet<u64> {
        let Some(&first_ms) = times.first().filter(|_| self.waits_for_itself()) else {
            return BTreeSet::new();
        };

        // Just after `apply`, the leader has not yet recalled the past.
        let unknown = first_ms..=self.states.known_after_ms;
        let past = (!unknown.is_empty()).then(|| self.past(&unknown, usize::MAX, &|_, _| false));
        let has_result = |ms: u64, result: TickResult| {
            let in_past = || past.as_ref()?.results.result(ms);
            self.states.results.result(ms).or_else(in_past) == Some(result)
        };
        let until_ms = now_ms.min(self.schedule.until_ms);
        let is_in_chain =
            |ms: u64| self.in_progress.contains_key(&ms) || !has_result(ms, TickResult::BeforeJob);

        let mut successors = BTreeSet::new();
        for at_ms in self.awaitable(times) {
            let later = self.timetable.ticks(at_ms).map(|tick| self.known_time(tick.at_ms));
            let chain = later
                .filter(|ms| *ms > at_ms)
                .take_while(|ms| *ms <= until_ms && !times.contains(ms) && is_in_chain(*ms))
                .filter(|ms| !has_result(*ms, TickResult::Skipped));
            let room = (TOO_MANY + self.in_progress.len()).saturating_sub(successors.len());
            successors.extend(chain.take(room));
        }
        successors
    }

    /// Leaves out the ticks of `schedule run`, for which no tick waits.
    pub(super) fn awaitable(&self, times: &BTreeSet<u64>) -> impl Iterator<Item = u64> {
        times.iter().copied().filter(|at_ms| !self.states.is_manual(*at_ms))
    }

    /// Sorts out the ticks that wait or run with the same parameters.
    pub(super) fn selection(
        &self,
        times: impl Iterator<Item = u64>,
        params: &[(String, String)],
    ) -> Result<Selection, Refused> {
        let (left_out, ticks): (Vec<Moment>, Vec<Moment>) = times
            .map(|at_ms| moment(&self.timetable, at_ms))
            .partition(|tick| self.is_in_progress(*tick, params));
        require_few(ticks.len())?;
        Ok(Selection { ticks, left_out, ..Selection::default() })
    }

    /// The same for ticks whose input is renewed. One that runs has read the old input, so it is queued behind itself.
    pub(super) fn repeats(&self, times: impl Iterator<Item = u64>) -> Result<Selection, Refused> {
        let queued = self.queued_times();
        let (left_out, ticks): (Vec<Moment>, Vec<Moment>) = times
            .map(|at_ms| moment(&self.timetable, at_ms))
            .partition(|tick| queued.contains(&tick.at_ms) && self.is_in_progress(*tick, &[]));
        require_few(ticks.len())?;
        Ok(Selection { ticks, left_out, ..Selection::default() })
    }

    fn queued_times(&self) -> BTreeSet<u64> {
        self.schedule.queued().map(|pending| pending.tick.at_ms).collect()
    }

    pub(super) fn with_successes(&self, mut selection: Selection) -> Selection {
        if let Some((first, last)) = selection.ticks.first().zip(selection.ticks.last()) {
            let results = self.results(
                &(first.at_ms..=last.at_ms),
                10 * TOO_MANY,
                &[TickResult::Succeeded, TickResult::Marked],
            );
            let succeeded = selection.ticks.iter().filter(|tick| {
                results.contains_key(&tick.at_ms) && !self.in_progress.contains_key(&tick.at_ms)
            });
            selection.succeeded = succeeded.count() as u64;
        }
        selection
    }

    /// Whether a tick waits or runs with the parameters that a backfill would give it.
    fn is_in_progress(&self, tick: Moment, params: &[(String, String)]) -> bool {
        if !self.in_progress.contains_key(&tick.at_ms) {
            return false;
        }
        let Some(job) = self.instance(tick, params) else { return false };

        let mut runs = self
            .states
            .runs
            .iter()
            .filter(|live| live.tick_ms == tick.at_ms && !live.is_superseded);
        let mut queued = self.schedule.queued().filter(|pending| pending.tick.at_ms == tick.at_ms);
        let of_backfill = Vec::from_iter(self.schedule.backfill_params.iter().cloned());
        runs.any(|live| self.view.state.has_params_of(RunId(live.run), &job))
            || queued.any(|pending| {
                let given =
                    if pending.trigger == Trigger::Backfill { &of_backfill[..] } else { &[] };
                self.instance(pending.tick, given)
                    .is_some_and(|other| other.params() == job.params())
            })
    }

    pub(super) fn instance(&self, tick: Moment, params: &[(String, String)]) -> Option<JobSpec> {
        let definition = &self.found.definition;
        let spec = definition.schedules[self.position].with_params(params.iter());
        definition.instantiate_tick(&spec, tick).ok()
    }
}

/// Refuses more ticks than a backfill may have.
fn require_few(count: usize) -> Result<(), Refused> {
    if count >= TOO_MANY {
        return Err(Refused::invalid("the range has more than 10,000 ticks; backfill it in parts"));
    }
    Ok(())
}
