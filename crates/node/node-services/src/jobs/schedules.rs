//! The schedules of registered jobs: their status and ledger, pauses, and ticks on request.

use std::ops::RangeInclusive;

use history::{History, Position, TickFilter};
use model::{Cause, JobId, Refused, TickRecord, Trigger};
use node_cluster::commit::{Committer, unexpected};
use node_cluster::read::StateReader;
use proto::api;
use proto::record::{self, DueTick, command::Kind};
use query::jobs::{FoundJob, tick_status};
use query::ledger::{ledger_page, mark_if_premature};
use query::ticks::{Marks, Ticks};
use query::{HistoryReader, StatusCache, tick_summary};
use state_machine::Answer;
use system::blocking::in_place;
use system::{now_ms, now_s};
use timetable::{Periods, Zones};

/// An earlier request for a tick is searched within this many entries of the ledger.
const REQUESTS_WITHIN: usize = 1_000;

/// Reads and changes schedules.
#[derive(Clone, Copy)]
pub struct Schedules<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
    pub(crate) history: &'a HistoryReader,
}

/// A page of a ledger, the position of the next one, and the number of damaged sections.
type TickPage = (Vec<api::TickStatus>, Option<Position>, u64);

impl Schedules<'_> {
    /// The schedules of at most `limit` jobs after this one.
    pub async fn list(
        &self,
        after: Option<JobId>,
        limit: usize,
    ) -> Result<api::ListSchedulesResponse, Refused> {
        let view = self.state.view().await?;
        let list = |history: &History| {
            let mut rest = view
                .state
                .jobs()
                .after(after)
                .filter(|(_, job)| !job.schedules.is_empty())
                .peekable();
            let mut page = api::ListSchedulesResponse::default();
            let mut cache = StatusCache::default();
            while let Some((id, job)) = rest.next_if(|_| page.schedules.len() < limit) {
                let found = FoundJob::current(id, job);
                let status = |position| found.schedule_status(&view, history, position, &mut cache);
                page.schedules.extend((0..job.schedules.len()).map(status));
                page.next_after =
                    if rest.peek().is_some() { id.to_string() } else { String::new() };
            }
            page
        };
        Ok(self.history.read(list).await)
    }

    /// The schedule of a job with this name, or all of them.
    pub async fn of_job(
        &self,
        id: &JobId,
        name: Option<&str>,
    ) -> Result<Vec<api::ScheduleStatus>, Refused> {
        let view = self.state.view().await?;
        let found = FoundJob::find(&view, id, None)?;
        let positions = found.positions(name)?;
        let mut cache = StatusCache::default();
        let status = |history: &History| {
            positions.map(|at| found.schedule_status(&view, history, at, &mut cache)).collect()
        };
        Ok(self.history.read(status).await)
    }

    /// At most `limit` entries of the ledger before this position, latest first.
    pub async fn ticks(
        &self,
        filter: TickFilter,
        before: Option<Position>,
        limit: usize,
    ) -> Result<TickPage, Refused> {
        let view = self.state.view().await?;
        self.history.require_complete()?;
        let read = |history: &History| {
            let mut page = ledger_page(&view, history, &filter, before, limit);
            for (_, record) in &mut page.records {
                mark_if_premature(record, now_ms());
            }
            let ticks = page.records.iter().map(|(_, record)| tick_status(&view, history, record));
            let mut ticks: Vec<_> = ticks.collect();
            if let Ok(found) = FoundJob::find(&view, &filter.job, None) {
                tick_summary::add_states(&view, history, &found, &mut ticks);
            }
            (ticks, page.next, page.damaged)
        };
        let page = self.history.read(read).await;
        if before.is_none() && page.0.is_empty() && page.1.is_none() {
            // Nothing is known about it, unless it is registered.
            FoundJob::find(&view, &filter.job, None)?.positions(filter.schedule.as_deref())?;
        }
        Ok(page)
    }

    /// Pauses or resumes the schedule with this name, or all of the job.
    pub async fn pause(
        &self,
        found: &FoundJob,
        name: Option<&str>,
        resume: bool,
        because: Cause,
    ) -> Result<(), Refused> {
        found.positions(name)?;
        let pause = record::PauseSchedule {
            job: found.id.to_string(),
            schedule: name.unwrap_or_default().to_owned(),
            owner: found.job.owner.to_string(),
            resume,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        self.committer.commit_done(Kind::PauseSchedule(pause)).await
    }

    /// Starts a tick now. Returns its entry of the ledger, unless it waits.
    pub async fn run(
        &self,
        found: &FoundJob,
        name: Option<&str>,
        force: bool,
        because: Cause,
    ) -> Result<Option<TickRecord>, Refused> {
        let position = found.position(name)?;
        let periods = found.periods(position, &mut Zones::default())?;
        let run = record::RunSchedule {
            job: found.id.to_string(),
            schedule: found.job.schedules[position].name.to_string(),
            owner: found.job.owner.to_string(),
            tick: Some(manual_tick(&periods, now_s() * 1_000)),
            force,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        match self.committer.commit(Kind::RunSchedule(run)).await? {
            Answer::TickDecided(record) => Ok(Some(*record)),
            Answer::TickWaits => Ok(None),
            other => Err(unexpected(other)),
        }
    }

    /// What [`Self::run`] has returned, or would by now, for a tick that was requested at `since_ms` or later.
    /// `None` if there is no such tick.
    pub async fn requested_since(
        &self,
        found: &FoundJob,
        name: Option<&str>,
        since_ms: u64,
    ) -> Result<Option<Option<TickRecord>>, Refused> {
        let view = self.state.view().await?;
        let found = FoundJob::find(&view, &found.id, None)?;
        let schedule = &found.job.schedules[found.position(name)?];
        // A requested tick has a whole second.
        let since_ms = since_ms - since_ms % 1_000;
        let is_wanted = |trigger, at_ms| trigger == Trigger::Manual && at_ms >= since_ms;
        if schedule.queued().any(|pending| is_wanted(pending.trigger, pending.tick.at_ms)) {
            return Ok(Some(None));
        }

        self.history.require_complete()?;
        let schedule = Some(schedule.name.to_string());
        let filter = TickFilter { job: found.id.clone(), schedule };
        let read = |history: &History| ledger_page(&view, history, &filter, None, REQUESTS_WITHIN);
        let mut records = self.history.read(read).await.records.into_iter().map(|(_, one)| one);
        Ok(records.find(|record| is_wanted(record.trigger, record.tick.at_ms)).map(Some))
    }

    /// The latest `limit` ticks of a range with their states.
    pub async fn tick_states(
        &self,
        id: &JobId,
        name: Option<&str>,
        range: RangeInclusive<u64>,
        limit: usize,
    ) -> Result<api::ListTickStatesResponse, Refused> {
        let view = self.state.view().await?;
        let found = FoundJob::find(&view, id, None)?;
        let position = found.position(name)?;
        let list = |history: &History| {
            tick_summary::list(&view, history, &found, position, range, limit + 1)
        };
        let mut ticks = self.history.read(list).await?;

        let next_to_ms = ticks.get(limit).map_or(0, |tick| tick.tick_ms);
        ticks.truncate(limit);
        let add_runs = |history: &History| {
            tick_summary::add_failed_runs(history, &found, position, &mut ticks)
        };
        self.history.read(add_runs).await;
        Ok(api::ListTickStatesResponse { ticks, next_to_ms })
    }

    /// Up to `limit` ticks of the schedule with this name, or of all, that wait for other ticks or for
    /// quota. A job or a schedule that does not exist has none.
    pub async fn waiting_ticks(
        &self,
        id: &JobId,
        name: Option<&str>,
        limit: usize,
    ) -> Result<Vec<api::TickSummary>, Refused> {
        let view = self.state.view().await?;
        let Some(job) = view.state.jobs().get(id) else { return Ok(Vec::new()) };
        if job.schedules.iter().all(|schedule| schedule.queued().next().is_none()) {
            return Ok(Vec::new());
        }

        let found = FoundJob::current(id, job);
        let positions = found.positions(name).unwrap_or_default();
        Ok(in_place(|| tick_summary::waiting(&view, &found, positions, limit)))
    }

    /// The first of these entries of a job's ledger whose wait has expired, and whose tick has not run since.
    pub async fn expired_wait(
        &self,
        id: &JobId,
        entries: &[api::TickStatus],
    ) -> Option<api::TickSummary> {
        let view = self.state.applied_view();
        let found = FoundJob::find(&view, id, None).ok()?;
        let find = |history: &History| {
            entries.iter().find_map(|entry| tick_summary::expired(&view, history, &found, entry))
        };
        self.history.read(find).await
    }

    /// The ticks that a mark of a range would take, in its schedule and then in those downstream.
    pub async fn plan_marks(
        &self,
        found: &FoundJob,
        name: Option<&str>,
        range: RangeInclusive<u64>,
        has_downstream: bool,
    ) -> Result<Vec<Marks>, Refused> {
        let view = self.state.view().await?;
        let position = found.position(name)?;
        let select = |history: &History| {
            Ticks::new(&view, history, found, position)?.marks(range, has_downstream)
        };
        let mut parts = self.history.read(select).await?;
        parts.retain(|part| !part.ticks.is_empty());
        Ok(parts)
    }

    /// Marks ticks as done, and returns them.
    pub async fn mark(
        &self,
        parts: &[Marks],
        because: Cause,
    ) -> Result<Vec<api::TickSummary>, Refused> {
        // Downstream first, or the marks would release the ticks that wait for them.
        for Marks { found, position, messages, is_ahead, .. } in parts.iter().rev() {
            let mark = record::MarkTicks {
                job: found.id.to_string(),
                schedule: found.job.schedules[*position].name.to_string(),
                owner: found.job.owner.to_string(),
                ticks: messages.clone(),
                is_ahead: *is_ahead,
                because: Some(because.clone().into()),
                from: self.committer.source(),
            };
            self.committer.commit_done(Kind::MarkTicks(mark)).await?;
        }

        let mut marked = Vec::new();
        for part in parts {
            let label = part.found.label(part.position);
            marked.extend(part.ticks.iter().rev().map(|tick| tick_summary::summary(&label, tick)));
        }
        Ok(marked)
    }
}

/// The tick of `schedule run` at an instant.
fn manual_tick(periods: &Periods, at_ms: u64) -> DueTick {
    let period = periods.of(at_ms);
    DueTick {
        at_ms,
        offset_s: periods.timetable().calendar().zone.offset_s(at_ms),
        trigger: Trigger::Manual.to_string(),
        period_start_ms: period.start_ms,
        period_end_ms: period.end_ms,
        ..DueTick::default()
    }
}
