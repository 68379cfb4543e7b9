//! Runs blocking work on threads made for it, so that it does not hold up other tasks.
//!
//! A single-threaded runtime, as simulations use, does the work in place: work on another thread
//! would finish at an arbitrary time, and a seed would no longer repeat a run.

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::JoinHandle;

/// Starts blocking work. Dropping the handle does not cancel it.
#[expect(clippy::disallowed_methods, reason = "it stands in for `spawn_blocking`")]
pub fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    if is_alone() { tokio::spawn(async move { work() }) } else { tokio::task::spawn_blocking(work) }
}

/// Does blocking work on this thread while other tasks continue on others.
pub fn in_place<T>(work: impl FnOnce() -> T) -> T {
    if is_alone() { work() } else { tokio::task::block_in_place(work) }
}

/// Whether the runtime has a single thread.
fn is_alone() -> bool {
    Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread
}
