//! Response streams whose producer runs exactly as long as the stream is in use.

use std::pin::Pin;

use futures::{Stream, StreamExt};
use model::{Hinted, NodeId};
use proto::session::{ToControl, ToWorker, to_control};
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use crate::calls::CallPermit;

/// The maximum size of the texts by which a node describes itself: its name, its labels and its problems.
const NODE_INFO_BYTES_MAX: usize = 64 << 10;
/// How many messages are buffered in each direction.
const MESSAGES_MAX: usize = 64;

/// A stream of responses.
pub(crate) type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Passes the messages of `node` to `serve`, and returns its responses. `call` is held until the session
/// ends.
///
/// Dropping the response stream also drops the future of `serve`.
pub(crate) fn serve_session<S, F>(
    node: NodeId,
    mut messages: Streaming<ToControl>,
    call: CallPermit,
    serve: S,
) -> Answers<ToWorker>
where
    S: FnOnce(mpsc::Receiver<ToControl>, mpsc::Sender<ToWorker>) -> F + Send + 'static,
    F: Future<Output = Result<(), Status>> + Send,
{
    let (to_control, from_worker) = mpsc::channel(MESSAGES_MAX);
    answers(MESSAGES_MAX, async move |to_worker| {
        let _call = call;
        let pump = async {
            while let Some(Ok(message)) = messages.next().await {
                check(&message, node)?;
                if to_control.send(message).await.is_err() {
                    break;
                }
            }
            drop(to_control);
            Ok(())
        };
        let session = serve(from_worker, to_worker);
        // When the worker closes its side, only `pump` ends, so the session can still finish its work.
        tokio::select! { Err(status) = pump => Err(status), ended = session => ended }
    })
}

/// Returns the messages that `serve` sends, with up to `answers_max` of them buffered.
///
/// Dropping the stream also drops the future of `serve`.
pub(crate) fn answers<T, S, F>(answers_max: usize, serve: S) -> Answers<T>
where
    T: Send + 'static,
    S: FnOnce(mpsc::Sender<T>) -> F,
    F: Future<Output = Result<(), Status>> + Send + 'static,
{
    let (sender, answers) = mpsc::channel(answers_max);
    let (mut end, ended) = oneshot::channel();
    // The task belongs to the response stream: dropping that also drops `ended`, which the task notices.
    let serving = serve(sender);
    background::Isolated.spawn("peer stream", async move {
        let ended = tokio::select! {
            ended = serving => ended,
            () = end.closed() => return,
        };
        let _ = end.send(ended);
    });
    let last = futures::stream::once(ended).filter_map(async |ended| match ended {
        Ok(Err(status)) => Some(Err(status)),
        _ => None,
    });
    // The channel closes when `serve` has ended. Then its error follows, if there is one.
    Box::pin(ReceiverStream::new(answers).map(Ok).chain(last))
}

/// Checks that a worker speaks only for itself, and that its description is not too large, as every control
/// node has to store it.
// Tonic determines the type and size of the error.
#[allow(clippy::result_large_err)]
fn check(message: &ToControl, node: NodeId) -> Result<(), Status> {
    let text = match &message.kind {
        Some(to_control::Kind::Hello(hello)) => {
            if NodeId::from_bytes(&hello.node_id) != Some(node) {
                let why = "the hello and the certificate name different nodes";
                return Err(Status::permission_denied(why));
            }
            let labels = hello.labels.iter().flat_map(|label| [&label.key, &label.value]);
            let texts = [&hello.name, &hello.version, &hello.containment];
            let described: usize = labels.chain(texts).map(String::len).sum();
            described + condition_bytes(&hello.faults, &hello.degraded)
        }
        Some(to_control::Kind::Condition(condition)) => {
            condition_bytes(&condition.faults, &condition.degraded)
        }
        _ => 0,
    };
    if text <= NODE_INFO_BYTES_MAX {
        Ok(())
    } else {
        Err(Status::invalid_argument(Hinted::new(
            format!(
                "the description of the node has {text} bytes, which exceeds the limit of {NODE_INFO_BYTES_MAX}"
            ),
            "give it fewer labels",
        )))
    }
}

/// The size of a condition, which is sent both as faults and as their text.
fn condition_bytes(faults: &[proto::job::NodeFault], text: &str) -> usize {
    let as_faults: usize = faults.iter().map(prost::Message::encoded_len).sum();
    as_faults.max(text.len())
}
