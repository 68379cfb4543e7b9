//! `AuditEntry`: records a change to something outside the state.

use proto::record::AuditEntry;

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::event::Event;

pub(crate) fn apply(context: &mut Context, audit_entry: &AuditEntry) -> Result<Answer, Refusal> {
    let action: Action = audit_entry.action.parse().map_err(|()| proto::InvalidField("action"))?;
    let because = audit_entry.because.clone().unwrap_or_default();
    context.record_change(Change::new(
        action,
        audit_entry.on.clone(),
        &because,
        audit_entry.from.as_ref(),
    ));
    if let Some(mut purge) = audit_entry.purge.clone() {
        // The filter must select the same runs when this entry is replayed later, so it excludes
        // runs that end after this batch.
        let by_now = context.now_ms + 1;
        purge.ended_before_ms = match purge.ended_before_ms {
            0 => by_now,
            before => before.min(by_now),
        };
        context.events.push(Event::Purge(Box::new(purge)));
    }
    Ok(Answer::Noted)
}
