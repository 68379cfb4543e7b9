//! Why a journal in etcd cannot be opened or restored.

use std::io;
use std::path::PathBuf;

use hint::Hint;
use journal::Outage;

use crate::address::Address;

/// Why a journal in etcd cannot be opened or restored.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Correct the address.
    #[error("invalid journal address: {fault}; write `etcd://HOST:2379,HOST:2379/PREFIX`")]
    Address {
        /// What is wrong with it.
        fault: String,
    },
    /// Correct the file.
    #[error("cannot use `{}` for TLS to etcd: {fault}", .path.display())]
    Tls {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        fault: String,
    },
    /// Try again later.
    #[error(transparent)]
    Unavailable(Outage),
    /// Try again later: too few endpoints answer to tell whether entries are lost.
    #[error(transparent)]
    Disputed(Outage),
    /// Correct the credentials, or the rights in etcd.
    #[error(transparent)]
    Refused(Outage),
    /// The prefix is empty.
    #[error(
        "there is no journal at `{address}`{hint}",
        hint = Hint(format!("check the prefix. If etcd has lost its data, run `windlass cluster recover` on a control node that has saved `rescued.snap`, or restore a backup with `windlass cluster snapshot restore --replace --journal {address}`"))
    )]
    Missing {
        /// Where it was expected.
        address: Address,
    },
    /// A restore would overwrite a journal.
    #[error(
        "there is a journal at `{address}` already; choose another prefix, or give `--replace`"
    )]
    Exists {
        /// Where it is.
        address: Address,
    },
    /// The prefix is taken.
    #[error(
        "the journal at `{address}` belongs to another cluster; choose another prefix, or join that cluster"
    )]
    OtherCluster {
        /// Where it is.
        address: Address,
        /// Whose it is.
        cluster: u128,
    },
    /// Entries are lost, so the cluster needs a new incarnation.
    #[error(transparent)]
    Restored(Outage),
    /// This node belongs to a former incarnation.
    #[error(
        "the journal at `{address}` was replaced by incarnation {incarnation}{hint}",
        hint = Hint("keep this data directory as long as you may need something in it, and `windlass join` with a new token and an empty one")
    )]
    Replaced {
        /// Where it is.
        address: Address,
        /// The incarnation that is there now.
        incarnation: u64,
    },
    /// A restore has begun to replace the journal.
    #[error("a restore into `{address}` has not finished; wait for it, or run it again")]
    Restoring {
        /// Where it is.
        address: Address,
    },
    /// A restore needs a higher incarnation.
    #[error(
        "the journal at `{address}` is in incarnation {incarnation} already; choose a higher one"
    )]
    Incarnation {
        /// Where it is.
        address: Address,
        /// The incarnation that is there now.
        incarnation: u64,
    },
    /// The keys are not what this version writes.
    #[error(
        "the journal in etcd cannot be read: {fault}; if no newer version has written it, restore a snapshot"
    )]
    Damaged {
        /// What was found.
        fault: String,
    },
    /// Another process has written to the journal meanwhile.
    #[error("another process has changed the journal in etcd meanwhile; try again")]
    Overtaken,
    /// The function that writes a snapshot has failed.
    #[error("the snapshot cannot be encoded: {fault}")]
    Content {
        /// Its error.
        fault: String,
    },
    /// Repair the data directory.
    #[error("cannot use `{}`: {error}", .path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// What the system said.
        error: io::Error,
    },
}

impl Error {
    /// Whether the same may succeed later, without a change on this node.
    pub fn is_temporary(&self) -> bool {
        matches!(self, Error::Unavailable(_) | Error::Disputed(_))
    }

    pub(crate) fn damaged(fault: impl Into<String>) -> Error {
        Error::Damaged { fault: fault.into() }
    }

    pub(crate) fn restored(address: &Address) -> Error {
        Error::Restored(Outage {
            cause: format!(
                "the journal at `{address}` has lost entries, as when etcd is restored from a backup, so nothing is changed any more"
            ),
            cure: "if etcd has only started without its data, restore the data and restart the \
                 control nodes; otherwise continue in a new incarnation: stop all control nodes, \
                 run `windlass cluster recover` on one that has saved `rescued.snap`, or else on \
                 any, `windlass node rm` the others, and join them again with empty directories"
                .to_owned(),
        })
    }
}
