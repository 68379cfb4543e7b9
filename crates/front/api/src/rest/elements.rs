//! Elements of one run or of all, the tasks of a run, and single elements with their attempts.
//!
//! Pages are ordered by task and index, regardless of state, so that no element is skipped or
//! repeated while the run progresses.

use axum::Json;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use http::header::LINK;
use http::{HeaderMap, Uri};
use json::{Element, ElementList, Task, TaskList, TaskOfRun, counts};
use model::{Missing, TaskState};
use proto::api;
use serde::Deserialize;
use utoipa::IntoParams;

use super::cursor;
use super::query::{limit, states};
use super::request::{Id, Params};
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::calls::convert;
use crate::reply::problem::Problem;

/// Filters for the elements. An element must match all that are given.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct ListElements {
    /// Only this part of the run, such as `main` or `main[3-7]`.
    select: Option<String>,
    /// Only elements in one of these states. Separate several by commas, or repeat the parameter.
    state: Vec<String>,
    /// The maximum number of elements.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    limit: Option<u32>,
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
}

/// List the elements of a run with their attempts
#[utoipa::path(get, path = "/v1/runs/{id}/elements", tag = "runs", operation_id = "list_elements",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name"), ListElements),
    responses((status = 200, description = "A page of elements; `Link` refers to the next one", body = ElementList,
        headers(("Link" = String, description = "The next page, with `rel=\"next\"`; omitted on the last page")))))]
pub(super) async fn list(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    uri: Uri,
    Params(params): Params<ListElements>,
) -> Result<Response, Problem> {
    let after = params.cursor.as_deref().map(|cursor| cursor::decode::<2>('e', cursor));
    let after = after.transpose()?.map(|[task, ordinal]| format!("{task}.{ordinal}"));
    let request = api::ListElementsRequest {
        id: id.select(params.select.as_deref()),
        limit: limit(params.limit)?,
        states: states(&params.state)?.iter().map(TaskState::to_string).collect(),
        after: after.unwrap_or_default(),
    };
    let page = rest.service.list_elements(&caller, request).await?;
    let next = page.next.split_once('.').and_then(|(task, ordinal)| {
        Some(cursor::encode('e', &[task.parse().ok()?, ordinal.parse().ok()?]))
    });
    let mut headers = HeaderMap::new();
    let link = next.as_deref().and_then(|next| cursor::link(&uri, next));
    headers.extend(link.map(|link| (LINK, link)));
    let elements = page.elements.iter().map(Element::from).collect();
    Ok((headers, Json(ElementList { elements, next_cursor: next })).into_response())
}

/// Filters for the elements of all runs. An element must match all that are given.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct FindElements {
    /// Only elements in one of these states. Separate several by commas, or repeat the parameter.
    /// Default: those that have not ended.
    state: Vec<String>,
    /// Without `state`, also the elements that have ended.
    all: Option<bool>,
    /// Only elements that are placed on the node with this name or id, or have ended there.
    node: Option<String>,
    /// Only elements of the runs of this owner.
    owner: Option<String>,
    /// The maximum number of elements.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    limit: Option<u32>,
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
}

/// List the elements of all runs by state and node, latest run first
#[utoipa::path(get, path = "/v1/elements", tag = "runs", operation_id = "find_elements",
    params(FindElements),
    responses((status = 200, description = "A page of elements; `Link` refers to the next one", body = ElementList,
        headers(("Link" = String, description = "The next page, with `rel=\"next\"`; omitted on the last page")))))]
pub(super) async fn find(
    State(rest): State<Rest>,
    caller: Caller,
    uri: Uri,
    Params(params): Params<FindElements>,
) -> Result<Response, Problem> {
    let request = api::FindElementsRequest {
        states: states(&params.state)?.iter().map(TaskState::to_string).collect(),
        all: params.all.unwrap_or_default(),
        node: params.node.unwrap_or_default(),
        owner: params.owner.unwrap_or_default(),
        limit: limit(params.limit)?,
        after: params.cursor.unwrap_or_default(),
    };
    let page = rest.service.find_elements(&caller, request).await?;
    Ok((cursor::headers(&uri, &page.next), Json(ElementList::from(&page))).into_response())
}

/// List the tasks of a run with the number of elements in each state
#[utoipa::path(get, path = "/v1/runs/{id}/tasks", tag = "runs", operation_id = "list_tasks",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name")),
    responses((status = 200, description = "The tasks, in the order of the job", body = TaskList)))]
pub(super) async fn tasks(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
) -> Result<Json<TaskList>, Problem> {
    let detail = rest.service.find_run(&caller, &id.0).await?;
    let task = |(task, by_state)| {
        let status = convert::task(task, by_state);
        TaskOfRun {
            elements: status.elements,
            counts: counts(&status.counts),
            task: Task::from(task),
        }
    };
    Ok(Json(TaskList { tasks: detail.spec.tasks.iter().zip(&detail.counts).map(task).collect() }))
}

/// Show an element with its attempts
#[utoipa::path(get, path = "/v1/runs/{id}/tasks/{task}/elements/{index}", tag = "runs",
    operation_id = "get_element",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name"),
        ("task" = String, Path, description = "The task's name"),
        ("index" = u32, Path, description = "The index in the array; 0 if the task is not an array")),
    responses((status = 200, description = "The element", body = Element)))]
pub(super) async fn get(
    State(rest): State<Rest>,
    caller: Caller,
    Path(parts): Path<Vec<(String, String)>>,
    id: Id,
) -> Result<Json<Element>, Problem> {
    let part = |name: &str| parts.iter().find(|(key, _)| key == name).map_or("", |(_, text)| text);
    let task = part("task");
    let index = part("index");
    let index: u32 = index.parse().map_err(|_| {
        Problem::parameter("index", format!("`{index}` is not a number such as `37`"))
    })?;
    let id = id.select(Some(&format!("{task}[{index}]")));
    let detail = rest.service.find_run(&caller, &id).await?;
    let element = detail.elements.into_iter().next().map(convert::element);
    let none = || node_services::Refused::no_such(Missing::Element, &id);
    Ok(Json(Element::from(&element.ok_or_else(none)?)))
}
