//! How to reach etcd, and as whom to open the journal there.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use journal::{Member, SyncObserver};

use crate::address::{self, Address};
use crate::error::Error;

/// The default lifetime of the lock. It outlasts the failure of a member of etcd.
pub const LOCK_TTL: Duration = Duration::from_secs(5);

/// How to reach etcd.
#[derive(Debug, Clone)]
pub struct Connection {
    /// The endpoints and the prefix.
    pub address: Address,
    /// A PEM file with the authorities to trust instead of the system's. It turns TLS on.
    pub ca: Option<PathBuf>,
    /// The PEM files of a client certificate and its key. They turn TLS on, and are read for each new
    /// connection, so that they can be renewed.
    pub certificate: Option<(PathBuf, PathBuf)>,
    /// The user to log in as.
    pub user: Option<User>,
}

impl Connection {
    /// Without credentials.
    pub fn new(address: Address) -> Self {
        Self { address, ca: None, certificate: None, user: None }
    }
}

impl FromStr for Address {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        address::parse(text).map_err(|fault| Error::Address { fault })
    }
}

/// A user of etcd.
#[derive(Clone, PartialEq, Eq)]
pub struct User {
    /// The name.
    pub name: String,
    /// Never printed.
    pub password: String,
}

impl fmt::Debug for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("User").field("name", &self.name).finish_non_exhaustive()
    }
}

/// The configuration of a journal in etcd.
#[derive(Debug, Clone)]
pub struct Config {
    /// How to reach etcd.
    pub connection: Connection,
    /// Where this node notes how far it has seen the journal. It is created if it does not exist, and belongs
    /// to one incarnation.
    pub dir: PathBuf,
    /// This node.
    pub member: Member,
    /// The id of the cluster. The journal of another one is never opened.
    pub cluster: u128,
    /// What to do with the prefix.
    pub start: Start,
    /// How long the lock outlives its holder, in whole seconds. etcd has a minimum, by default 2 s.
    pub lock_ttl: Duration,
    /// Notified of the duration of each append.
    pub sync_observer: SyncObserver,
}

impl Config {
    /// With [`Start::Create`] and [`LOCK_TTL`].
    pub fn new(connection: Connection, dir: PathBuf, member: Member, cluster: u128) -> Self {
        Self {
            connection,
            dir,
            member,
            cluster,
            start: Start::Create,
            lock_ttl: LOCK_TTL,
            sync_observer: SyncObserver::default(),
        }
    }
}

/// What to do with the prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// Create the journal if there is none, and this node has never seen one.
    Create,
    /// The journal must exist.
    Join,
    /// Only read what is there now, even if it has lost entries. Nothing is written, to etcd or to disk.
    Inspect,
}
