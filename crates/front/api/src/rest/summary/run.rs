//! All elements of a task, the times of all tasks of a run, the end of its output, its origin and its reruns.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, State};
use json::{ElementMap, Origin, Origins, OutputEnd, Reruns, Span, TaskSpans, Timeline};
use model::RunId;
use model::instant::rfc3339_ms;
use node_services::Streams;
use node_services::query::summary::{self, Measure};
use node_services::query::{inherited, resolve};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

use super::text;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;
use crate::rest::output::Wanted;
use crate::rest::request::{Id, Params};
use crate::rest::state::Rest;

const ORIGINS_MAX: usize = 100;
const END_BYTES_MAX: usize = 16 << 10;

/// The part of a task, and what is wanted of it.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::rest) struct MapOf {
    /// The first position.
    from: u32,
    /// Adds a number for each element: its `time` in microseconds, or its peak of `memory` in bytes.
    #[param(inline)]
    values: Option<Values>,
}

#[derive(Clone, Copy, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum Values {
    Time,
    Memory,
}

/// Show the states of a task's elements as ranges
#[utoipa::path(get, path = "/v1/runs/{id}/tasks/{task}/map", tag = "runs", operation_id = "get_map",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name"),
        ("task" = String, Path, description = "The task's name"), MapOf),
    responses((status = 200, description = "Up to 1,000,000 elements", body = ElementMap)))]
pub(in crate::rest) async fn map(
    State(rest): State<Rest>,
    caller: Caller,
    Path((_, task)): Path<(String, String)>,
    id: Id,
    Params(MapOf { from, values }): Params<MapOf>,
) -> Result<Json<ElementMap>, Problem> {
    let (_, id) = rest.service.locate(&caller, &id.select(Some(&task))).await?;
    let runs = rest.service.handle.runs();

    let measure = values.map(|values| match values {
        Values::Time => Measure::Time,
        Values::Memory => Measure::Memory,
    });
    let map = runs.read(|view, history| {
        let summary::Map { indices, count, states, values } =
            summary::map(view, history, &resolve(view, history, &id)?, from, measure)?;
        let states =
            states.iter().map(|(state, ranges)| (state.to_string(), text(ranges))).collect();
        let model::ArraySpec { first, step, .. } = indices.bounds();
        Ok(ElementMap {
            elements: indices.count(),
            first,
            step,
            indices: indices.list().map(ToString::to_string),
            from,
            count,
            states,
            values,
        })
    });
    Ok(Json(map.await?))
}

/// Show when each task of a run ran
#[utoipa::path(get, path = "/v1/runs/{id}/timeline", tag = "runs", operation_id = "get_timeline",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name")),
    responses((status = 200, description = "The times", body = Timeline)))]
pub(in crate::rest) async fn timeline(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
) -> Result<Json<Timeline>, Problem> {
    let runs = rest.service.handle.runs();
    let (_, id) = rest.service.locate(&caller, &id.0).await?;
    let timeline = runs.read(|view, history| {
        let span = |span: summary::Span| Span {
            started_at: rfc3339_ms(span.started_us / 1_000),
            ended_at: span.ended_us.map(|us| rfc3339_ms(us / 1_000)),
            state: span.state.to_string(),
            node: span.node.map(|node| view.node_name(node)),
        };
        let resolved = resolve(view, history, &id)?;
        let tasks = resolved.spec.tasks.iter().zip(summary::timeline(view, history, &resolved));
        let started = tasks.filter(|(_, spans)| !spans.is_empty()).map(|(task, spans)| TaskSpans {
            task: task.name.clone(),
            spans: spans.into_iter().map(span).collect(),
        });

        let mut sources = BTreeMap::new();
        for source in inherited(view, history, &resolved) {
            let names =
                source.tasks.iter().map(|(task, _)| &resolved.spec.tasks[*task as usize].name);
            sources.extend(names.map(|name| (name.clone(), source.run.0)));
        }
        Ok(Timeline { tasks: started.collect(), inherited: sources })
    });
    Ok(Json(timeline.await?))
}

/// Some runs.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::rest) struct OfRuns {
    /// The number of a run. Repeat it for up to 100.
    run: Vec<u64>,
}

/// Show the parent or schedule that started each given run
#[utoipa::path(get, path = "/v1/origins", tag = "runs", operation_id = "list_origins", params(OfRuns),
    responses((status = 200, description = "Their origins", body = Origins)))]
pub(in crate::rest) async fn origins(
    State(rest): State<Rest>,
    caller: Caller,
    Params(OfRuns { run: wanted }): Params<OfRuns>,
) -> Result<Json<Origins>, Problem> {
    if wanted.len() > ORIGINS_MAX {
        return Err(Problem::parameter("run", format!("may be given {ORIGINS_MAX} times")));
    }
    let runs = rest.service.handle.runs();
    let observer = caller.observer();
    let origins = runs.read(|view, history| {
        let origin = |run| {
            let summary::Origin { parent, schedule } =
                summary::origin(view, history, &observer, RunId(run))?;
            Some(Origin { run, parent: parent.map(|parent| parent.0), schedule })
        };
        Ok(wanted.into_iter().filter_map(origin).collect())
    });
    Ok(Json(Origins { origins: origins.await? }))
}

/// List the reruns of a run
#[utoipa::path(get, path = "/v1/runs/{id}/reruns", tag = "runs", operation_id = "list_reruns",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name")),
    responses((status = 200, description = "The reruns", body = Reruns)))]
pub(in crate::rest) async fn reruns(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
) -> Result<Json<Reruns>, Problem> {
    let runs = rest.service.handle.runs();
    let (_, id) = rest.service.locate(&caller, &id.0).await?;
    let found = runs
        .read(|view, history| Ok(summary::reruns(view, history, resolve(view, history, &id)?.run)));
    Ok(Json(Reruns { runs: caller.listed(found.await?).iter().map(json::Run::from).collect() }))
}

/// Some output.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::rest) struct OutputOf {
    /// Only output of this part of the run, such as `main[3]#2`.
    select: Option<String>,
    /// The streams to return.
    #[param(inline)]
    stream: Wanted,
}

/// Show the last 16 KiB of the output of a run
#[utoipa::path(get, path = "/v1/runs/{id}/output/end", tag = "output", operation_id = "get_output_end",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name"), OutputOf),
    responses((status = 200, description = "The end", body = OutputEnd)))]
pub(in crate::rest) async fn output_end(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    Params(OutputOf { select, stream }): Params<OutputOf>,
) -> Result<Json<OutputEnd>, Problem> {
    let id = rest.service.locate_output(&caller, &id.select(select.as_deref())).await?;
    let runs = rest.service.handle.runs();
    let end = runs.end_of_output(&id, Streams::from(stream), END_BYTES_MAX).await?;
    Ok(Json(OutputEnd {
        text: String::from_utf8_lossy(&end).into_owned(),
        is_cut: end.len() == END_BYTES_MAX,
    }))
}
