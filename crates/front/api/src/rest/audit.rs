//! The audit: the list of changes, and a stream of new ones.

use std::collections::{BTreeSet, VecDeque};
use std::convert::Infallible;

use axum::Json;
use axum::extract::State;
use axum::response::sse::Event as SseEvent;
use axum::response::{IntoResponse, Response};
use futures::Stream;
use futures::stream::unfold;
use http::{HeaderMap, Uri};
use json::{AuditFilters, AuditPage, Change};
use node_services::ChangeStream;
use node_services::{Action, Refused};
use proto::api;
use serde::Deserialize;
use utoipa::IntoParams;

use super::cursor;
use super::negotiate::{EVENTS, choose};
use super::query::{instant, limit};
use super::request::Params;
use super::sse;
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::calls::access::audit::batch_to_message;
use crate::reply::problem::Problem;

/// The actors of this many changes are offered as filters.
const CHANGES_FOR_ACTORS: u32 = 10_000;

/// Filters for the changes. A change must match all that are given.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct ListChanges {
    /// Only changes that were made at this time or later.
    since: Option<String>,
    /// Only changes by this actor, such as `token:ci`. `ci` stands for any actor with that name.
    actor: Option<String>,
    /// Only changes of this kind, such as `cancel`.
    action: Option<String>,
    /// The maximum number of changes.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    limit: Option<u32>,
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
}

/// List changes and who made them, latest first
#[utoipa::path(get, path = "/v1/audit", tag = "security", operation_id = "list_changes", params(ListChanges),
    responses((status = 200, description = "A page of changes; `Link` refers to the next one", body = AuditPage,
        headers(("Link" = String, description = "The next page, with `rel=\"next\"`; omitted on the last page")))))]
pub(super) async fn list(
    State(rest): State<Rest>,
    caller: Caller,
    uri: Uri,
    Params(params): Params<ListChanges>,
) -> Result<Response, Problem> {
    let request = api::AuditRequest {
        since_ms: instant("since", params.since.as_deref())?,
        actor: params.actor.unwrap_or_default(),
        action: params.action.unwrap_or_default(),
        limit: limit(params.limit)?,
        before: params.cursor.unwrap_or_default(),
    };
    let page = rest.service.audit(&caller, request).await?;
    let headers = cursor::headers(&uri, &page.next_before);
    let next_cursor = (!page.next_before.is_empty()).then_some(page.next_before);
    let changes = page.changes.iter().map(Change::from).collect();
    let page = AuditPage { changes, next_cursor, damaged: page.damaged };
    Ok((headers, Json(page)).into_response())
}

/// List values for the filters of the audit log
#[utoipa::path(get, path = "/v1/audit/filters", tag = "security", operation_id = "list_audit_filters",
    responses((status = 200, description = "The values", body = AuditFilters)))]
pub(super) async fn filters(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<Json<AuditFilters>, Problem> {
    let request = api::AuditRequest { limit: CHANGES_FOR_ACTORS, ..Default::default() };
    let changes = rest.service.audit(&caller, request).await?.changes;
    let actors = BTreeSet::from_iter(changes.into_iter().map(|change| change.actor));
    let actions = BTreeSet::from_iter(Action::ALL.iter().map(Action::to_string));
    Ok(Json(AuditFilters { actors: Vec::from_iter(actors), actions: Vec::from_iter(actions) }))
}

/// Filters for the changes. A change must match all that are given.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct WatchChanges {
    /// Only changes by this actor, such as `token:ci`. `ci` stands for any actor with that name.
    actor: Option<String>,
    /// Only changes of this kind, such as `cancel`.
    action: Option<String>,
    /// Only changes after this journal index; 0 for all that are kept. By default, only new
    /// changes.
    after: Option<u64>,
    /// Whether to wait for new changes. If `false`, the response ends after the existing ones.
    #[param(default = true)]
    follow: Option<bool>,
}

/// Stream changes and who made them
///
/// Each change is a Server-Sent Event `change` with a `Change` as data. If the stream fails, it
/// ends with `error` and a `Problem`. `Last-Event-ID` resumes after that event. If the changes
/// after it are no longer kept, the response is 410, and `oldest` is the lowest index to resume
/// after. Requires the role admin.
#[utoipa::path(get, path = "/v1/audit/events", tag = "security", operation_id = "watch_audit",
    params(WatchChanges, ("Last-Event-ID" = Option<String>, Header, description = "The id of the last event received; takes precedence over `after`")),
    responses((status = 200, description = "The changes", body = super::sse::ServerSentEvent, content_type = "text/event-stream"),
        (status = 410, description = "The requested changes are no longer kept", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn follow(
    State(rest): State<Rest>,
    caller: Caller,
    headers: HeaderMap,
    Params(params): Params<WatchChanges>,
) -> Result<Response, Problem> {
    choose(&headers, &[EVENTS])?;
    let request = api::FollowAuditRequest {
        actor: params.actor.unwrap_or_default(),
        action: params.action.unwrap_or_default(),
        after: sse::last_event_id(&headers)?.or(params.after),
        follow: params.follow.unwrap_or(true),
    };
    let changes = rest.service.follow_audit(&caller, &request).await?;
    let feed = ChangeFeed { changes, follow: request.follow, waiting: VecDeque::new() };
    Ok(sse::response(sse_events(feed)))
}

/// A stream of changes, which counts towards the limit for streams.
struct ChangeFeed {
    changes: ChangeStream,
    follow: bool,
    /// The rest of the last batch.
    waiting: VecDeque<SseEvent>,
}

impl ChangeFeed {
    /// The next change; `None` at the end.
    async fn next(&mut self) -> Result<Option<SseEvent>, Refused> {
        if let Some(sent) = self.waiting.pop_front() {
            return Ok(Some(sent));
        }

        let batch = if self.follow {
            Some(self.changes.next().await?)
        } else {
            self.changes.try_next().await?
        };
        let Some(batch) = batch.map(batch_to_message) else { return Ok(None) };

        let mut changes = batch.changes.iter().peekable();
        while let Some(change) = changes.next() {
            let text = serde_json::to_string(&Change::from(change));
            let text = text.expect("an event is valid JSON");
            let mut sent = SseEvent::default().event("change").data(text);
            // Only the last change of a journal index has an id: a client must not resume in the
            // middle.
            let id = match changes.peek() {
                Some(next) if next.index == change.index => None,
                Some(_) => Some(change.index),
                None => Some(batch.index),
            };
            if let Some(id) = id {
                sent = sent.id(id.to_string());
            }
            self.waiting.push_back(sent);
        }

        if batch.damaged > 0 {
            let note = format!(
                "{} parts of the audit log are damaged, changes may be missing",
                batch.damaged
            );
            self.waiting.push_back(SseEvent::default().comment(note));
        }

        let only_id = || SseEvent::default().id(batch.index.to_string());
        Ok(Some(self.waiting.pop_front().unwrap_or_else(only_id)))
    }
}

fn sse_events(feed: ChangeFeed) -> impl Stream<Item = Result<SseEvent, Infallible>> {
    unfold(Some(feed), async |feed| {
        let mut feed = feed?;
        match feed.next().await {
            Ok(sent) => Some((Ok(sent?), Some(feed))),
            Err(refused) => Some((Ok(Problem::from(refused).event()), None)),
        }
    })
}
