//! The state of a schedule: which ticks are recorded, which wait, and which of its runs live.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use model::{
    Actor, Cause, JobId, Moment, Period, RunId, ScheduleSpec, TickRecord, TickResult, TickState,
    Trigger,
};
use proto::record::{Renewal, TickRange, TickRun, TickWindow, Undelivered};

use super::spent::Spent;
use super::{Neighbors, Sparse, TickSpans, TickStates};

/// A schedule of a registered job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// Its name within the job.
    pub name: Arc<str>,
    /// When it was first applied, Unix milliseconds. An interval counts from then.
    pub first_applied_ms: u64,
    /// All ticks up to this instant are in the ledger, or wait.
    pub until_ms: u64,
    /// When the leader expects the next tick: 0 until it has looked, `None` if there is none.
    pub next_ms: Option<u64>,
    /// The latest local time that has had its tick, in seconds since 1970.
    pub local_s: i64,
    /// When its ticks have had their turn. Empty while all of them have, to save memory.
    pub(crate) spent: Sparse<TickRange>,
    /// Ticks up to this instant may have run before the cluster was restored.
    pub unknown_until_ms: u64,
    /// The pause, if it is paused.
    pub paused: Option<Box<Pause>>,
    /// The number of its runs that have failed since the last one succeeded.
    pub failures: u32,
    /// The number of its latest runs in a row that a later tick has replaced.
    pub replaced_runs: u32,
    /// There has been an alert since its last run succeeded.
    pub is_alerting: bool,
    /// The latest tick that one of those alerts was about, Unix milliseconds.
    pub alerted_tick_ms: u64,
    /// Its runs that have not ended, oldest first.
    pub active: Sparse<(RunId, PendingTick)>,
    /// The ticks that wait for the end of a run, oldest first.
    pub waiting: Sparse<PendingTick>,
    /// The due ticks that wait for those of `wait_for` or for another run of themselves, and then for their
    /// turn, oldest first.
    pub blocked: Sparse<PendingTick>,
    /// The states of its ticks. `None` until there is something to keep, to save memory.
    pub(crate) states: Option<Box<TickStates>>,
    /// The ticks of backfills that have not started.
    pub backfill: Sparse<PendingTick>,
    /// How many of those run at once; 0 for one.
    pub backfill_parallel: u32,
    /// The parameters of those, which replace its own.
    pub backfill_params: Sparse<(String, String)>,
    /// The ticks whose runs have failed, in the order of their ends.
    pub failed: Sparse<FailedTick>,
    /// Deadlines that have not been met, earliest first, each with its tick.
    pub deadlines: Sparse<(u64, u64)>,
    /// For each of its receivers that the last alert has not reached, why.
    pub undelivered: Sparse<Undelivered>,
    /// What became of its latest tick, apart from backfills.
    pub last: Option<Box<TickRecord>>,
}

/// Why a schedule is paused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pause {
    /// Who or what paused it, and why.
    pub because: Cause,
    /// Since when, Unix milliseconds.
    pub since_ms: u64,
    /// The ticks that it has cost so far. They go to the ledger as one entry when no more can follow.
    pub ticks: Option<TickRecord>,
}

/// A tick that should run, or runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingTick {
    /// Its time.
    pub tick: Moment,
    /// What made it due.
    pub trigger: Trigger,
    /// The time that it covers.
    pub period: Period,
    /// The ticks before and after it.
    pub neighbors: Neighbors,
    /// When its wait for other ticks began or was last extended, Unix milliseconds; 0 if it has not waited.
    pub waits_since_ms: u64,
    /// How many parameters its backfill sets. This outlasts its run in history.
    pub param_count: u32,
    /// Whether its backfill asks for the jobs that follow its success.
    pub starts_jobs: bool,
}

/// A tick whose run has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FailedTick {
    /// The tick.
    pub of: PendingTick,
    /// Its run; `None` if it is of a backfill, and was refused one.
    pub run: Option<RunId>,
    /// The rerun or backfill that has succeeded since.
    pub repaired_by: Option<RunId>,
}

impl PendingTick {
    pub(crate) fn new(tick: Moment, trigger: Trigger) -> PendingTick {
        PendingTick {
            tick,
            trigger,
            period: Period::default(),
            neighbors: Neighbors::default(),
            waits_since_ms: 0,
            param_count: 0,
            starts_jobs: false,
        }
    }

    /// When its wait for the ticks of `wait_for` expires, Unix milliseconds.
    pub fn expires_ms(&self, spec: &ScheduleSpec) -> Option<u64> {
        let waits = self.waits_since_ms > 0 && !spec.wait_for.is_empty();
        waits.then(|| self.waits_since_ms.saturating_add(spec.wait_limit_ms()))
    }
}

impl Pause {
    /// Whether it ends when the job is applied again with the rights for it.
    pub fn is_for_token(&self) -> bool {
        [Actor::TokenRevoked, Actor::NoRights].contains(&self.because.actor)
    }

    /// Whether nobody has asked for it, so that somebody has to be told about missed ticks.
    pub fn is_automatic(&self) -> bool {
        self.because.actor == Actor::Failures || self.is_for_token()
    }
}

impl Schedule {
    /// The maximum number of ticks that wait, and of those of backfills.
    pub const WAITING_MAX: usize = model::definition::limits::QUEUED_TICKS_MAX as usize;
    /// The maximum number of its runs that have not ended.
    pub(crate) const ACTIVE_MAX: usize = 1_000;
    /// The maximum number of deadlines that are watched at once.
    pub(crate) const DEADLINES_MAX: usize = 1_000;

    /// How many failed ticks are remembered.
    pub const FAILED_MAX: usize = 1_000;

    /// A schedule whose ticks begin after `now_ms`.
    pub(crate) fn new(name: &str, now_ms: u64) -> Schedule {
        Schedule {
            name: name.into(),
            first_applied_ms: now_ms,
            until_ms: now_ms,
            next_ms: Some(0),
            local_s: 0,
            spent: Sparse::default(),
            unknown_until_ms: 0,
            paused: None,
            failures: 0,
            replaced_runs: 0,
            is_alerting: false,
            alerted_tick_ms: 0,
            active: Sparse::default(),
            waiting: Sparse::default(),
            blocked: Sparse::default(),
            states: None,
            backfill: Sparse::default(),
            backfill_parallel: 0,
            backfill_params: Sparse::default(),
            failed: Sparse::default(),
            deadlines: Sparse::default(),
            undelivered: Sparse::default(),
            last: None,
        }
    }

    /// When its ticks have had their turn.
    pub(crate) fn spent(&self) -> Spent {
        if self.spent.is_empty() {
            Spent(vec![self.all_ticks()])
        } else {
            Spent(self.spent.iter().copied().collect())
        }
    }

    /// Sets how far its ticks are recorded, and which of them have had their turn.
    pub(crate) fn set_progress(&mut self, until_ms: u64, spent: Spent) {
        self.until_ms = until_ms;
        self.spent = if spent.0 == [self.all_ticks()] {
            Sparse::default()
        } else {
            spent.0.into_iter().collect()
        };
    }

    fn all_ticks(&self) -> TickRange {
        TickRange { after_ms: self.first_applied_ms, until_ms: self.until_ms }
    }

    /// Frees what it does not need while it is idle.
    pub(super) fn shrink(&mut self) {
        self.active.shrink();
        self.waiting.shrink();
        self.blocked.shrink();
        self.backfill.shrink();
        if self.backfill.is_empty() {
            self.backfill_params.take();
        }
        self.deadlines.shrink();
        self.undelivered.shrink();
        self.drop_unused_windows();

        let empty = TickStates { known_after_ms: self.until_ms, ..TickStates::default() };
        self.states.take_if(|states| **states == empty);
        if let Some(states) = &mut self.states {
            states.manual_results.keep_latest();
            states.runs.shrink_to_fit();
        }
    }

    fn drop_unused_windows(&mut self) {
        if self.states.as_ref().is_none_or(|states| states.windows.is_empty()) {
            return;
        }
        let mut queued = Vec::from_iter(self.queued().map(|pending| pending.tick.at_ms));
        queued.sort_unstable();
        let Some(states) = &mut self.states else { return };
        let unused = states.windows.keys().filter(|ms| queued.binary_search(ms).is_err());
        for at_ms in Vec::from_iter(unused.copied()) {
            states.windows.remove(&at_ms);
        }
    }

    /// Makes it a schedule of a job with another name, from which `H` derives other times.
    pub(crate) fn move_to(&mut self, job: &JobId, now_ms: u64) {
        self.begin_states();
        self.set_progress(self.until_ms.max(now_ms), self.spent());
        self.next_ms = Some(0);
        if let Some(last) = &mut self.last {
            last.schedule.job = job.clone();
        }
    }

    /// The same schedule, whose queued ticks wait for a job under its new name.
    pub(crate) fn with_windows_for(&self, former: &JobId, job: &JobId) -> Schedule {
        let renamed = |window: &TickWindow| {
            if window.job == former.as_str() {
                TickWindow { job: job.to_string(), ..window.clone() }
            } else {
                window.clone()
            }
        };
        let mut schedule = self.clone();
        if let Some(states) = &mut schedule.states {
            let windows = states.windows.iter();
            states.windows =
                windows.map(|(ms, all)| (*ms, Arc::from_iter(all.iter().map(renamed)))).collect();
        }
        schedule
    }

    /// Removes the due ticks that have not started, and returns them.
    pub(crate) fn take_waiting(&mut self) -> Vec<PendingTick> {
        self.blocked.take().into_iter().chain(self.waiting.take()).collect()
    }

    /// When the first wait for other ticks expires.
    pub(crate) fn wait_ends_ms(&self) -> Option<u64> {
        self.states.as_ref()?.wait_ends_ms
    }

    pub(crate) fn note_failure(&mut self, of: PendingTick, run: Option<RunId>) {
        if self.failed.len() >= Schedule::FAILED_MAX {
            self.failed.pop_front();
        }
        self.failed.push_back(FailedTick { of, run, repaired_by: None });
    }

    /// Notes that this run has succeeded for a tick.
    pub(crate) fn note_repair(&mut self, tick_ms: u64, run: RunId) {
        let is_open = |one: &FailedTick| one.of.tick.at_ms == tick_ms && one.repaired_by.is_none();
        while let Some(at) = self.failed.iter().position(is_open) {
            self.failed[at].repaired_by = Some(run);
        }
    }

    /// The run that has succeeded for a tick after this one, which has not.
    pub fn repair_of(&self, tick_ms: u64, run: RunId) -> Option<RunId> {
        let of_tick = self.failed.iter().filter(|one| one.of.tick.at_ms == tick_ms);
        of_tick.filter_map(|one| one.repaired_by).find(|repair| *repair > run)
    }

    /// The failed ticks that nothing has repaired.
    pub fn unrepaired(&self) -> impl DoubleEndedIterator<Item = &FailedTick> {
        self.failed.iter().filter(|one| one.repaired_by.is_none())
    }

    /// The entry of the ledger that its pause is still adding to.
    pub fn paused_ticks(&self) -> Option<&TickRecord> {
        self.paused.as_ref()?.ticks.as_ref()
    }

    /// When the leader has to look at it next: for a tick, a deadline, the end of a wait, or a renewal.
    pub fn due_ms(&self) -> Option<u64> {
        if !self.renewals().is_empty() {
            return Some(0);
        }
        let deadline_ms = self.deadlines.front().map(|(deadline_ms, _)| *deadline_ms);
        self.next_ms.into_iter().chain(deadline_ms).chain(self.wait_ends_ms()).min()
    }

    /// The oldest of its runs that is of a backfill.
    pub fn backfill_run(&self) -> Option<RunId> {
        let mut runs =
            self.active.iter().filter(|(_, pending)| pending.trigger == Trigger::Backfill);
        runs.next().map(|(run, _)| *run)
    }

    /// Its other runs, for which its overlap policy skips, queues or replaces.
    pub fn running(&self) -> impl Iterator<Item = (RunId, Trigger)> + '_ {
        let runs = self.active.iter().map(|(run, pending)| (*run, pending.trigger));
        runs.filter(|(_, trigger)| *trigger != Trigger::Backfill)
    }
}

/// The states of its ticks.
impl Schedule {
    /// The states of its ticks.
    pub fn tick_states(&self) -> Cow<'_, TickStates> {
        match &self.states {
            Some(states) => Cow::Borrowed(&**states),
            None => Cow::Owned(self.initial_states()),
        }
    }

    /// The changes of its ticks of which the ticks that build on them do not know yet.
    pub fn renewals(&self) -> &[Renewal] {
        self.states.as_ref().map_or(&[], |states| &states.renewals)
    }

    /// The tick that does not run because its day had its tick before an edit.
    pub fn omitted_ms(&self) -> Option<u64> {
        Some(self.states.as_ref()?.omitted_ms).filter(|at_ms| *at_ms > self.until_ms)
    }

    /// Whether a tick in this range has been due or has run, apart from those of `schedule run`.
    pub fn has_had_tick(&self, times: RangeInclusive<u64>) -> bool {
        let states = self.tick_states();
        let mut results = states.results.within(times.clone());
        results.any(|span| span.result != TickResult::BeforeJob)
            || self.ticks_in_progress().range(times).next().is_some()
    }

    /// Whether none of its ticks waits, runs or has just changed.
    pub fn is_at_rest(&self) -> bool {
        let states = self.tick_states();
        states.runs.is_empty() && states.renewals.is_empty() && self.queued().next().is_none()
    }

    /// Keeps the states of its ticks from now on.
    pub(crate) fn begin_states(&mut self) {
        if self.states.is_none() {
            self.states = Some(Box::new(self.initial_states()));
        }
    }

    /// What a schedule knows that has not kept any result yet.
    fn initial_states(&self) -> TickStates {
        let runs = self.active.iter().map(|(run, pending)| TickRun {
            run: run.0,
            tick_ms: pending.tick.at_ms,
            is_manual: pending.trigger == Trigger::Manual,
            ..TickRun::default()
        });
        TickStates { known_after_ms: self.until_ms, runs: runs.collect(), ..TickStates::default() }
    }

    /// Its ticks that have no run yet, for whatever reason.
    pub fn queued(&self) -> impl Iterator<Item = &PendingTick> {
        self.blocked.iter().chain(self.waiting.iter()).chain(self.backfill.iter())
    }

    /// Its ticks that are in the state `failed`, as far as it knows without history.
    pub fn failed_ticks(&self) -> TickSpans {
        let states = self.tick_states();
        let mut failed = states.results.clone();
        let manual =
            states.manual_results.iter().filter(|span| span.result.state() == TickState::Failed);
        let manual = manual.flat_map(|span| span.ticks().rev().take(Schedule::FAILED_MAX));
        let remembered = self.unrepaired().map(|one| one.of.tick.at_ms);
        for at_ms in remembered.filter(|at_ms| *at_ms <= states.known_after_ms).chain(manual) {
            if !failed.find(at_ms).is_some_and(|span| span.is_exact()) {
                failed
                    .set(at_ms, states.manual_results.result(at_ms).unwrap_or(TickResult::Failed));
            }
        }

        let running =
            states.runs.iter().filter(|live| !live.is_superseded).map(|live| live.tick_ms);
        for at_ms in running.chain(self.queued().map(|pending| pending.tick.at_ms)) {
            if failed.result(at_ms).is_some_and(|result| result.state() == TickState::Failed) {
                failed.set(at_ms, TickResult::Missed);
            }
        }
        failed.keep_failed();
        failed
    }

    /// The latest of those, Unix milliseconds.
    pub fn latest_failure_ms(&self) -> Option<u64> {
        self.failed_ticks().iter().next_back().map(|span| span.last_ms)
    }

    /// The ticks that wait or run, apart from those of `schedule run`.
    pub fn ticks_in_progress(&self) -> BTreeSet<u64> {
        let states = self.tick_states();
        let running = states.runs.iter().filter(|live| !live.is_manual && !live.is_superseded);
        let queued = self.queued().filter(|pending| pending.trigger != Trigger::Manual);
        queued.map(|pending| pending.tick.at_ms).chain(running.map(|live| live.tick_ms)).collect()
    }
}
