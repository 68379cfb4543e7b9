//! Why an item list cannot be used.

use std::io;

use crate::error::Error;

/// Why a list cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    /// The list is not stored here.
    #[error("it is not stored here, or was removed")]
    Missing,
    /// Its bytes do not match its hash.
    #[error("it was changed or damaged on disk")]
    Changed,
    /// It is not a valid item list, for this reason.
    #[error("{0}")]
    Invalid(String),
    /// It is too large, or the disk is full.
    #[error("{0}")]
    NoSpace(String),
    /// Another node has the list and did not send it.
    #[error("another node did not send it: {0}")]
    Elsewhere(String),
    /// An I/O error.
    #[error("cannot {what} it: {error}")]
    Io {
        /// The operation that failed.
        what: &'static str,
        /// The error.
        error: io::Error,
    },
}

impl From<Error> for Fault {
    fn from(error: Error) -> Fault {
        match error {
            Error::NoSpace(why) => Fault::NoSpace(why),
            other => Fault::Io { what: "store", error: io::Error::other(other) },
        }
    }
}

impl Fault {
    /// The fault for an error of the disk; `what` is the verb for what was attempted.
    pub fn io(what: &'static str, error: io::Error) -> Fault {
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                Fault::NoSpace("the disk of the data directory is full: free some space".to_owned())
            }
            _ => Fault::Io { what, error },
        }
    }
}
