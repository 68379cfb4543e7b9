//! The last day, the queue, usage over time, and the search.

use axum::Json;
use axum::extract::State;
use json::{
    FailingJob, Found, Hour, Overview, Queue, QueueGroup, QueuedTask, Resources, UsageSeries,
    WaitingApproval,
};
use model::instant::rfc3339_ms;
use node_services::query::sharing;
use node_services::query::summary::{self, HOUR_MS, Request, Waiting};
use serde::Deserialize;
use system::now_ms;
use utoipa::IntoParams;

use crate::auth::caller::Caller;
use crate::reply::problem::Problem;
use crate::rest::query::instant;
use crate::rest::request::Params;
use crate::rest::state::Rest;

const TEXT_BYTES_MAX: usize = 1 << 10;
const STEPS_MAX: u64 = 200;

/// Count the runs and missed ticks of the last day, and list items that need attention
#[utoipa::path(get, path = "/v1/overview", tag = "runs", operation_id = "get_overview",
    responses((status = 200, description = "The last day", body = Overview)))]
pub(in crate::rest) async fn overview(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<Json<Overview>, Problem> {
    let runs = rest.service.handle.runs();
    let day = runs
        .read(|view, history| {
            Ok(summary::day(view, history, now_ms()).seen_by(view, &caller.observer()))
        })
        .await?;

    let hours = day.hours.iter().zip(0..).map(|(counts, hour)| Hour {
        at: rfc3339_ms(day.since_ms + hour * HOUR_MS),
        counts: counts.iter().map(|(state, runs)| (state.to_string(), *runs)).collect(),
    });
    let failing = day.failing.into_iter().map(|one| FailingJob {
        job: one.job.map(|job| job.to_string()),
        registered: one.is_registered,
        latest: json::Run::from(&one.latest),
        summary: one.summary,
        failures: one.failures,
        since: rfc3339_ms(one.since_ms),
        last_success: one.last_success.map(|run| run.0),
    });
    let me = caller.resolve_actor("")?;
    let approvals =
        day.approvals.into_iter().map(|approval| waiting_approval(&caller, &me, approval));

    Ok(Json(Overview {
        failing: failing.collect(),
        approvals: approvals.collect(),
        since: rfc3339_ms(day.since_ms),
        hours: hours.collect(),
        ticks_missed: day.ticks_missed,
        missed: day.missed.iter().map(Into::into).collect(),
        late: day.late.iter().map(Into::into).collect(),
        expiring: day.expiring.iter().map(Into::into).collect(),
        backfills: day.backfills.iter().map(Into::into).collect(),
        unfinished: day.unfinished.iter().map(Into::into).collect(),
        complete: day.is_complete,
    }))
}

/// An approval as the caller sees it, who acts as `me`.
fn waiting_approval(caller: &Caller, me: &str, approval: summary::Approval) -> WaitingApproval {
    let may_approve = match &approval.approvers {
        Some(approvers) => caller.is_approver(me, approvers, &approval.owner, &approval.actor),
        None => caller.may_change(&approval.owner),
    };
    let sees_question =
        may_approve || caller.sight_of_owner(&approval.owner) == model::Sight::Details;

    let non_empty = |text: String| Some(text).filter(|text| !text.is_empty());
    WaitingApproval {
        run: approval.run.0,
        name: non_empty(approval.name),
        owner: approval.owner,
        task: approval.task,
        question: if sees_question { non_empty(approval.question) } else { None },
        may_approve,
        since: rfc3339_ms(approval.since_ms),
    }
}

/// List queued tasks, grouped by resource request
#[utoipa::path(get, path = "/v1/queue", tag = "runs", operation_id = "get_queue",
    responses((status = 200, description = "The queue", body = Queue)))]
pub(in crate::rest) async fn queue(State(rest): State<Rest>) -> Result<Json<Queue>, Problem> {
    let runs = rest.service.handle.runs();
    let read =
        runs.read(|view, _| Ok((summary::queue(view), sharing::reservations(view, now_ms()))));
    let (queue, reservations) = read.await?;

    let reservations: Vec<json::Reservation> = reservations.iter().map(Into::into).collect();
    let reservation = reservations.first().cloned();
    let reserved_nodes = reservation.iter().flat_map(|first| first.nodes.clone()).collect();

    let groups = queue.groups.into_iter().map(|(request, waiting)| queue_group(request, waiting));
    Ok(Json(Queue {
        tasks: queue.tasks.into_values().map(queued_task).collect(),
        groups: groups.collect(),
        reservations,
        reservation,
        reserved_nodes,
        complete: queue.is_complete,
    }))
}

fn queue_group(request: Request, waiting: Waiting) -> QueueGroup {
    let (since_ms, run, task) = waiting.oldest;
    QueueGroup {
        resources: Resources::new(request.resources, &request.counted),
        gang: request.gang,
        priority: request.priority.0,
        nodes: request.nodes,
        constraints: request.constraints.iter().map(ToString::to_string).collect(),
        locks: request.locks.iter().map(|(name, _)| name.to_owned()).collect(),
        held: request.is_held,
        elements: waiting.elements,
        runs: waiting.runs,
        run: run.0,
        task,
        since: rfc3339_ms(since_ms),
    }
}

fn queued_task(waiting: summary::WaitingTask) -> QueuedTask {
    QueuedTask {
        run: waiting.run.0,
        name: Some(waiting.name).filter(|name| !name.is_empty()),
        task: waiting.task,
        owner: waiting.owner,
        resources: Resources::new(waiting.request.resources, &waiting.request.counted),
        gang: waiting.request.gang,
        priority: waiting.request.priority.0,
        held: waiting.request.is_held,
        elements: waiting.elements,
        since: rfc3339_ms(waiting.since_ms),
    }
}

/// Periods of the same length, until now.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::rest) struct Periods {
    /// When the first one begins.
    #[param(example = "2026-11-20T00:00:00Z")]
    since: String,
    /// The length of each. There may be 200.
    #[param(example = 86_400_000)]
    step_ms: u64,
}

/// Show CPU and GPU hours by owner, as a time series
#[utoipa::path(get, path = "/v1/usage/series", tag = "sharing", operation_id = "get_usage_series",
    params(Periods),
    responses((status = 200, description = "The hours", body = UsageSeries)))]
pub(in crate::rest) async fn usage(
    State(rest): State<Rest>,
    Params(Periods { since, step_ms }): Params<Periods>,
) -> Result<Json<UsageSeries>, Problem> {
    let since_ms = instant("since", Some(&since))?;
    let now_ms = now_ms();
    let steps =
        now_ms.saturating_sub(since_ms).checked_div(step_ms).filter(|steps| *steps < STEPS_MAX);
    let too_short = || {
        Problem::parameter(
            "step_ms",
            format!("is too short: there may be {STEPS_MAX} periods until now"),
        )
    };
    let steps = steps.ok_or_else(too_short)? as usize + 1;
    let runs = rest.service.handle.runs();
    let rows = runs
        .read(|view, history| Ok(sharing::series(view, history, since_ms, step_ms, steps, now_ms)))
        .await?;
    let hours = |of: fn(&proto::api::UsageRow) -> f64| {
        rows.iter()
            .map(move |(owner, rows)| (owner.clone(), rows.iter().map(of).collect::<Vec<_>>()))
    };
    Ok(Json(UsageSeries {
        cpu_hours_reserved: hours(|row| row.cpu_hours_reserved).collect(),
        gpu_hours_reserved: hours(|row| row.gpu_hours_reserved)
            .filter(|(_, all)| all.iter().any(|hours| *hours > 0.0))
            .collect(),
    }))
}

/// What to look for.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::rest) struct Wanted {
    /// A part of a name or title in any case, or the number of a run.
    text: String,
}

/// Find runs, jobs and nodes by a part of their name
#[utoipa::path(get, path = "/v1/search", tag = "runs", operation_id = "search",
    params(Wanted),
    responses((status = 200, description = "What was found", body = Found)))]
pub(in crate::rest) async fn search(
    State(rest): State<Rest>,
    caller: Caller,
    Params(Wanted { text }): Params<Wanted>,
) -> Result<Json<Found>, Problem> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(Problem::parameter("text", "is longer than any name: at most 1 KiB"));
    }
    let runs = rest.service.handle.runs();
    let summary::Found { runs, jobs, nodes } = runs
        .read(|view, history| Ok(summary::search(view, history, &caller.observer(), &text)))
        .await?;
    Ok(Json(Found { runs: runs.iter().map(json::Run::from).collect(), jobs, nodes }))
}
