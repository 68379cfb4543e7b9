//! Locks.

use proto::api;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The locks that have a size, are held or are waited for.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Locks {
    /// The locks, by name.
    pub locks: Vec<Lock>,
}

impl From<&api::ListLocksResponse> for Locks {
    fn from(answer: &api::ListLocksResponse) -> Locks {
        Locks { locks: answer.locks.iter().map(Lock::from).collect() }
    }
}

/// A limit on how many attempts in the whole cluster use something at once.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Lock {
    /// Its name.
    #[schema(example = "db")]
    pub name: String,
    /// How much of it can be held at once.
    pub size: u64,
    /// How much of it attempts hold.
    pub held: u64,
    /// Up to ten runs that hold it.
    pub holders: Vec<u64>,
    /// The number of tasks with queued elements that need it.
    pub waiting: u64,
}

impl From<&api::LockStatus> for Lock {
    fn from(lock: &api::LockStatus) -> Lock {
        let api::LockStatus { name, size, held, holders, waiting } = lock.clone();
        Lock { name, size, held, holders, waiting }
    }
}

/// A request to set the size of a lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SetLock {
    /// How much of it can be held at once.
    #[schema(required, minimum = 1, maximum = 1000000)]
    pub size: u64,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}
