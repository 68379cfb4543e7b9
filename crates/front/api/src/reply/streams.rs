//! Streaming responses: a task produces each of them, until it is done or the client disconnects.

use std::any::Any;
use std::future::Future;
use std::pin::Pin;

use tokio::sync::mpsc::{self, Sender};
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tonic::{Response, Status};

use super::unsent::{Guard, Unsent};

/// Messages queued for a slow client; beyond that the producer has to wait.
const QUEUED_MAX: usize = 64;

/// A streaming response.
pub(crate) type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// A queued message, with a guard that is dropped when the message has been sent.
struct QueuedMessage<T> {
    message: Result<T, Status>,
    guard: Option<Guard>,
}

/// Sends the messages of a streaming response. An error means that the client has disconnected.
pub(crate) struct ResponseSender<T>(Sender<QueuedMessage<T>>);

impl<T> Clone for ResponseSender<T> {
    fn clone(&self) -> Self {
        ResponseSender(self.0.clone())
    }
}

impl<T> ResponseSender<T> {
    /// Sends a message, as soon as there is room in the queue.
    pub(crate) async fn send(&self, message: T) -> Result<(), Status> {
        self.put(message, None).await
    }

    /// Sends a message and keeps `guard` until it has been written to the connection.
    pub(crate) async fn send_holding(
        &self,
        message: T,
        guard: impl Any + Send,
    ) -> Result<(), Status> {
        self.put(message, Some(Box::new(guard))).await
    }

    async fn put(&self, message: T, guard: Option<Guard>) -> Result<(), Status> {
        let queued = QueuedMessage { message: Ok(message), guard };
        self.0.send(queued).await.map_err(|_| Status::cancelled("the client has disconnected"))
    }
}

/// Responds with the messages that `work` sends; if it fails, its error ends the stream.
pub(crate) fn stream_response<T, F>(
    work: impl FnOnce(ResponseSender<T>) -> F,
) -> Response<ResponseStream<T>>
where
    T: Send + 'static,
    F: Future<Output = Result<(), Status>> + Send + 'static,
{
    let (sender, receiver) = mpsc::channel(QUEUED_MAX);
    let work = work(ResponseSender(sender.clone()));
    background::Isolated.spawn("response stream", async move {
        tokio::select! {
            done = work => if let Err(status) = done {
                // If the client has disconnected, nobody receives it.
                let _ = sender.send(QueuedMessage { message: Err(status), guard: None }).await;
            },
            () = sender.closed() => {}
        }
    });

    let unsent = Unsent::default();
    let encoding = unsent.clone();
    let messages = ReceiverStream::new(receiver).map(move |queued| {
        if let Some(guard) = queued.guard {
            encoding.add(guard);
        }
        queued.message
    });
    let mut response: Response<ResponseStream<T>> = Response::new(Box::pin(messages));
    response.extensions_mut().insert(unsent);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_error_ends_the_stream() {
        let messages = stream_response(|caller| async move {
            caller.send(1).await?;
            Err(Status::not_found("x"))
        });
        let all: Vec<_> = messages.into_inner().map(|m| m.map_err(|s| s.code())).collect().await;
        assert_eq!(all, [Ok(1), Err(tonic::Code::NotFound)]);
    }

    #[tokio::test]
    async fn a_guard_lives_as_long_as_the_bytes_of_its_message() {
        use http_body_util::BodyExt;

        let guard = std::sync::Arc::new(());
        let is_alive = std::sync::Arc::downgrade(&guard);
        let messages =
            stream_response(|caller| async move { caller.send_holding("x", guard).await });
        let (_, messages, extensions) = messages.into_parts();
        let mut response = axum::response::Response::new(axum::body::Body::from_stream(messages));
        *response.extensions_mut() = extensions;

        let mut body = crate::reply::unsent::attach(response).into_body();
        let frame = body.frame().await.unwrap().unwrap();
        assert!(body.frame().await.is_none());
        drop(body);
        assert_eq!(is_alive.strong_count(), 1);
        drop(frame);
        assert_eq!(is_alive.strong_count(), 0);
    }

    #[tokio::test]
    async fn work_is_cancelled_when_the_client_disconnects() {
        let (ended, mut end) = mpsc::channel::<()>(1);
        let messages = stream_response(|_: ResponseSender<u8>| async move {
            let _ended = ended;
            std::future::pending().await
        });
        drop(messages);
        assert!(end.recv().await.is_none());
    }
}
