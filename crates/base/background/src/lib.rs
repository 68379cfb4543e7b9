//! Starts background tasks and threads, each with a name and a [`Policy`] for its failure.
//!
//! Tokio keeps the panic of a task in a handle that mostly nobody reads, so a node would go on without the task and
//! look healthy. Here the failure is recorded, and the daemon waits for it with [`failure`].
//!
//! There is one record for the process, because a daemon runs one node; a handle for each node would have to be passed
//! to every crate. This crate must never stop anything itself. So the nodes of a simulation, which do not read the
//! record, cannot affect each other, and neither can a task that ends during a shutdown change the exit code.

mod failures;

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::{io, thread};

use tokio::runtime::Handle;
use tokio::task::{AbortHandle, JoinHandle, JoinSet};

pub use Policy::{Essential, Isolated, Lasting};
pub use failures::{Failure, failure, first_panic};

/// The module for `--log`.
const LOG_TARGET: &str = "node::background";

/// What the end of a task means for its node. To abort a task is never a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Policy {
    /// The task runs as long as the node. If it panics or returns, the node stops.
    Lasting,
    /// The task may return, but the node depends on its work. If it panics, the node stops.
    Essential,
    /// The task serves one request or connection, or its caller handles its failure. A panic is only logged.
    Isolated,
}

#[expect(clippy::disallowed_methods, reason = "this is what replaces them")]
impl Policy {
    /// Starts a task. Dropping the handle does not cancel it.
    pub fn spawn<T: Send + 'static>(
        self,
        name: &'static str,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        tokio::spawn(self.watch(name, Box::pin(task)))
    }

    /// Starts a task on the given runtime.
    pub fn spawn_on<T: Send + 'static>(
        self,
        runtime: &Handle,
        name: &'static str,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        runtime.spawn(self.watch(name, Box::pin(task)))
    }

    /// Starts a task that is aborted when `set` is dropped.
    pub fn spawn_in<T: Send + 'static>(
        self,
        set: &mut JoinSet<T>,
        name: &'static str,
        task: impl Future<Output = T> + Send + 'static,
    ) -> AbortHandle {
        set.spawn(self.watch(name, Box::pin(task)))
    }

    /// Starts a thread.
    pub fn spawn_thread(
        self,
        name: &'static str,
        work: impl FnOnce() + Send + 'static,
    ) -> io::Result<thread::JoinHandle<()>> {
        thread::Builder::new().name(name.to_owned()).spawn(move || {
            self.report_panic(name, work);
            self.report_return(name);
        })
    }

    /// The task is boxed so that this function and tokio's code are compiled once for each `T`, not for each task.
    async fn watch<T>(
        self,
        name: &'static str,
        mut task: Pin<Box<dyn Future<Output = T> + Send>>,
    ) -> T {
        let output =
            poll_fn(|context| self.report_panic(name, || task.as_mut().poll(context))).await;
        self.report_return(name);
        output
    }

    /// Runs `work`. A panic is reported and then continues, so that it also reaches the task's handle.
    fn report_panic<T>(self, name: &'static str, work: impl FnOnce() -> T) -> T {
        catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
            if self != Isolated {
                failures::record(Failure::Panicked(name));
            }
            // The panic hook has already printed the message and its place.
            tracing::error!(target: LOG_TARGET, name, "a background task has panicked");
            resume_unwind(panic)
        })
    }

    fn report_return(self, name: &'static str) {
        if self == Lasting {
            failures::record(Failure::Returned(name));
        }
    }
}

/// Owns a task, and aborts it when it is dropped.
#[derive(Debug)]
pub struct AbortOnDrop<T = ()>(pub JoinHandle<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
