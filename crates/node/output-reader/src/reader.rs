//! A stream of output from any source.

use std::task::{Context, Poll};

use tokio::sync::mpsc;

use crate::chunk::Piece;

/// Why a reader ended early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReadError {
    /// The reason, for the user.
    pub(crate) why: String,
    /// Whether to retry from the positions reached.
    pub(crate) retry: bool,
}

impl ReadError {
    /// A temporary interruption.
    pub(crate) fn interrupted(why: impl Into<String>) -> ReadError {
        ReadError { why: why.into(), retry: true }
    }

    /// A permanent failure.
    pub(crate) fn failed(why: impl Into<String>) -> ReadError {
        ReadError { why: why.into(), retry: false }
    }
}

/// Observes how much of a stream has been consumed. Dropping it cancels the stream.
pub(crate) trait FlowControl: Send + Sync {
    /// The reader has consumed a piece of this cost.
    fn consumed(&mut self, cost: usize);
}

/// The receiving end of an output stream. Dropping it cancels the stream.
pub struct OutputReader {
    pieces: mpsc::Receiver<Result<Piece, ReadError>>,
    flow_control: Option<Box<dyn FlowControl>>,
}

impl OutputReader {
    /// A stream whose sender waits for capacity.
    pub(crate) fn new(pieces: mpsc::Receiver<Result<Piece, ReadError>>) -> OutputReader {
        OutputReader { pieces, flow_control: None }
    }

    /// A stream whose sender is limited by credit.
    pub(crate) fn with_flow_control(
        pieces: mpsc::Receiver<Result<Piece, ReadError>>,
        flow_control: Box<dyn FlowControl>,
    ) -> OutputReader {
        OutputReader { pieces, flow_control: Some(flow_control) }
    }

    /// An empty stream. With `follow` it stays open.
    pub(crate) fn empty(follow: bool) -> OutputReader {
        let (sender, pieces) = mpsc::channel(1);
        if follow {
            let caught_up = Piece { chunks: Vec::new(), caught_up: true };
            let _ = sender.try_send(Ok(caught_up)); // The channel has capacity for one.
            background::Isolated.spawn("empty output", async move { sender.closed().await });
        }
        OutputReader::new(pieces)
    }

    /// Number of pieces that have not been read.
    #[cfg(test)]
    pub(crate) fn waiting(&self) -> usize {
        self.pieces.len()
    }

    /// The next piece, or `None` at the end.
    pub(crate) async fn next(&mut self) -> Option<Result<Piece, ReadError>> {
        std::future::poll_fn(|context| self.poll_next(context)).await
    }

    /// See [`OutputReader::next`].
    pub(crate) fn poll_next(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Piece, ReadError>>> {
        let next = self.pieces.poll_recv(context);
        if let Poll::Ready(Some(Ok(piece))) = &next
            && let Some(flow_control) = &mut self.flow_control
        {
            flow_control.consumed(piece.cost());
        }
        next
    }
}
