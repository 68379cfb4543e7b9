//! The items and results of a task's elements, as a sorted table.

use axum::Json;
use axum::extract::State;
use json::ResultTable;
use json::sheet::{NoSuchColumn, Row, Sheet};
use proto::api::ListElementsRequest;
use serde::Deserialize;
use system::blocking::in_place;
use utoipa::IntoParams;

use crate::auth::caller::Caller;
use crate::reply::problem::Problem;
use crate::rest::request::{Id, Params};
use crate::rest::state::Rest;

const ROWS_MAX: usize = 10_000;
/// No further page of elements is read once the rows take this much memory.
const BYTES_MAX: usize = 32 << 20;
const PAGE: usize = 1_000;
/// The columns for the fields of items, and for those of results.
const FIELDS_MAX: u16 = 16;

/// Some elements, and their order.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::rest) struct TableOf {
    /// Only this part of the run, such as `main` or `main[3-7]`.
    select: Option<String>,
    /// Sorts by this column, or by `element`, `state` or `took_ms`: numbers, then text, then rows without a value.
    sort: Option<String>,
    /// Puts the largest first.
    reverse: Option<bool>,
}

/// Show the items and results of a run as a sorted table
#[utoipa::path(get, path = "/v1/runs/{id}/results", tag = "runs", operation_id = "get_results",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name"), TableOf),
    responses((status = 200, description = "The table", body = ResultTable)))]
pub(in crate::rest) async fn get(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    Params(TableOf { select, sort, reverse }): Params<TableOf>,
) -> Result<Json<ResultTable>, Problem> {
    // `last` could be another run for the next page.
    let (_, id) = rest.service.locate(&caller, &id.select(select.as_deref())).await?;
    let (rows, is_complete) = read_rows(&rest, &caller, &id).await?;

    in_place(|| {
        let mut sheet = Sheet::new(rows, FIELDS_MAX);
        if let Some(column) = sort {
            sheet.sort(&column, reverse.unwrap_or_default()).map_err(|NoSuchColumn| {
                Problem::parameter("sort", format!("there is no column `{column}`"))
            })?;
        }
        Ok(Json(sheet.table(is_complete)))
    })
}

/// Returns the first elements, and whether they are all.
async fn read_rows(rest: &Rest, caller: &Caller, id: &str) -> Result<(Vec<Row>, bool), Problem> {
    let mut rows = Vec::new();
    let mut bytes = 0;
    let mut after = String::new();
    while rows.len() < ROWS_MAX && bytes < BYTES_MAX {
        let limit = PAGE.min(ROWS_MAX - rows.len()) as u32;
        let request = ListElementsRequest { id: id.to_owned(), limit, states: Vec::new(), after };
        let page = rest.service.list_elements(caller, request).await?;
        rows.extend(page.elements.into_iter().map(Row::from).inspect(|row| bytes += row.bytes()));
        if page.next.is_empty() {
            return Ok((rows, true));
        }
        after = page.next;
    }
    Ok((rows, false))
}
