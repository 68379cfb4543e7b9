//! What a driver has to do. The crate `conformance` checks it.

use futures::future::BoxFuture;
use model::{Ending, NotStarted};

use crate::job::Job;

/// A call to a service. It has a time limit, and is not repeated by the driver.
pub type Call<'a, T> = BoxFuture<'a, Result<T, Error>>;

/// Calls a service that runs jobs. Jobs outlive their driver: any other finds them by their id.
pub trait Driver: Send + Sync {
    /// Asks for a job, and returns the reason if it is refused. An id starts at most one job,
    /// however often it is asked for.
    fn start<'a>(&'a self, job: &'a Job) -> Call<'a, Option<NotStarted>>;

    /// How far a job is.
    fn status<'a>(&'a self, id: &'a str) -> Call<'a, Status>;

    /// Begins to end a job. An id that is unknown is used up, since a request for it may still be
    /// on its way. Returns whether the service itself has accepted that.
    fn kill<'a>(&'a self, id: &'a str) -> Call<'a, bool>;

    /// A part of a job's output from `offset` on; empty at its end, or if the job is unknown.
    fn log<'a>(&'a self, id: &'a str, offset: u64) -> Call<'a, Vec<u8>>;

    /// Checks that the service answers.
    fn probe(&self) -> Call<'_, ()>;
}

/// How far a job is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    /// It was not found, as the text says in the service's terms. It may run all the same: the
    /// answer may be that of a gateway, or out of date.
    NotFound(String),
    /// It has not started.
    Queued,
    /// It may have processes.
    Running,
    /// It has none, and never will.
    Stopped {
        /// How it has ended.
        ending: Ending,
        /// The size of its output, if the service says it.
        log_bytes: Option<u64>,
    },
}

/// Why a call has no answer. The text calls the service "it".
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// Nothing was sent.
    #[error("it cannot be reached: {0}")]
    Unreachable(String),
    /// The call may or may not have had its effect.
    #[error("{0}")]
    Unknown(String),
}
