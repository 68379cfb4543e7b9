//! Alerts, named receivers and the mail server.

use axum::Json;
use axum::extract::{Path, State};
use json::{Alert, AlertSettings, Alerts, ChangeRequest, SetMailServer, SetReceiver, TestAlert};
use proto::api;
use serde::Deserialize;
use utoipa::IntoParams;

use super::query::limit;
use super::request::{Body, Params};
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// Which alerts to list.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct ListAlerts {
    /// Only those of the job with this name.
    job: Option<String>,
    /// The maximum number of alerts.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    limit: Option<u32>,
}

/// List pending alerts, and the last 1,000 that were sent or could not be delivered
#[utoipa::path(get, path = "/v1/alerts", tag = "alerts", operation_id = "list_alerts", params(ListAlerts),
    responses((status = 200, description = "The alerts, latest first", body = Alerts)))]
pub(super) async fn list(
    State(rest): State<Rest>,
    caller: Caller,
    Params(params): Params<ListAlerts>,
) -> Result<Json<Alerts>, Problem> {
    let request =
        api::ListAlertsRequest { limit: limit(params.limit)?, job: params.job.unwrap_or_default() };
    Ok(Json((&rest.service.list_alerts(&caller, request).await?).into()))
}

/// Send one message to a receiver, and wait for the outcome
#[utoipa::path(post, path = "/v1/alerts/test", tag = "alerts", operation_id = "test_alert",
    request_body = TestAlert,
    responses((status = 200, description = "The alert, which was `sent` or `refused`", body = Alert)))]
pub(super) async fn test(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<TestAlert>,
) -> Result<Json<Alert>, Problem> {
    let TestAlert { receiver, actor } = body.validated()?;
    let receiver = Some((&receiver.into_spec("receiver").map_err(Problem::request_faults)?).into());
    let request = api::TestAlertRequest { receiver, actor: actor.unwrap_or_default() };
    Ok(Json((&rest.service.test_alert(&caller, request).await?).into()))
}

/// Show the named receivers and the mail server
///
/// Only operators see URLs and the values of headers.
#[utoipa::path(get, path = "/v1/receivers", tag = "alerts", operation_id = "list_receivers",
    responses((status = 200, description = "The settings", body = AlertSettings)))]
pub(super) async fn settings(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<Json<AlertSettings>, Problem> {
    Ok(Json((&rest.service.get_alert_settings(&caller).await?).into()))
}

/// Set a named receiver
///
/// Requires the role operator.
#[utoipa::path(post, path = "/v1/receivers/{receiver}", tag = "alerts", operation_id = "set_receiver",
    params(("receiver" = String, Path, description = "The name of the receiver")),
    request_body = SetReceiver,
    responses((status = 200, description = "The settings", body = AlertSettings),
        (status = 409, description = "There are too many", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn set_receiver(
    State(rest): State<Rest>,
    caller: Caller,
    Path(name): Path<String>,
    body: Body<SetReceiver>,
) -> Result<Json<AlertSettings>, Problem> {
    let SetReceiver { receiver, for_cluster, for_jobs, reason, actor } = body.validated()?;
    let receiver = Some((&receiver.into_spec("receiver").map_err(Problem::request_faults)?).into());
    let (reason, actor) = ChangeRequest { reason, actor }.into_parts();
    let request = api::SetReceiverRequest { name, receiver, for_cluster, for_jobs, reason, actor };
    Ok(Json((&rest.service.set_receiver(&caller, request).await?).into()))
}

/// Remove a named receiver
///
/// Requires the role operator.
#[utoipa::path(post, path = "/v1/receivers/{receiver}/remove", tag = "alerts", operation_id = "remove_receiver",
    params(("receiver" = String, Path, description = "The name of the receiver")),
    request_body = ChangeRequest,
    responses((status = 200, description = "The settings", body = AlertSettings),
        (status = 409, description = "A registered job names it", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn remove_receiver(
    State(rest): State<Rest>,
    caller: Caller,
    Path(name): Path<String>,
    body: Body<ChangeRequest>,
) -> Result<Json<AlertSettings>, Problem> {
    let (reason, actor) = body.validated()?.into_parts();
    let request =
        api::SetReceiverRequest { name, receiver: None, reason, actor, ..Default::default() };
    Ok(Json((&rest.service.set_receiver(&caller, request).await?).into()))
}

/// Set or remove the mail server
///
/// Requires the role operator.
#[utoipa::path(post, path = "/v1/mail-server", tag = "alerts", operation_id = "set_mail_server",
    request_body = SetMailServer,
    responses((status = 200, description = "The settings", body = AlertSettings)))]
pub(super) async fn set_mail_server(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<SetMailServer>,
) -> Result<Json<AlertSettings>, Problem> {
    let SetMailServer { server, remove, on_each_control_node, reason, actor } = body.validated()?;
    if server.is_some() == remove {
        return Err(Problem::parameter("server", "is needed, unless there is `remove` instead"));
    }
    let (reason, actor) = ChangeRequest { reason, actor }.into_parts();
    let request = api::SetMailServerRequest {
        server: server.map(Into::into),
        reason,
        actor,
        on_each_control_node,
    };
    Ok(Json((&rest.service.set_mail_server(&caller, request).await?).into()))
}
