//! The rules for access, and who a caller is.

use axum::Json;
use axum::extract::State;
use json::{Access, ChangeRule, ChangedRule, SetProvider};

use super::request::Body;
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;
use crate::reply::refusal::invalid;

/// List the rules for access
///
/// Requires the role admin.
#[utoipa::path(get, path = "/v1/access", tag = "security", operation_id = "get_access",
    responses((status = 200, description = "Who gets in without a token", body = Access)))]
pub(super) async fn get(State(rest): State<Rest>, caller: Caller) -> Result<Json<Access>, Problem> {
    Ok(Json(Access::from(&rest.service.get_access(&caller).await?)))
}

/// Set or remove the rule of a subject
///
/// This takes effect at once, also on logins and streams. Requires the role admin.
#[utoipa::path(post, path = "/v1/access/rules", tag = "security", operation_id = "change_rule",
    request_body = ChangeRule,
    responses((status = 200, description = "The rule, and the schedules that this pauses", body = ChangedRule),
        (status = 409, description = "There is no such rule, or no room for another", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn change_rule(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<ChangeRule>,
) -> Result<Json<ChangedRule>, Problem> {
    Ok(Json(ChangedRule::from(&rest.service.change_rule(&caller, body.validated()?.into()).await?)))
}

/// Show who the caller is, and what it may do
#[utoipa::path(get, path = "/v1/whoami", tag = "security", operation_id = "whoami",
    responses((status = 200, description = "The caller", body = json::WhoAmI)))]
pub(super) async fn whoami(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<Json<json::WhoAmI>, Problem> {
    Ok(Json((&rest.service.who_am_i(&caller, Default::default()).await?).into()))
}

/// Set or remove the provider for single sign-on
///
/// The provider must answer. All logins end if its issuer or its client changes. Requires the role admin.
#[utoipa::path(post, path = "/v1/access/provider", tag = "security", operation_id = "set_provider",
    request_body = SetProvider,
    responses((status = 200, description = "The schedules that this pauses", body = json::ProviderSet),
        (status = 409, description = "The cluster has no provider", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn set_provider(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<SetProvider>,
) -> Result<Json<json::ProviderSet>, Problem> {
    let request = body.validated()?;
    if request.provider.is_some() == request.remove {
        return Err(invalid("provider: is needed, unless there is `remove` instead").into());
    }
    Ok(Json((&rest.service.set_provider(&caller, request.into()).await?).into()))
}
