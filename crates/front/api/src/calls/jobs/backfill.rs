//! The call that runs past ticks of a schedule, and of the jobs that wait for it.

use model::{Cause, Hinted, JobId};
use node_services::Refused;
use node_services::jobs::{BackfillOptions, BackfillPlan, BackfillScope, CanceledBackfill};
use node_services::query::jobs::FoundJob;
use node_services::query::ticks::{Downstream, Selection, Wanted};
use proto::api::{BackfillScheduleRequest, BackfillScheduleResponse, DownstreamBackfill};
use proto::peer::DroppedTicks;

use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::reply::refusal::invalid;

impl Service {
    pub(crate) async fn backfill_schedule(
        &self,
        caller: &Caller,
        request: BackfillScheduleRequest,
    ) -> Result<BackfillScheduleResponse, Refused> {
        self.backfill_unless_since(caller, request, None).await
    }

    /// The same without the ticks that a backfill has started since then, for a request that may be a repetition.
    pub(crate) async fn backfill_unless_since(
        &self,
        caller: &Caller,
        request: BackfillScheduleRequest,
        unless_since_ms: Option<u64>,
    ) -> Result<BackfillScheduleResponse, Refused> {
        let BackfillScheduleRequest { missed, failed, unfinished, parallel, dry_run, .. } = request;
        if parallel > model::definition::limits::BACKFILL_PARALLEL_MAX {
            return Err(invalid("parallel: must be at most 100"));
        }

        let (id, name) = JobId::parse_with_schedule(&request.schedule).map_err(invalid)?;
        let found = self.startable_job(caller, &id).await?;
        let position = found.position(name)?;
        let because = caller.cause(&request.actor, request.reason)?;
        check_params(&found, name, &request.params)?;
        let handle = self.handle_for(caller);
        let schedules = handle.schedules();

        if request.cancel && dry_run {
            let planned = schedules.plan_cancel(&found, position, because).await?;
            return Ok(cancel_response(found.label(position), planned));
        }
        if request.cancel {
            let canceled = schedules.cancel_backfill(&found, position, because).await?;
            return Ok(cancel_response(found.label(position), canceled));
        }

        let scope = BackfillScope {
            range: request.from_ms..=request.to_ms,
            wanted: Wanted { missed, failed, unfinished },
            params: &request.params,
            has_downstream: request.downstream,
            unless_since_ms,
        };
        let plan = schedules.plan_backfill(&found, position, scope).await?;
        check_downstream(caller, &plan.downstream)?;
        let answer = response(found.label(position), &plan);
        if dry_run {
            return Ok(answer);
        }

        // These ticks are queued first, so that the others wait for their new runs.
        if !plan.messages.is_empty() {
            let options = BackfillOptions {
                parallel,
                params: request.params,
                starts_jobs: request.downstream,
            };
            schedules.backfill(&found, position, plan.messages, options, because.clone()).await?;
        }
        self.queue_downstream(caller, plan.downstream, parallel, &because).await?;
        Ok(answer)
    }

    async fn queue_downstream(
        &self,
        caller: &Caller,
        parts: Vec<Downstream>,
        parallel: u32,
        because: &Cause,
    ) -> Result<(), Refused> {
        let handle = self.handle_for(caller);
        let schedules = handle.schedules();
        for Downstream { found, position, messages, .. } in parts {
            if messages.is_empty() {
                continue;
            }
            let options = BackfillOptions { parallel, params: Vec::new(), starts_jobs: true };
            let queued = schedules.backfill(&found, position, messages, options, because.clone());
            if let Err(refused) = queued.await {
                // As a conflict it keeps clients from repeating the part that is queued.
                let label = found.label(position);
                return Err(Refused::Conflict(Hinted::new(
                    format!("the backfill is queued only for the jobs before `{label}`: {refused}"),
                    format!("backfill `{label}` and the other jobs separately"),
                )));
            }
        }
        Ok(())
    }
}

/// Checks that the caller may start each job that the backfill would queue ticks of. A paused schedule
/// runs only for somebody who names it.
fn check_downstream(caller: &Caller, parts: &[Downstream]) -> Result<(), Refused> {
    let one_by_one = "backfill each job by its name, without `--downstream`";
    for Downstream { found, position, .. } in parts.iter().filter(|part| !part.messages.is_empty())
    {
        let id = &found.id;
        if !caller.may_change(&found.job.owner) {
            let why = format!("the job `{id}` downstream belongs to `{}`", found.job.owner);
            return Err(Refused::Forbidden(Hinted::new(why, one_by_one)));
        }
        if found.job.schedules[*position].paused.is_some() {
            let why = format!("the schedule `{}` downstream is paused", found.label(*position));
            return Err(Refused::Conflict(Hinted::new(why, format!("resume it, or {one_by_one}"))));
        }
        caller.require_rights_of(&found.definition.job, &format!("the job `{id}`"))?;
    }
    Ok(())
}

fn response(schedule: String, plan: &BackfillPlan) -> BackfillScheduleResponse {
    let DownstreamBackfill { schedule, ticks_ms, offsets_s, left_out, succeeded } =
        part(schedule, &plan.selection);
    let part_of = |one: &Downstream| part(one.found.label(one.position), &one.selection);
    let downstream = plan.downstream.iter().map(part_of).collect();
    BackfillScheduleResponse {
        ticks_ms,
        dropped: 0,
        offsets_s,
        schedule,
        left_out,
        succeeded,
        downstream,
        warnings: plan.warnings.clone(),
    }
}

fn cancel_response(schedule: String, canceled: CanceledBackfill) -> BackfillScheduleResponse {
    let CanceledBackfill { dropped, downstream, warnings } = canceled;
    let part = |DroppedTicks { schedule, ticks_ms, offsets_s }| DownstreamBackfill {
        schedule,
        ticks_ms,
        offsets_s,
        ..Default::default()
    };
    let downstream = downstream.into_iter().map(part).collect();
    BackfillScheduleResponse { schedule, dropped, downstream, warnings, ..Default::default() }
}

fn part(schedule: String, selection: &Selection) -> DownstreamBackfill {
    DownstreamBackfill {
        schedule,
        ticks_ms: selection.ticks.iter().map(|tick| tick.at_ms).collect(),
        offsets_s: selection.ticks.iter().map(|tick| tick.offset_s).collect(),
        left_out: selection.left_out.len() as u64,
        succeeded: selection.succeeded,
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
