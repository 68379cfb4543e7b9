//! The state of the routes.

use std::sync::Arc;

use super::limiter::Limiter;
use crate::calls::Service;

/// The state shared by all routes.
#[derive(Clone)]
pub(super) struct Rest {
    pub(super) service: Arc<Service>,
    /// The limit for responses that are streams.
    pub(super) streams: Limiter,
    /// The limit for connections to ports of tasks.
    pub(super) ports: Limiter,
}
