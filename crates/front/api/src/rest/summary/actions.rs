//! What can be done to a run, or to a part of it.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use json::RunActions;
use model::{JobId, Sight};
use node_services::Refused;
use node_services::actions::Actions;
use serde::Deserialize;
use utoipa::IntoParams;

use crate::auth::caller::Caller;
use crate::calls::runs::filter;
use crate::reply::problem::Problem;
use crate::rest::request::{Id, Params};
use crate::rest::state::Rest;

/// A part of a run.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::rest) struct Part {
    /// Only this part of the run, such as `main[3-7]`.
    select: Option<String>,
    /// A rerun takes only the elements that did not succeed.
    failed: bool,
}

/// Show what can be done to a run or a part of it, and how many elements that reaches
#[utoipa::path(get, path = "/v1/runs/{id}/actions", tag = "runs", operation_id = "get_actions",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name"), Part),
    responses((status = 200, description = "The actions", body = RunActions)))]
pub(in crate::rest) async fn get(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    Params(Part { select, failed }): Params<Part>,
) -> Result<Json<RunActions>, Problem> {
    let (sight, id) = rest.service.locate(&caller, &id.select(select.as_deref())).await?;
    let states = filter::rerun_states(failed, &[])?;
    let Actions { cancel, moving, hold, release, priority, rerun } =
        rest.service.handle.run_control().actions(&id, states).await?;

    let shows_params = rerun.is_some() && sight == Sight::Details;
    let params = if shows_params { params(&rest, &id).await? } else { BTreeMap::new() };
    Ok(Json(RunActions { cancel, moving, hold, release, priority, rerun, params }))
}

/// A run has only variables. Their names as parameters are in its job, or in a later version of that.
async fn params(rest: &Rest, id: &str) -> Result<BTreeMap<String, String>, Refused> {
    let handle = &rest.service.handle;
    let run = handle.runs().job_spec(id).await?;
    let Some(source) = &run.source else { return Ok(BTreeMap::new()) };

    let job = JobId::new(&run.namespace, &run.name);
    for version in [Some(source.version), None] {
        match handle.jobs().find(&job, version).await {
            Err(Refused::NotFound(..)) => {}
            found => return Ok(BTreeMap::from_iter(found?.definition.params_in(&run))),
        }
    }
    Ok(BTreeMap::new())
}
