//! One connection to a port of a task.

use client::Client;
use proto::api::forward_response::Kind;
use proto::api::{ForwardOpened, ForwardRequest, ForwardResponse, ForwardStart, forward_request};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

const PIECE_BYTES: usize = 64 << 10;

pub(super) struct Connection {
    pub(super) opened: ForwardOpened,
    requests: mpsc::Sender<ForwardRequest>,
    responses: Streaming<ForwardResponse>,
}

impl Connection {
    pub(super) async fn open(client: &Client, start: ForwardStart) -> Result<Connection, Status> {
        let (requests, sent) = mpsc::channel(4);
        let _ =
            requests.try_send(ForwardRequest { kind: Some(forward_request::Kind::Start(start)) });
        let mut responses = client.exec().forward(ReceiverStream::new(sent)).await?.into_inner();
        match responses.message().await?.and_then(|first| first.kind) {
            Some(Kind::Opened(opened)) => Ok(Connection { opened, requests, responses }),
            _ => Err(Status::unavailable("the node ended the call")),
        }
    }

    /// Copies `from` to the task, and the task's data to `to`, until both directions have ended.
    /// With `ends_with_task`, it returns as soon as the task has closed its side.
    pub(super) async fn pass(
        mut self,
        mut from: impl AsyncRead + Unpin,
        mut to: impl AsyncWrite + Unpin,
        ends_with_task: bool,
    ) -> Result<(), Status> {
        let up = async {
            loop {
                let mut piece = Vec::with_capacity(PIECE_BYTES);
                let length = from.read_buf(&mut piece).await?;
                let request = ForwardRequest { kind: Some(forward_request::Kind::Data(piece)) };
                if self.requests.send(request).await.is_err() || length == 0 {
                    return std::future::pending().await;
                }
            }
        };

        let down = async {
            while let Some(Kind::Data(data)) =
                self.responses.message().await?.and_then(|next| next.kind)
            {
                if !data.is_empty() {
                    to.write_all(&data).await?;
                } else if ends_with_task {
                    break;
                } else {
                    to.shutdown().await?;
                }
                to.flush().await?;
            }
            Ok(())
        };

        tokio::select! {
            passed = down => passed,
            failed = up => failed,
        }
    }
}
