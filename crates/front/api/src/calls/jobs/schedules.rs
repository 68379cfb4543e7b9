//! The calls for schedules.

use std::ops::RangeInclusive;

use model::{JobId, Role, Sight};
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
        let filter = TickFilter { job, schedule: name.map(str::to_owned) };
        let before = position("cursor", &request.cursor)?;
        let limit = page_limit(request.limit);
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
        let found = self.startable_job(caller, &id).await?;
        let because = caller.cause(&actor, reason)?;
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
            failed,
            params,
        } = request;
        if parallel > model::definition::limits::BACKFILL_PARALLEL_MAX {
            return Err(invalid("parallel: must be at most 100"));
        }

        let (id, name) = JobId::parse_with_schedule(&schedule).map_err(invalid)?;
        let found = self.startable_job(caller, &id).await?;
        let because = caller.cause(&actor, reason)?;
        let handle = self.handle_for(caller);
        let schedules = handle.schedules();

        let mut ticks = Vec::new();
        if !(cancel || missed || failed) {
            ticks = schedules.past_ticks(&found, name, from_ms, to_ms)?;
        }
        if missed && !cancel {
            ticks = schedules.missed_ticks(&found, name, from_ms..=to_ms).await?;
        }
        if failed && !cancel {
            ticks.extend(schedules.failed_ticks(&found, name, from_ms..=to_ms)?);
            ticks.sort_by_key(|tick| tick.at_ms);
            ticks.dedup_by_key(|tick| tick.at_ms);
            schedules.require_earlier_params(&found, name, &ticks, &params).await?;
        }
        check_params(&found, name, &params)?;

        let (ticks_ms, offsets_s) = ticks.iter().map(|tick| (tick.at_ms, tick.offset_s)).unzip();
        let dropped = if !dry_run && (cancel || !ticks.is_empty()) {
            schedules.backfill(&found, name, ticks, parallel, params, because).await?
        } else {
            0
        };
        Ok(BackfillScheduleResponse { ticks_ms, dropped, offsets_s })
    }

    /// The range of a backfill, from texts that are read in the zone of the schedule.
    pub(crate) async fn local_range(
        &self,
        caller: &Caller,
        schedule: &str,
        from: Option<&str>,
        to: Option<&str>,
    ) -> Result<RangeInclusive<u64>, Refused> {
        let (id, name) = JobId::parse_with_schedule(schedule).map_err(invalid)?;
        let found = self.startable_job(caller, &id).await?;
        let timetable = found.timetable(found.position(name)?, &mut Zones::default())?;
        timetable::parse_range(from, to, &timetable.calendar().zone, system::now_ms())
            .map_err(invalid)
    }

    /// A job whose schedules the caller may start.
    async fn startable_job(&self, caller: &Caller, id: &JobId) -> Result<FoundJob, Refused> {
        let found = self.own_job(caller, id, "run the schedule of").await?;
        caller.require_rights_of(&found.definition.job, &format!("the job `{id}`"))?;
        Ok(found)
    }
}

/// Refuses parameters with which no tick could run.
fn check_params(
    found: &FoundJob,
    name: Option<&str>,
    params: &[proto::job::Variable],
) -> Result<(), Refused> {
    if params.is_empty() {
        return Ok(());
    }
    if params.len() > found.definition.params.len().max(1) {
        return Err(invalid(format!(
            "params: `{}` has only {}",
            found.id,
            found.definition.params.len()
        )));
    }
    let params = Vec::from_iter(params.iter().map(|one| (one.name.clone(), one.value.clone())));
    let spec = found.definition.schedules[found.position(name)?].with_params(params.iter());
    let now = timetable::moment(&found.definition, system::now_ms());
    found.definition.instantiate_tick(&spec, now).map(drop).map_err(Refused::InvalidJob)
}
