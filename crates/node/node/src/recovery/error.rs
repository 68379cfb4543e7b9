//! Why a data directory was not restored or recovered.

use std::io;
use std::path::{Path, PathBuf};

use model::Hint;
use node_base::error::StartError;
use node_cluster::snapshot::Fault;

/// Why a data directory was not restored or recovered.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The directory cannot be used, or a node holds it.
    #[error(transparent)]
    DataDir(#[from] StartError),
    /// The directory has a journal.
    #[error(
        "the data directory `{}` has a journal already{hint}",
        .0.display(),
        hint = Hint("name another directory, or set that journal aside with `--replace`")
    )]
    HasJournal(PathBuf),
    /// The directory has no journal.
    #[error(
        "the data directory `{}` has no journal to recover{hint}",
        .0.display(),
        hint = Hint("`windlass cluster snapshot restore` makes one from a snapshot")
    )]
    NoJournal(PathBuf),
    /// The directory belongs to another cluster than the snapshot.
    #[error(
        "the data directory `{}` belongs to cluster {there}, and the snapshot is of cluster {snapshot}{hint}",
        path.display(),
        hint = Hint("restore it into an empty directory")
    )]
    OtherCluster {
        /// The directory.
        path: PathBuf,
        /// The directory's cluster.
        there: uuid::Uuid,
        /// The snapshot's cluster.
        snapshot: uuid::Uuid,
    },
    /// There is no journal under the prefix.
    #[error(
        "`{0}` has no journal to recover{hint}",
        hint = Hint(format!("check the prefix. If etcd has lost its data, recover a control node that has saved `rescued.snap`, or run `windlass cluster snapshot save --stale FILE` at one that still runs; `windlass cluster snapshot restore FILE --replace --journal {}` continues from any snapshot", .0))
    )]
    NotInEtcd(String),
    /// The cluster has left this journal.
    #[error(
        "the journal at `{0}` is closed: its cluster has continued elsewhere, in incarnation {1}{hint}",
        hint = Hint("`windlass join` that cluster with an empty directory; if it is lost, restore its latest snapshot")
    )]
    ClosedInEtcd(String, u64),
    /// A node holds the lock in etcd.
    #[error(
        "a control node still leads the cluster at `{0}`{hint}",
        hint = Hint("`windlass join` that node instead, or stop all control nodes first")
    )]
    LedInEtcd(String),
    /// There is a journal under the prefix.
    #[error(
        "`{0}` has a journal already{hint}",
        hint = Hint("name another prefix, or stop all control nodes and overwrite that journal with `--replace`")
    )]
    HasJournalInEtcd(String),
    /// The journal under the prefix is of another cluster than the snapshot or the directory.
    #[error(
        "`{address}` has the journal of another cluster, {there}{hint}",
        hint = Hint("check the prefix in `--journal`")
    )]
    OtherClusterInEtcd {
        /// The address with the prefix.
        address: String,
        /// The cluster under it.
        there: uuid::Uuid,
    },
    /// A rehearsal would change a journal in etcd.
    #[error(
        "a rehearsal must not change anything in etcd{hint}",
        hint = Hint("a rehearsal has the built-in journal; leave out `--journal`, also in the settings")
    )]
    RehearsalInEtcd,
    /// A rehearsal would replace the data of a real node.
    #[error(
        "the data directory `{}` belongs to a node, which a rehearsal must not replace{hint}",
        .0.display(),
        hint = Hint("name an empty directory with `--data-dir`")
    )]
    RehearsalOverNode(PathBuf),
    /// The journal is empty.
    #[error(
        "the journal in `{}` names no cluster: nothing was ever acknowledged from it{hint}",
        .0.display(),
        hint = Hint("start again in an empty directory, or restore a snapshot")
    )]
    NoCluster(PathBuf),
    /// The snapshot cannot be used.
    #[error(transparent)]
    Snapshot(#[from] Fault),
    /// No incarnation is left.
    #[error(
        "this cluster has used all of its 65535 incarnations{hint}",
        hint = Hint("start a new cluster in an empty directory")
    )]
    UsedUp,
    /// The requested incarnation is not higher than all known ones.
    #[error(
        "incarnation {asked} may have been used before{hint}",
        hint = Hint(format!("leave `--incarnation` out, or name one above {known}"))
    )]
    Incarnation {
        /// The requested incarnation.
        asked: u16,
        /// The highest known one.
        known: u16,
    },
    /// The journal cannot be opened or written.
    #[error("cannot use the journal")]
    Journal(#[from] journal::OpenError),
    /// The journal has ended, or one of its entries cannot be applied.
    #[error("cannot bring the journal up to date: {0}")]
    Unusable(String),
    /// An I/O error.
    #[error("cannot {what} `{}`", path.display())]
    Io {
        /// The operation that failed.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The error.
        source: io::Error,
    },
}

/// Turns an I/O error into one that names the operation and the file.
pub(super) fn failed(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.to_owned();
    move |source| Error::Io { what, path, source }
}
