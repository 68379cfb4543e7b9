//! Tickets, and the logins that they are changed for.

use axum::Json;
use axum::extract::State;
use http::StatusCode;
use json::{CreateTicket, Login, Ticket};
use model::instant::rfc3339_ms;
use node_services::Refused;
use proto::api;

use super::request::Body;
use super::state::Rest;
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
    let (lasts_ms, actor) = (lasts_ms.unwrap_or_default(), actor.unwrap_or_default());
    let made = rest.service.create_ticket(&caller, api::CreateTicketRequest { lasts_ms, actor })?;
    let ticket = Ticket { ticket: made.ticket, expires_at: rfc3339_ms(made.expires_ms) };
    Ok((StatusCode::CREATED, Json(ticket)))
}

/// Change a ticket for a login
///
/// The ticket is sent as the token of this request, and is used up by it.
#[utoipa::path(post, path = "/v1/logins", tag = "security", operation_id = "create_login",
    responses((status = 201, description = "The login", body = Login)))]
pub(super) async fn create(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<(StatusCode, Json<Login>), Problem> {
    let login = caller.login.as_ref();
    let login = login.ok_or_else(|| Refused::Forbidden("a login takes a ticket".to_owned()))?;
    let login = Login {
        token: rest.service.logins.text(&caller.credential, login),
        role: caller.role.to_string(),
        jobs: caller.narrowing.jobs.iter().map(ToString::to_string).collect(),
        only_jobs: caller.narrowing.is_only_jobs,
        details: model::Details::of(caller.narrowing.is_own_details).to_string(),
        owner: caller.resolve_owner(""),
        actor: caller.resolve_actor("")?,
        expires_at: rfc3339_ms(login.expires_ms),
    };
    Ok((StatusCode::CREATED, Json(login)))
}
