//! The chunks in which data is sent to another control node.

use std::time::Duration;

use proto::peer::Piece;
use tonic::{Status, Streaming};

/// Size of a chunk, in bytes.
pub(super) const PIECE_BYTES: usize = 256 << 10;
/// How long to wait for the next chunk.
const PIECE_TIMEOUT: Duration = Duration::from_secs(30);

/// Receives the next chunk. The stream must not end before the last one.
pub(super) async fn next_piece(pieces: &mut Streaming<Piece>) -> Result<Piece, String> {
    next_piece_or_status(pieces).await.map_err(|status| status.message().to_owned())
}

/// The same for a caller that tells refusals apart.
pub(super) async fn next_piece_or_status(pieces: &mut Streaming<Piece>) -> Result<Piece, Status> {
    let piece = tokio::time::timeout(PIECE_TIMEOUT, pieces.message()).await;
    let piece = piece.map_err(|_| Status::unavailable("it stands still"))??;
    piece.ok_or_else(|| Status::unavailable("the transfer was interrupted"))
}
