//! What can be done to a run, or to a part of it.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use json::RunActions;
use model::{JobId, Sight};
use node_services::Refused;
use node_services::actions::Actions;
use node_services::consequences::Consequences;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::auth::caller::Caller;
use crate::calls::runs::filter;
use crate::reply::problem::Problem;
use crate::rest::request::{Id, Params};
use crate::rest::state::Rest;

/// The tasks, and the runs, that are named among the consequences of a cancel.
const NAMED_MAX: usize = 20;

/// A part of a run.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::rest) struct Part {
    /// Only this part of the run, such as `main[3-7]`.
    select: Option<String>,
    /// A rerun takes only the elements that did not succeed.
    failed: bool,
    /// A rerun takes the latest version of the registered job.
    latest: bool,
    /// Also works out what else a cancel would end.
    consequences: bool,
}

/// The actions, and what follows from them.
#[derive(Debug, Serialize, ToSchema)]
pub(in crate::rest) struct ActionsInDetail {
    #[serde(flatten)]
    actions: RunActions,
    /// What the caller may not expect of a rerun. Left out if there is nothing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    rerun_warnings: Vec<String>,
    /// Only with `consequences`, and if the caller sees more than the outline of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    consequences: Option<CancelConsequences>,
}

/// What else a cancel would end.
#[derive(Debug, Serialize, ToSchema)]
struct CancelConsequences {
    /// The number of child runs that are canceled too, at any depth.
    child_count: u64,
    /// The number of tasks of the run of which elements can then no longer start.
    task_count: u64,
    /// Up to 20 of them.
    tasks: Vec<String>,
    /// The number of runs that wait for it, directly or not, and of which elements can then no longer start.
    run_count: u64,
    /// Up to 20 of them.
    runs: Vec<u64>,
}

impl From<Consequences> for CancelConsequences {
    fn from(Consequences { children, tasks, runs }: Consequences) -> CancelConsequences {
        CancelConsequences {
            child_count: children.len() as u64,
            task_count: tasks.len() as u64,
            tasks: tasks.into_iter().take(NAMED_MAX).collect(),
            run_count: runs.len() as u64,
            runs: runs.into_iter().take(NAMED_MAX).map(|run| run.0).collect(),
        }
    }
}

/// Show what can be done to a run or a part of it, and how many elements that reaches
#[utoipa::path(get, path = "/v1/runs/{id}/actions", tag = "runs", operation_id = "get_actions",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name"), Part),
    responses((status = 200, description = "The actions", body = ActionsInDetail)))]
pub(in crate::rest) async fn get(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    Params(Part { select, failed, latest, consequences }): Params<Part>,
) -> Result<Json<ActionsInDetail>, Problem> {
    let (sight, id) = rest.service.locate(&caller, &id.select(select.as_deref())).await?;
    let states = filter::rerun_states(failed, &[])?;
    let other = if latest { Some(rest.service.latest_instance(&caller, &id).await?) } else { None };
    let latest_params = other.as_ref().map(model::JobSpec::params).unwrap_or_default();
    let control = rest.service.handle.run_control();
    let Actions { cancel, moving, hold, release, priority, rerun, makes_ticks_stale } =
        control.actions(&id, states, other).await?;

    let consequences = if consequences && sight >= Sight::Use {
        Some(control.consequences_of_cancel(&id, &caller.observer()).await?.into())
    } else {
        None
    };
    let mut rerun_warnings = Vec::new();
    if makes_ticks_stale {
        rerun_warnings.push(
            "the ticks that have run on this one will be stale; a backfill with `--downstream` repeats them too".to_owned(),
        );
    }

    let shows_params = rerun.is_some() && sight == Sight::Details;
    let mut params = if shows_params { params(&rest, &id).await? } else { BTreeMap::new() };
    for (name, value) in &mut params {
        if let Some((_, now)) = latest_params.iter().find(|(of, _)| of.eq_ignore_ascii_case(name)) {
            value.clone_from(now);
        }
    }
    let actions = RunActions { cancel, moving, hold, release, priority, rerun, params };
    Ok(Json(ActionsInDetail { actions, rerun_warnings, consequences }))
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
