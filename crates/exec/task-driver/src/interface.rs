//! What a driver has to do. The crate `conformance` checks it.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use model::{Ending, NotStarted, RemoteJob, Usage};
use proto::job::Enforcement;

use crate::job::Job;

/// A call to a service. It has a time limit, and the driver repeats no request that may have had an effect.
pub type Call<'a, T> = BoxFuture<'a, Result<T, Error>>;

/// Calls a service that runs jobs. Jobs outlive their driver: any other finds them by their id.
pub trait Driver: Send + Sync {
    /// Asks for a job, and returns the reason if it is refused. An id starts at most one job,
    /// however often it is asked for.
    fn start<'a>(&'a self, job: &'a Job) -> Call<'a, Option<NotStarted>>;

    /// How far a job is.
    fn status<'a>(&'a self, job: &'a Job) -> Call<'a, Status>;

    /// Begins to end a job. An id that is unknown is used up, since a request for it may still be
    /// on its way. Returns whether the service itself has accepted that.
    fn kill<'a>(&'a self, job: &'a Job) -> Call<'a, bool>;

    /// A part of a job's output from `offset` on; empty at its end, or if the job is unknown.
    /// `remote_id` is that of its [`End`], if it has ended with one.
    fn log<'a>(&'a self, id: &'a str, remote_id: Option<&'a str>, offset: u64)
    -> Call<'a, Vec<u8>>;

    /// Checks that the service answers.
    fn probe(&self) -> Call<'_, ()>;

    /// Begins to end the jobs of this cluster that have no attempt, and returns how many of them may
    /// still run. A service that cannot list its jobs has none.
    fn prune<'a>(&'a self, _prune: Pruning<'a>) -> Call<'a, usize> {
        Box::pin(async { Ok(0) })
    }

    /// How the service differs from a processor.
    fn traits(&self) -> Traits {
        Traits::default()
    }
}

/// What a search for jobs without an attempt needs to know.
pub struct Pruning<'a> {
    /// The ids of the jobs that have an attempt. It must be awaited after the jobs were listed, so
    /// that it is never older than one of them.
    pub wanted: Call<'a, BTreeSet<String>>,
    /// Jobs that somebody else has begun to end count too, even if they are expensive to find.
    pub is_thorough: bool,
}

/// How a service differs from a processor.
#[derive(Clone, Debug, Default)]
pub struct Traits {
    /// A refusal is always that of the service, and never that of a gateway which has passed the request on.
    pub refusals_are_final: bool,
    /// Which limits it enforces; `None` for none.
    pub enforcement: Option<Enforcement>,
}

/// How far a job is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    /// It was not found, as the text says in the service's terms. It may run all the same: the
    /// answer may be that of a gateway, or out of date.
    NotFound(String),
    /// It was not found either, and it is too late to ask for it or to use up its id.
    Forgotten(String),
    /// It has not started.
    Queued,
    /// It may have processes.
    Running,
    /// It has none, and never will.
    Stopped(Box<End>),
}

/// What a service says of a job that has stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct End {
    /// How it has ended.
    pub ending: Ending,
    /// It was accepted, but has never started for lack of room, as the text says.
    pub no_room: Option<String>,
    /// The size of its output. Without one the output is fetched and counted.
    pub log_bytes: Option<u64>,
    /// Whether a kill has ended it, also that of another leader; `None` if the service does not say.
    pub was_killed: Option<bool>,
    /// When it has started, in Unix microseconds, if the service says it.
    pub started_us: Option<u64>,
    /// What the service calls it, if that is not its id.
    pub remote: RemoteJob,
    /// Which limits it has met.
    pub usage: Usage,
}

impl From<Ending> for End {
    fn from(ending: Ending) -> End {
        let (remote, usage) = Default::default();
        End {
            ending,
            no_room: None,
            log_bytes: None,
            was_killed: None,
            started_us: None,
            remote,
            usage,
        }
    }
}

/// Why a call has no answer. The text calls the service "it".
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// Nothing was sent.
    #[error("it cannot be reached: {0}")]
    Unreachable(String),
    /// The call had no effect, because the service takes only so many at a time. That is no fault.
    #[error("it takes no more requests at the moment")]
    Busy,
    /// The call had no effect, because the service has no room for another job at the moment. That is no
    /// fault either.
    #[error("{0}")]
    Full(String),
    /// The call may or may not have had its effect.
    #[error("{0}")]
    Unknown(String),
}
