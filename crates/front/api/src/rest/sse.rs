//! Server-Sent Events: the response, and how clients resume.

use std::convert::Infallible;
use std::time::Duration;

use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures::Stream;
use http::HeaderMap;
use serde::Serialize;
use utoipa::ToSchema;

use crate::reply::problem::Problem;

/// How often an idle connection gets a keep-alive comment.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// A Server-Sent Event. Comments between the events keep the connection open.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub(crate) struct ServerSentEvent {
    /// The kind of event: `output`, `change`, `end` or `error`.
    #[schema(example = "output")]
    pub event: Option<String>,
    /// The data as JSON: an `Output`, an `Event`, a `Change` or a `Problem`.
    pub data: Option<String>,
    /// The value of `Last-Event-ID` to resume after this event.
    pub id: Option<String>,
}

/// Responds with a stream of events.
pub(super) fn response(
    events: impl Stream<Item = Result<Event, Infallible>> + Send + 'static,
) -> Response {
    let keep_alive = KeepAlive::new().interval(KEEP_ALIVE);
    Sse::new(events).keep_alive(keep_alive).into_response()
}

/// The index to resume after, for a client that reconnects.
pub(super) fn last_event_id(headers: &HeaderMap) -> Result<Option<u64>, Problem> {
    let index = |id: &http::HeaderValue| {
        id.to_str()
            .ok()
            .and_then(|id| id.parse().ok())
            .ok_or_else(|| Problem::parameter("Last-Event-ID", "it is not the id of an event"))
    };
    headers.get("last-event-id").map(index).transpose()
}
