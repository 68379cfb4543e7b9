//! Shares, quotas and usage.

use axum::Json;
use axum::extract::State;
use json::{Quotas, SetQuota, SetShares, Shares, UsageReport};
use proto::api::GetUsageRequest;
use serde::Deserialize;
use utoipa::IntoParams;

use super::query::instant;
use super::request::{Body, Params};
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// Show the fair-share settings, and each owner's weight and usage
#[utoipa::path(get, path = "/v1/shares", tag = "sharing", operation_id = "list_shares",
    responses((status = 200, description = "The shares", body = Shares)))]
pub(super) async fn shares(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<Json<Shares>, Problem> {
    Ok(Json((&rest.service.list_shares(&caller).await?).into()))
}

/// Change weights of owners, or the settings of fair share
///
/// Requires the role operator.
#[utoipa::path(post, path = "/v1/shares", tag = "sharing", operation_id = "set_shares",
    request_body = SetShares,
    responses((status = 200, description = "All shares", body = Shares),
        (status = 409, description = "Too many owners have a weight", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn set_shares(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<SetShares>,
) -> Result<Json<Shares>, Problem> {
    Ok(Json((&rest.service.set_shares(&caller, body.validated()?.into()).await?).into()))
}

/// List the quotas and their current usage
#[utoipa::path(get, path = "/v1/quotas", tag = "sharing", operation_id = "list_quotas",
    responses((status = 200, description = "The quotas", body = Quotas)))]
pub(super) async fn quotas(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<Json<Quotas>, Problem> {
    Ok(Json((&rest.service.list_quotas(&caller).await?).into()))
}

/// Change the quota of an owner, or the default one
///
/// Attempts that are placed continue. Requires the role operator.
#[utoipa::path(post, path = "/v1/quotas", tag = "sharing", operation_id = "set_quota",
    request_body = SetQuota,
    responses((status = 200, description = "All quotas", body = Quotas),
        (status = 409, description = "Too many owners have a quota", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn set_quota(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<SetQuota>,
) -> Result<Json<Quotas>, Problem> {
    let set = body.validated()?;
    if set.owner.as_deref() == Some("") {
        return Err(Problem::parameter("owner", "is empty; leave it out for the default quota"));
    }
    let mut limits = [set.cpu_milli, set.memory_bytes, set.tasks, set.runs]
        .into_iter()
        .flatten()
        .chain(set.counted.values().copied());
    if limits.any(|limit| i64::try_from(limit).is_err()) {
        return Err(Problem::parameter("unlimited", "lifts a limit; a number has at most 63 bits"));
    }
    Ok(Json((&rest.service.set_quota(&caller, set.into()).await?).into()))
}

/// A period, and how its attempts are grouped.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Period {
    /// Its beginning; 30 days before the end by default.
    #[param(format = "date-time")]
    since: Option<String>,
    /// Its end; now by default.
    #[param(format = "date-time")]
    until: Option<String>,
    /// `owner`, the default, `namespace`, `job` or `account`.
    by: Option<String>,
}

/// Show the total CPU, memory and GPU hours in a period, and what each owner stores
#[utoipa::path(get, path = "/v1/usage", tag = "sharing", operation_id = "get_usage",
    params(Period),
    responses((status = 200, description = "What was reserved and used", body = UsageReport)))]
pub(super) async fn usage(
    State(rest): State<Rest>,
    caller: Caller,
    Params(Period { since, until, by }): Params<Period>,
) -> Result<Json<UsageReport>, Problem> {
    // For the call, a time of 0 means the default.
    let time = |name, text: Option<String>| {
        instant(name, text.as_deref()).map(|ms| ms.max(text.is_some().into()))
    };
    let request = GetUsageRequest {
        since_ms: time("since", since)?,
        until_ms: time("until", until)?,
        by: by.unwrap_or_default(),
    };
    Ok(Json((&rest.service.get_usage(&caller, request).await?).into()))
}
