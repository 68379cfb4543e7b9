//! Keeps the guard of a streamed message until the message has left the node.
//!
//! The HTTP server takes about 400 KiB of each response before it notices that the client does not read. Were a guard
//! dropped when the server takes its message, no budget would cover that memory.

use std::any::Any;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use http_body_util::BodyExt;

/// Whatever has to live as long as a message.
pub(crate) type Guard = Box<dyn Any + Send>;

/// The guards of the messages that are being encoded for one response.
#[derive(Clone, Default)]
pub(crate) struct Unsent(Arc<Mutex<Vec<Guard>>>);

/// Encoded messages, which the server drops once it has written them to the connection.
struct GuardedBytes {
    bytes: Bytes,
    _guards: Vec<Guard>,
}

impl Unsent {
    /// Adds the guard of a message that becomes part of the next bytes of the body.
    pub(crate) fn add(&self, guard: Guard) {
        self.lock().push(guard);
    }

    /// Drops the guards of messages that have added nothing to the body.
    pub(crate) fn clear(&self) {
        self.lock().clear();
    }

    /// Makes the bytes of a response own the guards of their messages.
    pub(crate) fn attach_to(self, response: Response) -> Response {
        let guarded = move |bytes| {
            Bytes::from_owner(GuardedBytes { bytes, _guards: std::mem::take(&mut *self.lock()) })
        };
        response.map(|body| Body::new(body.map_frame(move |frame| frame.map_data(&guarded))))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Guard>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// For gRPC, whose methods do not see the body and leave their [`Unsent`] in the extensions.
pub(crate) fn attach(mut response: Response) -> Response {
    match response.extensions_mut().remove::<Unsent>() {
        Some(unsent) => unsent.attach_to(response),
        None => response,
    }
}

impl AsRef<[u8]> for GuardedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
