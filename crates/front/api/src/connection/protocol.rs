//! Detects the protocol of a request: one listener serves gRPC and REST.
//!
//! A refusal has to be sent in the caller's protocol, or the client cannot read it.

use http::HeaderMap;
use http::header::CONTENT_TYPE;

/// Whether the request is gRPC.
pub(crate) fn is_grpc(headers: &HeaderMap) -> bool {
    let content_type = headers.get(CONTENT_TYPE);
    content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}
