//! The last day, and the queue.

use axum::Json;
use axum::extract::State;
use json::{Hour, Overview, Queue, QueueGroup, Resources};
use model::instant::rfc3339_ms;
use node_services::query::summary::{self, HOUR_MS, Request, Waiting};
use system::now_ms;

use crate::rest::problem::Problem;
use crate::rest::state::Rest;

/// Count the runs and missed ticks of the last day, and list what is late
#[utoipa::path(get, path = "/v1/overview", tag = "runs", operation_id = "get_overview",
    responses((status = 200, description = "The last day", body = Overview)))]
pub(in crate::rest) async fn overview(State(rest): State<Rest>) -> Result<Json<Overview>, Problem> {
    let runs = rest.service.handle.runs();
    let day = runs.read(|view, history| Ok(summary::day(view, history, now_ms()))).await?;
    let hours = day.hours.iter().zip(0..).map(|(counts, hour)| Hour {
        at: rfc3339_ms(day.since_ms + hour * HOUR_MS),
        counts: counts.iter().map(|(state, runs)| (state.to_string(), *runs)).collect(),
    });
    Ok(Json(Overview {
        since: rfc3339_ms(day.since_ms),
        hours: hours.collect(),
        ticks_missed: day.ticks_missed,
        missed: day.missed.iter().map(Into::into).collect(),
        late: day.late.iter().map(Into::into).collect(),
        complete: day.is_complete,
    }))
}

/// List what is queued, by what it asks for
#[utoipa::path(get, path = "/v1/queue", tag = "runs", operation_id = "get_queue",
    responses((status = 200, description = "The queue", body = Queue)))]
pub(in crate::rest) async fn queue(State(rest): State<Rest>) -> Result<Json<Queue>, Problem> {
    let queue = rest.service.handle.runs().read(|view, _| Ok(summary::queue(view))).await?;
    let group = |(request, waiting): (Request, Waiting)| {
        let (since_ms, run, task) = waiting.oldest;
        QueueGroup {
            resources: Resources::new(request.resources, &request.counted),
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
    };
    let groups = queue.groups.into_iter().map(group).collect();
    Ok(Json(Queue { groups, complete: queue.is_complete }))
}
