//! The chunks in which data is sent to another control node.

use std::time::Duration;

use proto::peer::Piece;
use tonic::Streaming;

/// Size of a chunk, in bytes.
pub(super) const PIECE_BYTES: usize = 256 << 10;
/// How long to wait for the next chunk.
const PIECE_TIMEOUT: Duration = Duration::from_secs(30);

/// Receives the next chunk. The stream must not end before the last one.
pub(super) async fn next_piece(pieces: &mut Streaming<Piece>) -> Result<Piece, String> {
    let piece = tokio::time::timeout(PIECE_TIMEOUT, pieces.message()).await;
    let piece = piece.map_err(|_| "it stands still".to_owned())?;
    let piece = piece.map_err(|status| status.message().to_owned())?;
    piece.ok_or_else(|| "it was cut off".to_owned())
}
