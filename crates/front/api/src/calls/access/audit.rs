//! The audit calls, which report who changed what. They require the role admin.

use model::Role;
use node_services::ChangeStream;
use node_services::{ChangeFilter, Position, Refused};
use proto::api::*;
use tonic::Status;

use crate::auth::caller::Caller;
use crate::calls::{Service, page_limit};
use crate::reply::refusal::{invalid, status};
use crate::reply::streams::ResponseSender;

impl Service {
    pub(crate) async fn audit(
        &self,
        caller: &Caller,
        request: AuditRequest,
    ) -> Result<AuditResponse, Refused> {
        caller.require_role(Role::Admin, "read the audit")?;
        let AuditRequest { since_ms, actor, action, limit, before } = request;
        let text = |text: String| (!text.is_empty()).then_some(text);
        let filter = ChangeFilter { since_ms, actor: text(actor), action: text(action) };
        let page = self
            .handle
            .activity()
            .changes(filter, position("before", &before)?, page_limit(limit))
            .await?;
        let change = |((index, _), change): (Position, node_services::Change)| {
            change_to_message(index, change)
        };
        Ok(AuditResponse {
            changes: page.records.into_iter().map(change).collect(),
            next_before: position_text(page.next),
            damaged: page.damaged,
        })
    }

    /// The changes that match a request, as a stream.
    pub(crate) async fn follow_audit(
        &self,
        caller: &Caller,
        request: &FollowAuditRequest,
    ) -> Result<ChangeStream, Refused> {
        caller.require_role(Role::Admin, "follow the audit")?;
        let text = |text: &String| (!text.is_empty()).then(|| text.clone());
        let filter = ChangeFilter {
            since_ms: 0,
            actor: text(&request.actor),
            action: text(&request.action),
        };
        self.handle.activity().changes_after(filter, request.after).await
    }
}

/// Sends changes as they happen or, without `follow`, only the existing ones.
pub(crate) async fn forward(
    mut changes: ChangeStream,
    follow: bool,
    responses: ResponseSender<ChangeBatch>,
) -> Result<(), Status> {
    responses.send(ChangeBatch { index: changes.resume_index(), ..Default::default() }).await?;
    loop {
        let batch = if follow { changes.next().await.map(Some) } else { changes.try_next().await };
        match batch.map_err(|refused| status(&refused))? {
            Some(batch) => responses.send(batch_to_message(batch)).await?,
            None => {
                let last = ChangeBatch { index: changes.resume_index(), ..Default::default() };
                return responses.send(last).await;
            }
        }
    }
}

/// Converts a batch of changes to its message.
pub(crate) fn batch_to_message(batch: node_services::ChangeBatch) -> ChangeBatch {
    let node_services::ChangeBatch { index, changes, damaged } = batch;
    let changes =
        changes.into_iter().map(|(index, change)| change_to_message(index, change)).collect();
    ChangeBatch { index, changes, damaged }
}

fn change_to_message(index: u64, change: node_services::Change) -> Change {
    Change {
        time_ms: change.time_ms,
        action: change.action,
        on: change.on,
        actor: change.actor,
        reason: change.reason,
        token: change.token,
        address: change.address,
        index,
    }
}

/// Parses an audit position, as the previous page returned it.
pub(crate) fn position(field: &str, text: &str) -> Result<Option<Position>, Refused> {
    if text.is_empty() {
        return Ok(None);
    }
    let read = || {
        let (index, nth) = text.split_once('.')?;
        Some((index.parse().ok()?, nth.parse().ok()?))
    };
    let none = || invalid(format!("{field}: `{text}` is not a position such as `812.0`"));
    read().map(Some).ok_or_else(none)
}

/// The reverse of [`position`].
pub(crate) fn position_text(position: Option<Position>) -> String {
    position.map_or(String::new(), |(index, nth)| format!("{index}.{nth}"))
}
