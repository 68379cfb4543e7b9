//! Requests that may send SIGTERM to the process that makes them.
//!
//! A task that requeues itself gets SIGTERM in all of its processes, and the signal can be faster than the response.
//! If the command died of it, its caller would see a failure although the request has succeeded.

use std::pin::pin;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};

use crate::failure::Failure;

/// How long the response may take after the signal, so that `kill` and `timeout` still end the command.
const PATIENCE: Duration = Duration::from_secs(10);

/// Finishes `work` although SIGTERM arrives. The signal no longer ends the process afterwards, so it must exit soon.
pub async fn outlast<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let mut signals = signal(SignalKind::terminate())
        .map_err(|error| Failure::new(format!("cannot handle SIGTERM: {error}")))?;
    let mut work = pin!(work);
    tokio::select! {
        result = &mut work => return result,
        _ = signals.recv() => {}
    }
    tokio::time::timeout(PATIENCE, work).await.unwrap_or_else(|_| {
        Err(Failure::new("stopped by SIGTERM before the node answered")
            .hint("the request may have had its effect: look at `windlass events`"))
    })
}
