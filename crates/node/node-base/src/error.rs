//! Why a node failed to start.

use std::path::PathBuf;

use model::Hint;

/// Why a node failed to start. Each message says what to do about it.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Another node is running in this data directory.
    #[error(
        "the data directory `{}` is in use by the node with pid {pid}{hint}",
        path.display(),
        hint = Hint("use that node, end it with `windlass down`, or name another directory with `--data-dir`")
    )]
    InUse {
        /// The data directory.
        path: PathBuf,
        /// The process id of the other node.
        pid: u32,
    },
    /// The same node is running on this machine from another copy of its data directory.
    #[error(
        "`{}` is a copy of `{}`, whose node or tasks are running on this machine (pid {pid}); starting it would end those tasks{hint}",
        path.display(),
        other.display(),
        hint = Hint("try the copy on a machine that cannot reach the cluster, or first end that node and its tasks with `windlass down`, for which its daemon has to be running")
    )]
    RunsFromOtherCopy {
        /// The data directory.
        path: PathBuf,
        /// The one that is in use.
        other: PathBuf,
        /// The process id of its daemon or supervisor.
        pid: u32,
    },
    /// The disk of a node that has run before is read-only.
    #[error(
        "the node cannot start, because the disk of `{}` is read-only{hint}",
        path.display(),
        hint = Hint("repair the disk or mount it writable, and start the node again; `dmesg` shows errors of disks")
    )]
    ReadOnlyDisk {
        /// The data directory.
        path: PathBuf,
    },
    /// The data directory cannot be created or written.
    #[error(
        "cannot use the data directory `{}`: {what}{hint}",
        path.display(),
        hint = Hint("make it writable for this user, or name another one with `--data-dir`")
    )]
    DataDir {
        /// The directory, or the file in it.
        path: PathBuf,
        /// What was attempted.
        what: &'static str,
        /// The cause.
        source: std::io::Error,
    },
    /// The file with the keys for secrets is damaged.
    #[error(
        "`{}` needs a number and 64 hexadecimal digits on each line{hint}",
        path.display(),
        hint = Hint("correct it, or copy it from another control node")
    )]
    Keys {
        /// The file.
        path: PathBuf,
    },
    /// The disk is full or nearly full.
    #[error(
        "the disk of `{}` has {} free, a node needs {}{hint}",
        path.display(),
        model::text::size(*free_bytes),
        model::text::size(*needed_bytes),
        hint = Hint("free some space there, or name another directory with `--data-dir`")
    )]
    DiskFull {
        /// The data directory.
        path: PathBuf,
        /// Free space.
        free_bytes: u64,
        /// Required space.
        needed_bytes: u64,
    },
    /// The node's identity file is unreadable.
    #[error(
        "`{}` does not contain a valid node identity: {why}{hint}",
        path.display(),
        hint = Hint("restore it from a copy, or start with an empty data directory")
    )]
    Identity {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// A restore or recovery of this directory was interrupted.
    #[error(
        "{what} of the data directory `{}` was interrupted{hint}",
        path.display(),
        hint = Hint(format!("run `windlass {again}` again; the node cannot start before that"))
    )]
    Unfinished {
        /// The data directory.
        path: PathBuf,
        /// The operation that was interrupted.
        what: &'static str,
        /// The command that repeats it.
        again: &'static str,
    },
    /// The supervisor of a previous incarnation, or its tasks, cannot be stopped.
    #[error("cannot end the tasks of the former incarnation: {0}")]
    FormerSupervisor(String),
    /// A supervisor that is too old still has tasks.
    #[error("{0}")]
    OldSupervisor(model::Hinted),
    /// The journal cannot be opened.
    #[error("cannot open the journal")]
    Journal(#[from] journal::OpenError),
    /// The etcd with the journal cannot be used.
    #[error(transparent)]
    Etcd(Box<dyn std::error::Error + Send + Sync>),
    /// The password for etcd cannot be read.
    #[error(
        "cannot read the password for etcd from `{}`{hint}",
        path.display(),
        hint = Hint("`--journal-password-file` names a file with the password on one line")
    )]
    EtcdPassword {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The node was given a journal that is not its own.
    #[error("{why}{}", Hint(hint))]
    OtherJournal {
        /// The reason.
        why: String,
        /// What to do about it.
        hint: &'static str,
    },
    /// The journal failed during startup.
    #[error("the journal stopped while the node was starting: {0}")]
    JournalDied(String),
    /// History cannot be opened.
    #[error(transparent)]
    History(#[from] history::OpenError),
    /// The node's certificates cannot be read, created or stored.
    #[error(transparent)]
    Certificates(#[from] peer::Error),
    /// The cluster rejected the join request.
    #[error(transparent)]
    Join(#[from] peer::JoinError),
    /// The join token is not valid for this node.
    #[error(transparent)]
    JoinToken(#[from] peer::JoinTokenFault),
    /// The node cannot take the requested roles.
    #[error("{why}{}", Hint(hint))]
    Roles {
        /// The reason.
        why: String,
        /// What to do about it.
        hint: &'static str,
    },
    /// The peer listener cannot be opened.
    #[error(
        "cannot listen for peers at {address}{hint}",
        hint = Hint("name another address with `--peer ADDR`")
    )]
    Peer {
        /// Its address.
        address: std::net::SocketAddr,
        /// The cause.
        source: std::io::Error,
    },
    /// The node is a member of a cluster but has no certificate.
    #[error(
        "the data directory has no certificate of its cluster{hint}",
        hint = Hint("restore `peer` in it from a copy, or join again: `windlass join HOST:PORT --token TOKEN`")
    )]
    NoCertificate,
    /// The certificate in the data directory belongs to another node.
    #[error(
        "the certificate in the data directory belongs to another node{hint}",
        hint = Hint("restore `peer` in it from a copy, or join again: `windlass join HOST:PORT --token TOKEN`")
    )]
    ForeignCertificate,
    /// The cluster was restored without the authority that a control node has in its directory.
    #[error(
        "the cluster has a new certificate authority since this data directory was used, as after a restore{hint}",
        hint = Hint("join with an empty data directory")
    )]
    OtherAuthority,
    /// The cluster was restored or recovered without this control node.
    #[error(
        "the cluster continues in incarnation {found}, without this node, whose journal is from an earlier one{hint}",
        hint = Hint("keep this data directory as long as you may need something in it, and `windlass join` with a new token and an empty one")
    )]
    StaleIncarnation {
        /// The incarnation of the cluster now.
        found: u16,
    },
    /// The rehearsal of a restore was started with `join`.
    #[error(
        "the data directory holds the rehearsal of a restore, which joins no cluster{hint}",
        hint = Hint("start it with `windlass up`, or join with an empty data directory")
    )]
    RehearsalJoins,
    /// A new member cannot reach any control node.
    #[error(
        "no control node of the cluster can be reached{hint}",
        hint = Hint("try again when a control node is reachable; `windlass cluster status` on a control node shows which nodes are running")
    )]
    NoControlNode,
    /// A part of the node stopped during startup.
    #[error("the node stopped during startup: {0}")]
    Ended(String),
    /// A thread cannot be spawned.
    #[error("cannot start a thread")]
    Thread(#[source] std::io::Error),
}
