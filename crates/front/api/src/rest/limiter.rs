//! Limits concurrent requests; further ones are refused and may be retried.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use node_services::Refused;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::reply::problem::Problem;

/// The suggested delay before a retry: most requests take only moments.
const RETRY_AFTER: std::time::Duration = std::time::Duration::from_secs(1);

/// A limit for concurrent requests.
#[derive(Clone)]
pub(crate) struct Limiter {
    permits: Arc<Semaphore>,
    what: &'static str,
}

impl Limiter {
    /// At most `most` requests; `what` names them in the refusal.
    pub(super) fn new(most: usize, what: &'static str) -> Limiter {
        Limiter { permits: Arc::new(Semaphore::new(most)), what }
    }

    /// A permit, which is returned when it is dropped.
    pub(super) fn acquire(&self) -> Result<OwnedSemaphorePermit, Problem> {
        let permit = Arc::clone(&self.permits).try_acquire_owned();
        permit.map_err(|_| {
            let why = format!("too many {} are in progress", self.what);
            Problem::from(Refused::Overloaded { why, retry_after: RETRY_AFTER })
        })
    }
}

/// Passes a request on if the limit allows it.
pub(super) async fn limit(
    State(limiter): State<Limiter>,
    request: Request,
    next: Next,
) -> Response {
    match limiter.acquire() {
        Ok(_permit) => next.run(request).await,
        Err(problem) => problem.into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_above_the_limit_is_refused() {
        let limiter = Limiter::new(1, "requests");
        let held = limiter.acquire().unwrap();
        assert_eq!(limiter.acquire().unwrap_err().status, 429);
        drop(held);
        assert!(limiter.acquire().is_ok());
    }
}
