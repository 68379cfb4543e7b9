//! Control nodes as far as the journal needs them: each applies what it follows, and says who the members are.

use std::ops::Deref;
use std::path::Path;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use bytes::Bytes;
use journal::conformance::compactions::content;
use journal::{Delivery, Index, Journal, LeaderId, Leadership, Member};
use journal_etcd::{Config, Connection, Error, Etcd};
use tempfile::TempDir;
use testkit::{PATIENCE, until};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

pub(crate) const CLUSTER: u128 = 7 << 100;
/// For tests in which the lock must not expire, however the machine stalls.
pub(crate) const LONG_TTL: Duration = Duration::from_secs(60);
/// The shortest that etcd grants.
pub(crate) const SHORT_TTL: Duration = Duration::from_secs(2);

pub(crate) static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().unwrap());

pub(crate) fn wait<T>(future: impl Future<Output = T>) -> T {
    RUNTIME.block_on(async { tokio::time::timeout(PATIENCE, future).await.expect("timed out") })
}

pub(crate) fn member(node: u64) -> Member {
    Member { node, life: 0 }
}

/// A prefix in etcd, and the directories of the nodes that use it.
pub(crate) struct Cluster {
    pub(crate) connection: Connection,
    pub(crate) lock_ttl: Duration,
    dir: TempDir,
}

impl Cluster {
    pub(crate) fn new(etcd: &testkit::etcd::Etcd, prefix: &str) -> Cluster {
        let connection = Connection::new(etcd.address(prefix).parse().unwrap());
        Cluster { connection, lock_ttl: LONG_TTL, dir: TempDir::new().unwrap() }
    }

    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub(crate) fn config(&self, node: u64) -> Config {
        let dir = self.dir().join(node.to_string());
        let config = Config::new(self.connection.clone(), dir, member(node), CLUSTER);
        Config { lock_ttl: self.lock_ttl, ..config }
    }

    /// Starts a node whose state says that `voters` may lead.
    pub(crate) fn start(&self, node: u64, voters: &[u64]) -> Node {
        Node::new(open(self.config(node)).unwrap(), voters)
    }

    /// Why this node cannot open the journal.
    pub(crate) fn refusal(&self, node: u64) -> Error {
        open(self.config(node)).err().expect("the journal was opened")
    }
}

/// Opens a journal as a node does, which waits for an etcd that stalls.
pub(crate) fn open(config: Config) -> Result<Etcd, Error> {
    until("etcd answers", || match wait(Etcd::open(config.clone())) {
        Err(error) if error.is_temporary() => Err(error.to_string()),
        opened => Ok(opened),
    })
}

/// Dropping it is like killing its process.
pub(crate) struct Node {
    pub(crate) journal: Arc<Etcd>,
    state: Arc<Mutex<State>>,
    applier: JoinHandle<()>,
}

#[derive(Default)]
struct State {
    applied: Index,
    members: Vec<(Member, bool)>,
    /// Those that are not empty.
    records: Vec<(Index, Bytes)>,
}

impl Node {
    pub(crate) fn new(journal: Etcd, voters: &[u64]) -> Node {
        let (journal, state) = (Arc::new(journal), Arc::<Mutex<State>>::default());
        let applier = RUNTIME.spawn(apply(journal.clone(), state.clone()));
        let node = Node { journal, state, applier };
        node.set_voters(voters);
        node
    }

    pub(crate) fn set_voters(&self, voters: &[u64]) {
        let mut state = self.state.lock().unwrap();
        state.members = voters.iter().map(|node| (member(*node), true)).collect();
        self.set_members(state.applied, &state.members);
    }

    pub(crate) fn now(&self) -> Leadership {
        self.leadership().borrow().clone()
    }

    pub(crate) fn leading(&self) -> Result<LeaderId, String> {
        match self.now() {
            Leadership::Leader(leader) => Ok(leader),
            other => Err(format!("{other:?}, {:?}", self.outage())),
        }
    }

    #[track_caller]
    pub(crate) fn leads(&self) -> LeaderId {
        until("the node leads", || self.leading())
    }

    /// Proposes a record until it is acknowledged.
    #[track_caller]
    pub(crate) fn commit(&self, record: impl Into<Bytes>) -> Index {
        let record = record.into();
        until("the record is committed", || {
            wait(self.propose(self.leading()?, record.clone())).map_err(|error| error.to_string())
        })
    }

    /// Stores a snapshot of everything that is committed.
    pub(crate) fn snapshot(&self) -> Index {
        let upto = self.committed();
        until("the snapshot is stored", || {
            let made = wait(self.compact(upto, content(upto))).map_err(|error| error.to_string());
            if self.newest_snapshot_index() == upto { Ok(upto) } else { made.map(|()| upto) }
        })
    }

    /// The records that were delivered, once the entry `upto` is applied.
    #[track_caller]
    pub(crate) fn records(&self, upto: Index) -> Vec<(Index, Bytes)> {
        until("the entry is applied", || {
            let state = self.state.lock().unwrap();
            (state.applied >= upto).then(|| state.records.clone())
        })
    }

    /// Waits for an outage whose cause contains `cause`, and returns its cure.
    #[track_caller]
    pub(crate) fn names(&self, cause: &str) -> String {
        until(cause, || match self.outage() {
            Some(outage) if outage.cause.contains(cause) => Ok(outage.cure),
            other => Err(format!("{other:?}")),
        })
    }
}

async fn apply(journal: Arc<Etcd>, state: Arc<Mutex<State>>) {
    let mut follow = journal.follow(0);
    while let Some(delivery) = follow.next().await {
        let mut state = state.lock().unwrap();
        match delivery {
            Delivery::Snapshot { index, .. } => state.applied = index,
            Delivery::Entry(entry) => {
                state.applied = entry.index;
                state
                    .records
                    .extend((!entry.record.is_empty()).then_some((entry.index, entry.record)));
            }
        }
        journal.set_members(state.applied, &state.members);
    }
}

impl Deref for Node {
    type Target = Etcd;

    fn deref(&self) -> &Etcd {
        &self.journal
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.applier.abort();
        let _ = RUNTIME.block_on(&mut self.applier);
    }
}

/// The keys that begin with `prefix`.
pub(crate) fn keys(etcd: &testkit::etcd::Etcd, prefix: &str) -> Vec<String> {
    let printed = etcd.ctl(&["get", "--prefix", "--keys-only", prefix]);
    printed.split_whitespace().map(str::to_owned).collect()
}
