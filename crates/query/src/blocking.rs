//! Runs blocking work on threads made for it, so that it does not hold up other tasks.
//!
//! A single-threaded runtime, as simulations use, does the work in place: work on another thread
//! would finish at an arbitrary time, and a seed would no longer repeat a run.

use std::panic::resume_unwind;
use std::thread;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::JoinHandle;

/// Starts blocking work. Dropping the handle does not cancel it.
pub fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    match is_alone() {
        true => tokio::spawn(async move { work() }),
        false => tokio::task::spawn_blocking(work),
    }
}

/// Does blocking work on this thread while other tasks continue on others.
pub fn in_place<T>(work: impl FnOnce() -> T) -> T {
    match is_alone() {
        true => work(),
        false => tokio::task::block_in_place(work),
    }
}

/// Does two pieces of blocking work at the same time; one after the other if no thread can be started.
pub fn side_by_side<A, B: Send>(
    first: impl FnOnce() -> A,
    second: impl Fn() -> B + Sync,
) -> (A, B) {
    in_place(|| {
        thread::scope(|scope| {
            let other = thread::Builder::new().spawn_scoped(scope, &second);
            let first = first();
            let second = other.map_or_else(|_| Ok(second()), |other| other.join());
            (first, second.unwrap_or_else(|panic| resume_unwind(panic)))
        })
    })
}

/// Whether the runtime has a single thread.
fn is_alone() -> bool {
    Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread
}
