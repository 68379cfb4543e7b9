//! Reads the output that a rerun has inherited before its own.
//!
//! Each run had ended before its rerun began, so reading one after the other keeps the order of time.

use history::History;
use model::Refused;
use query::Resolved;
use tokio::sync::mpsc;

use super::locations::Attempts;
use super::reader::{LogsRequest, Reader, ReaderContext};
use crate::{BufferPermit, Chunk};

/// Sends the output of the selected elements, in whichever run they ran.
pub(super) async fn read_all(
    context: ReaderContext,
    resolved: Resolved,
    options: LogsRequest,
    sender: &mpsc::Sender<Result<(Chunk, BufferPermit), Refused>>,
) -> Result<(), Refused> {
    for older in older_parts(&context, &resolved).await? {
        let reader = Reader::new(context.clone(), older.resolved, options.clone(), sender.clone());
        reader.of_attempts(older.attempts).run().await?;
    }
    Reader::new(context, resolved, options, sender.clone()).run().await
}

/// What is read of an older run.
struct OlderPart {
    resolved: Resolved,
    attempts: Attempts,
}

/// The elements that have ended in older runs, and the beginnings of those that were resumed, the oldest first.
async fn older_parts(
    context: &ReaderContext,
    resolved: &Resolved,
) -> Result<Vec<OlderPart>, Refused> {
    // The run may have ended since it was resolved.
    let view = context.views.borrow().clone();
    let mut resolved = resolved.clone();
    context.history.refresh(&view, &mut resolved).await?;
    if resolved.source(&view).is_none() {
        return Ok(Vec::new());
    }

    let find = |history: &History| {
        let inherited = query::inherited(&view, history, &resolved);
        let mut parts = Vec::new();
        for later in inherited.iter().chain([&resolved]) {
            let earlier = query::before_checkpoints(&view, history, later).into_iter();
            parts.extend(
                earlier.map(|resolved| OlderPart { resolved, attempts: Attempts::Continued }),
            );
        }
        let whole = |resolved| OlderPart { resolved, attempts: Attempts::All };
        parts.extend(inherited.into_iter().map(whole));
        parts.sort_by_key(|part| part.resolved.run);
        parts
    };
    Ok(context.history.read(find).await)
}
