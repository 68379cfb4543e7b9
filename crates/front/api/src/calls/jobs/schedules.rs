//! The calls for schedules.

use std::ops::RangeInclusive;

use model::{Hinted, JobId, Role, Sight};
use node_services::query::Outline;
use node_services::query::jobs::{FoundJob, sight_of_job};
use node_services::{Refused, TickFilter};
use proto::api::*;
use timetable::Zones;

use super::after;
use crate::auth::caller::Caller;
use crate::calls::access::audit::{position, position_text};
use crate::calls::{Service, page_limit};
use crate::reply::refusal::invalid;

/// The waiting ticks that come with a ledger.
const WAITING_MAX: usize = 100;

impl Service {
    pub(crate) async fn list_schedules(
        &self,
        caller: &Caller,
        request: ListSchedulesRequest,
    ) -> Result<ListSchedulesResponse, Refused> {
        caller.require_role(Role::Viewer, "list schedules")?;
        let schedules = self.handle.schedules();
        let ListSchedulesResponse { schedules, next_after, .. } = match request.schedule.as_str() {
            "" => schedules.list(after(&request.after)?, page_limit(request.limit)).await?,
            schedule => {
                let (id, name) = JobId::parse_with_schedule(schedule).map_err(invalid)?;
                ListSchedulesResponse {
                    schedules: schedules.of_job(&id, name).await?,
                    ..Default::default()
                }
            }
        };
        let seen = |one: ScheduleStatus| {
            let sight = self.sight_of_job(caller, &one.job);
            one.seen(sight)
        };
        Ok(ListSchedulesResponse {
            schedules: schedules.into_iter().map(seen).collect(),
            next_after,
            time_fault: self.handle.cluster_time().fault(),
        })
    }

    pub(super) fn sight_of_job(&self, caller: &Caller, job: &str) -> Sight {
        sight_of_job(&self.handle.state().applied_view(), &caller.observer(), job)
    }

    pub(crate) async fn list_ticks(
        &self,
        caller: &Caller,
        request: ListTicksRequest,
    ) -> Result<ListTicksResponse, Refused> {
        caller.require_role(Role::Viewer, "read the ledger of a schedule")?;
        let (job, name) = JobId::parse_with_schedule(&request.schedule).map_err(invalid)?;
        let sight = self.sight_of_job(caller, job.as_str());
        let before = position("cursor", &request.cursor)?;
        let waiting_ticks = match before {
            None => self.handle.schedules().waiting_ticks(&job, name, WAITING_MAX).await?,
            Some(_) => Vec::new(),
        };

        let filter = TickFilter { job, schedule: name.map(str::to_owned) };
        let limit = page_limit(request.limit);
        let (ticks, next, damaged) = self.handle.schedules().ticks(filter, before, limit).await?;
        Ok(ListTicksResponse {
            ticks: ticks.seen(sight),
            next_cursor: position_text(next),
            damaged,
            waiting_ticks,
        })
    }

    pub(crate) async fn pause_schedule(
        &self,
        caller: &Caller,
        request: PauseScheduleRequest,
    ) -> Result<PauseScheduleResponse, Refused> {
        self.pause_or_resume(caller, request, false).await
    }

    pub(crate) async fn resume_schedule(
        &self,
        caller: &Caller,
        request: PauseScheduleRequest,
    ) -> Result<PauseScheduleResponse, Refused> {
        self.pause_or_resume(caller, request, true).await
    }

    async fn pause_or_resume(
        &self,
        caller: &Caller,
        request: PauseScheduleRequest,
        resume: bool,
    ) -> Result<PauseScheduleResponse, Refused> {
        let PauseScheduleRequest { schedule, reason, actor } = request;
        let (id, name) = JobId::parse_with_schedule(&schedule).map_err(invalid)?;
        let found = self.own_job(caller, &id, if resume { "resume" } else { "pause" }).await?;
        // An operator may end any pause, since they may begin any.
        if resume && !caller.may_change_all() {
            caller.require_rights_of(&found.definition.job, &format!("the job `{id}`"))?;
        }
        let handle = self.handle_for(caller);
        handle.schedules().pause(&found, name, resume, caller.cause(&actor, reason)?).await?;
        Ok(PauseScheduleResponse { schedules: handle.schedules().of_job(&id, name).await? })
    }

    pub(crate) async fn run_schedule(
        &self,
        caller: &Caller,
        request: RunScheduleRequest,
    ) -> Result<RunScheduleResponse, Refused> {
        let RunScheduleRequest { schedule, force, reason, actor } = request;
        let (id, name) = JobId::parse_with_schedule(&schedule).map_err(invalid)?;
        let found = self.startable_job(caller, &id).await?;
        let because = caller.cause(&actor, reason)?;
        let record = self.handle_for(caller).schedules().run(&found, name, force, because).await?;
        Ok(RunScheduleResponse { record: record.as_ref().map(Into::into) })
    }

    /// The response to a call of `run_schedule` at `since_ms` or later, if there has been one.
    pub(crate) async fn tick_requested(
        &self,
        caller: &Caller,
        schedule: &str,
        since_ms: u64,
    ) -> Result<Option<RunScheduleResponse>, Refused> {
        let (id, name) = JobId::parse_with_schedule(schedule).map_err(invalid)?;
        let found = self.startable_job(caller, &id).await?;
        let earlier = self.handle.schedules().requested_since(&found, name, since_ms).await?;
        Ok(earlier.map(|record| RunScheduleResponse { record: record.as_ref().map(Into::into) }))
    }

    pub(crate) async fn list_tick_states(
        &self,
        caller: &Caller,
        request: ListTickStatesRequest,
    ) -> Result<ListTickStatesResponse, Refused> {
        caller.require_role(Role::Viewer, "list the ticks of a schedule")?;
        let ListTickStatesRequest { schedule, from_ms, to_ms, limit } = request;
        let (id, name) = JobId::parse_with_schedule(&schedule).map_err(invalid)?;
        let to_ms = if to_ms == 0 { u64::MAX } else { to_ms };
        if from_ms > to_ms {
            return Err(invalid("from: must not be after `to`"));
        }
        self.handle.schedules().tick_states(&id, name, from_ms..=to_ms, page_limit(limit)).await
    }

    pub(crate) async fn mark_ticks(
        &self,
        caller: &Caller,
        request: MarkTicksRequest,
    ) -> Result<MarkTicksResponse, Refused> {
        let MarkTicksRequest { schedule, from_ms, to_ms, reason, actor, downstream } = request;
        let (id, name) = JobId::parse_with_schedule(&schedule).map_err(invalid)?;
        let found = self.own_job(caller, &id, "mark the ticks of").await?;
        if reason.trim().is_empty() {
            return Err(invalid("reason: must say why the ticks count as done"));
        }
        if from_ms == 0 || from_ms > to_ms {
            return Err(invalid("from: must be a time that is not after `to`"));
        }

        let because = caller.cause(&actor, reason)?;
        let handle = self.handle_for(caller);
        let parts =
            handle.schedules().plan_marks(&found, name, from_ms..=to_ms, downstream).await?;
        if let Some(other) =
            parts.iter().map(|part| &part.found).find(|of| !caller.may_change(&of.job.owner))
        {
            return Err(Refused::Forbidden(Hinted::new(
                format!("the job `{}` downstream belongs to `{}`", other.id, other.job.owner),
                "mark the ticks of each job by its name, without `--downstream`",
            )));
        }
        Ok(MarkTicksResponse { ticks: handle.schedules().mark(&parts, because).await? })
    }

    /// A range of ticks, from texts that are read in the zone of the schedule. With `by_period` they name the time
    /// that the ticks cover.
    pub(crate) async fn local_range(
        &self,
        caller: &Caller,
        schedule: &str,
        from: Option<&str>,
        to: Option<&str>,
        by_period: bool,
    ) -> Result<RangeInclusive<u64>, Refused> {
        let (id, name) = JobId::parse_with_schedule(schedule).map_err(invalid)?;
        caller.require_role(Role::Viewer, "look at a schedule")?;
        let found = self.handle.jobs().find(&id, None).await?;
        let periods = found.periods(found.position(name)?, &mut Zones::default())?;
        let zone = &periods.timetable().calendar().zone;
        let range = timetable::parse_range(from, to, zone, system::now_ms()).map_err(invalid)?;
        Ok(if by_period { periods.ticks_for(range) } else { range })
    }

    /// A job whose schedules the caller may start.
    pub(super) async fn startable_job(
        &self,
        caller: &Caller,
        id: &JobId,
    ) -> Result<FoundJob, Refused> {
        let found = self.own_job(caller, id, "run the schedule of").await?;
        caller.require_rights_of(&found.definition.job, &format!("the job `{id}`"))?;
        Ok(found)
    }
}
