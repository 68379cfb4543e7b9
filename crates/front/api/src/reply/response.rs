//! A refusal that is made before a request has reached its route.

use axum::response::{IntoResponse, Response};
use node_services::Refused;

use super::problem::Problem;
use super::refusal::status;

/// The response to a refused request, in the caller's protocol.
pub(crate) fn refused(refusal: &Refused, grpc: bool) -> Response {
    if grpc { status(refusal).into_http() } else { Problem::from(refusal.clone()).into_response() }
}
