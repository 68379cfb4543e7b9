//! Logins, by a ticket or by single sign-on.

use axum::Json;
use axum::extract::State;
use http::StatusCode;
use json::{BeginLogin, CreateTicket, FinishLogin, FinishedLogin, Login, SignOn, Ticket};
use model::instant::rfc3339_ms;
use node_services::Refused;
use proto::api;

use super::request::Body;
use super::state::Rest;
use crate::auth::TokenStore;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// Create a ticket for the dashboard
///
/// `/ui/#/?ticket=TICKET` at the same node then logs a browser in with the rights of the caller. A
/// ticket works once, within five minutes.
#[utoipa::path(post, path = "/v1/tickets", tag = "security", operation_id = "create_ticket",
    request_body = CreateTicket,
    responses((status = 201, description = "The ticket", body = Ticket)))]
pub(super) async fn create_ticket(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<CreateTicket>,
) -> Result<(StatusCode, Json<Ticket>), Problem> {
    let CreateTicket { lasts_ms, actor } = body.validated()?;
    let request = api::CreateTicketRequest {
        lasts_ms: lasts_ms.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    let made = rest.service.create_ticket(&caller, request).await?;
    let ticket = Ticket { ticket: made.ticket, expires_at: rfc3339_ms(made.expires_ms) };
    Ok((StatusCode::CREATED, Json(ticket)))
}

/// Exchange a one-time ticket for a dashboard login
///
/// The ticket is sent as the token of this request, and is used up by it.
#[utoipa::path(post, path = "/v1/logins", tag = "security", operation_id = "create_login",
    responses((status = 201, description = "The login", body = Login)))]
pub(super) async fn create(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<(StatusCode, Json<Login>), Problem> {
    let login = caller.login.as_ref();
    let login = login.ok_or_else(|| Refused::forbidden("a login requires a ticket"))?;
    let token = rest.service.logins.text(&caller.credential, login);
    Ok((StatusCode::CREATED, Json(described(&caller, token, login.expires_ms)?)))
}

/// Show whether people can log in by single sign-on
///
/// It needs no token.
#[utoipa::path(get, path = "/v1/sign-on", tag = "security", operation_id = "get_sign_on", security(()),
    responses((status = 200, description = "Whether there is a provider", body = SignOn)))]
pub(super) async fn sign_on(State(rest): State<Rest>) -> Json<SignOn> {
    Json(SignOn { enabled: rest.service.handle.access().has_provider() })
}

/// Begin a login by single sign-on
///
/// It needs no token.
#[utoipa::path(post, path = "/v1/sign-on/begin", tag = "security", operation_id = "begin_login", security(()),
    request_body = BeginLogin,
    responses((status = 200, description = "Where the person logs in", body = json::BegunLogin),
        (status = 409, description = "The cluster has no provider", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn begin(
    State(rest): State<Rest>,
    body: Body<BeginLogin>,
) -> Result<Json<json::BegunLogin>, Problem> {
    let redirect_uri = body.validated()?.redirect_uri.unwrap_or_default();
    Ok(Json((&rest.service.handle.access().begin_login(&redirect_uri).await?).into()))
}

/// Finish a login by single sign-on
///
/// It needs no token, and any node can do it. A device asks again and again, until it has the login.
#[utoipa::path(post, path = "/v1/sign-on/finish", tag = "security", operation_id = "finish_login", security(()),
    request_body = FinishLogin,
    responses((status = 200, description = "The login, or that it is not confirmed yet", body = FinishedLogin),
        (status = 409, description = "The cluster has no provider", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn finish(
    State(rest): State<Rest>,
    body: Body<FinishLogin>,
) -> Result<Json<FinishedLogin>, Problem> {
    let FinishLogin { flow, code } = body.validated()?;
    let handle = &rest.service.handle;
    let api::FinishLoginResponse { token, ends_ms, slow_down } =
        handle.access().finish_login(&flow, &code.unwrap_or_default()).await?;
    let login = handle
        .find(token.as_bytes())
        .map(|caller| described(&caller, token, ends_ms))
        .transpose()?;
    Ok(Json(FinishedLogin { login, slow_down }))
}

/// End the caller's login by single sign-on
#[utoipa::path(post, path = "/v1/logout", tag = "security", operation_id = "log_out",
    responses((status = 204, description = "It has ended"),
        (status = 409, description = "The caller has no such login", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn log_out(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<StatusCode, Problem> {
    rest.service.logout(&caller).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn described(caller: &Caller, token: String, expires_ms: u64) -> Result<Login, Refused> {
    Ok(Login {
        token,
        role: caller.role.to_string(),
        jobs: caller.narrowing.jobs.iter().map(ToString::to_string).collect(),
        only_jobs: caller.narrowing.is_only_jobs,
        details: model::Details::of(caller.narrowing.is_own_details).to_string(),
        owner: caller.resolve_owner(""),
        actor: caller.resolve_actor("")?,
        expires_at: rfc3339_ms(expires_ms),
        single_sign_on: caller.login.is_none(),
    })
}
