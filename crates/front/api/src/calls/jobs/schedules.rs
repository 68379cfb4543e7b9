//! The calls for schedules.

use model::{JobId, Role, Sight};
use node_services::query::Outline;
use node_services::query::jobs::{FoundJob, sight_of_job};
use node_services::{Refused, TickFilter};
use proto::api::*;

use super::after;
use crate::auth::caller::Caller;
use crate::calls::access::audit::{position, position_text};
use crate::calls::{Service, page_limit};
use crate::reply::refusal::invalid;

impl Service {
    pub(crate) async fn list_schedules(
        &self,
        caller: &Caller,
        request: ListSchedulesRequest,
    ) -> Result<ListSchedulesResponse, Refused> {
        caller.require_role(Role::Viewer, "list schedules")?;
        let schedules = self.handle.schedules();
        let ListSchedulesResponse { schedules, next_after } = match request.schedule.as_str() {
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
        let filter = TickFilter { job, schedule: name.map(str::to_owned) };
        let (before, limit) = (position("cursor", &request.cursor)?, page_limit(request.limit));
        let (ticks, next, damaged) = self.handle.schedules().ticks(filter, before, limit).await?;
        Ok(ListTicksResponse {
            ticks: ticks.seen(sight),
            next_cursor: position_text(next),
            damaged,
        })
    }

    pub(crate) async fn pause_schedule(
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
        let (found, because) =
            (self.startable_job(caller, &id).await?, caller.cause(&actor, reason)?);
        let record = self.handle_for(caller).schedules().run(&found, name, force, because).await?;
        Ok(RunScheduleResponse { record: record.as_ref().map(Into::into) })
    }

    pub(crate) async fn backfill_schedule(
        &self,
        caller: &Caller,
        request: BackfillScheduleRequest,
    ) -> Result<BackfillScheduleResponse, Refused> {
        let BackfillScheduleRequest {
            schedule,
            from_ms,
            to_ms,
            dry_run,
            cancel,
            reason,
            actor,
            missed,
            parallel,
        } = request;
        if parallel > model::definition::limits::BACKFILL_PARALLEL_MAX {
            return Err(invalid("parallel: must be at most 100"));
        }
        let (id, name) = JobId::parse_with_schedule(&schedule).map_err(invalid)?;
        let (found, because) =
            (self.startable_job(caller, &id).await?, caller.cause(&actor, reason)?);
        let handle = self.handle_for(caller);
        let ticks = match cancel {
            true => Vec::new(),
            false if missed => {
                handle.schedules().missed_ticks(&found, name, from_ms..=to_ms).await?
            }
            false => handle.schedules().past_ticks(&found, name, from_ms, to_ms)?,
        };
        let ticks_ms = ticks.iter().map(|tick| tick.at_ms).collect();
        let dropped = match !dry_run && (cancel || !ticks.is_empty()) {
            true => handle.schedules().backfill(&found, name, ticks, parallel, because).await?,
            false => 0,
        };
        Ok(BackfillScheduleResponse { ticks_ms, dropped })
    }

    /// A job whose schedules the caller may start.
    async fn startable_job(&self, caller: &Caller, id: &JobId) -> Result<FoundJob, Refused> {
        let found = self.own_job(caller, id, "run the schedule of").await?;
        caller.require_rights_of(&found.definition.job, &format!("the job `{id}`"))?;
        Ok(found)
    }
}
