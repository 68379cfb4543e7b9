//! Sends stored tails of output to a control node that lacks them.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Attempt, NodeId};
use peer::service::Refused as ServiceRefusal;
use prost::Message;
use proto::peer::Piece;
use proto::peer::copy_request::StoredTails;
use tokio::sync::mpsc;

use super::fetching::FETCHED_MAX;
use super::store::Tails;

/// Sends the requested tails that are stored here.
pub async fn send_tails(
    tails: Arc<Tails>,
    wanted: StoredTails,
    pieces: mpsc::Sender<Piece>,
) -> Result<(), ServiceRefusal> {
    let unavailable = |why: &str| ServiceRefusal::Unavailable(format!("the tails: {why}"));
    let node =
        NodeId::from_bytes(&wanted.node_id).ok_or_else(|| unavailable("no node has this id"))?;
    let attempts = wanted.attempts.into_iter().take(FETCHED_MAX).map(Attempt::from);
    let attempts: BTreeSet<Attempt> = attempts.collect();
    let sent = tokio::task::spawn_blocking(move || {
        let piece = |bytes, last| Piece { file: None, bytes, last };
        tails.for_each(node, &attempts, |tail| {
            pieces.blocking_send(piece(tail.encode_to_vec(), false)).is_ok()
        });
        let _ = pieces.blocking_send(piece(Vec::new(), true)); // The receiver may have gone.
    });
    sent.await.map_err(|error| unavailable(&error.to_string()))
}
