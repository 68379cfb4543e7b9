//! The state of the routes.

use std::sync::Arc;

use tokio::sync::RwLock;

use crate::calls::Service;

/// The state shared by all routes.
#[derive(Clone)]
pub(super) struct Rest {
    pub(super) service: Arc<Service>,
    /// Held until a request for a tick or a backfill is committed: shared, but exclusively by one that may be a repetition, so
    /// that it sees the ticks of all requests before it.
    pub(super) tick_requests: Arc<RwLock<()>>,
}
