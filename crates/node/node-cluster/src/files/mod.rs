//! The files and lists that travel with jobs, as far as this node has them, and its way to the others.
//!
//! ```text
//!  upload    client ──> a control node         only the chunks that it lacks
//!  submit    that node ──> the other holders   enough of them have it before its job is committed
//!  start     a worker <── any control node     into its own store, and from there into the directory
//!  end       a worker ──> a control node       and on to enough holders, before the end is reported
//! ```
//!
//! Workers only call, so they may be behind NAT. Everything here blocks; see [`on_thread`].

mod awaited;
mod lists;
mod references;
mod remote;
mod together;
mod upkeep;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, mpsc};
use std::time::Duration;

use bytes::Bytes;
use files::{Error, Hash, RecentTrees, Scan, Sink, Source, Store, StoreLimits, StoredTree};
pub use lists::ItemLists;
use model::{NodeId, RunId};
use query::View;
use remote::Remote;
pub use remote::to_hashes;
use segments::DiskSpace;
use together::{Parcel, Together};
use tokio::sync::watch;
pub use upkeep::Needs;

use crate::holders::{Holders, TooFew};
use crate::identity::NodeIdentity;
use node_base::error::StartError;

/// How long artifacts wait for this node to learn of their run, before they do without an owner.
const RUN_TIMEOUT: Duration = Duration::from_secs(1);

/// The files of a node.
pub struct Files {
    pub store: Store,
    /// How long content is kept that nothing refers to.
    keep: Duration,
    this_node: Arc<NodeIdentity>,
    /// `None` on a node that only works. Its store is a cache.
    holders: Option<Holders>,
    runtime: tokio::runtime::Handle,
    /// The elements of an array all want the same tree at once; the first fetches it.
    fetching: Mutex<()>,
    together: Together,
    /// Emptied by each round of the upkeep.
    recent: RecentTrees,
    /// Tells a control node the owners of runs, once it has a state.
    pub views: OnceLock<watch::Receiver<Arc<View>>>,
}

/// Does work that blocks for long. Unlike with the threads of the runtime, the node can exit meanwhile.
pub async fn on_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let (done, result) = tokio::sync::oneshot::channel();
    let started =
        std::thread::Builder::new().name("files".to_owned()).spawn(move || _ = done.send(work()));
    started.map_err(|error| Error::Unavailable(format!("cannot start a thread: {error}")))?;
    result
        .await
        .unwrap_or_else(|_| Err(Error::Failed("the thread for the files has failed".to_owned())))
}

/// Blocks until the runtime has completed a future.
pub(crate) fn wait<T: Send + 'static>(
    runtime: &tokio::runtime::Handle,
    future: impl Future<Output = T> + Send + 'static,
) -> Result<T, Error> {
    let (done, result) = mpsc::sync_channel(1);
    background::Isolated.spawn_on(
        runtime,
        "file transfer",
        async move { _ = done.send(future.await) },
    );
    result.recv().map_err(|_| Error::Unavailable("the node stops".to_owned()))
}

impl Files {
    pub fn open(
        data_dir: &Path,
        bytes_max: u64,
        keep: Duration,
        this_node: Arc<NodeIdentity>,
        holders: Option<Holders>,
    ) -> Result<Arc<Files>, StartError> {
        let limits = StoreLimits {
            bytes_max,
            // At its reserve, the node would refuse all jobs.
            reserve_bytes: DiskSpace::of(data_dir).map_or(0, |space| 2 * space.reserve()),
            keep,
            is_durable: holders.is_some(),
        };

        let path = data_dir.join("files");
        let what = "cannot use it for the files of jobs";
        let store = Store::open(&path, limits).map_err(|source| StartError::DataDir {
            path,
            what,
            source,
        })?;
        if holders.is_some() {
            store.expect_references();
        }
        let runtime = tokio::runtime::Handle::current();
        Ok(Arc::new(Files {
            store,
            keep,
            this_node,
            holders,
            runtime,
            fetching: Mutex::default(),
            together: Together::default(),
            recent: RecentTrees::default(),
            views: OnceLock::new(),
        }))
    }

    fn remote(&self, node: NodeId) -> Remote {
        Remote {
            node,
            dialer: self.this_node.dialer.clone(),
            runtime: self.runtime.clone(),
            owner: String::new(),
            run: None,
        }
    }

    /// The owner of an unfinished run, if this node knows it.
    fn owner_of_run(&self, run: RunId) -> Option<String> {
        let mut views = self.views.get()?.clone();
        let owner = async move {
            let known = views.wait_for(|view| view.state.last_run() >= run);
            let view = tokio::time::timeout(RUN_TIMEOUT, known).await.ok()?.ok()?.clone();
            view.state.run(run).map(|run| run.spec.owner.clone())
        };
        wait(&self.runtime, owner).ok()?
    }

    /// Reads a tree, without the content of its files.
    pub fn load(&self, id: Hash) -> Result<StoredTree, Error> {
        StoredTree::load(id, |hash| files::ChunkReader::one(self, hash))
    }

    /// The same for a tree that is needed again and again, for one part after the other.
    pub fn load_shared(&self, id: Hash) -> Result<Arc<StoredTree>, Error> {
        self.recent.get(id, &self.store, || self.load(id))
    }

    /// Fails unless these chunks can be read, here or from another node.
    pub fn require(&self, chunks: impl IntoIterator<Item = Hash>) -> Result<(), Error> {
        let lacking: Vec<Hash> = chunks.into_iter().filter(|hash| !self.store.has(hash)).collect();
        for some in lacking.chunks(files::BATCH_CHUNKS_MAX) {
            let has_all = |other: &Remote| match other.missing(some)?[..] {
                [] => Ok(()),
                _ => Err(Error::Missing),
            };
            self.at_any_other(has_all).map_err(explain_unavailable)?;
        }
        Ok(())
    }

    /// Returns a tree once this node has all of it.
    pub fn fetch(&self, id: Hash) -> Result<StoredTree, Error> {
        files::pull(id, &Nowhere, &self.store).or_else(|_| {
            let _one = self.fetching.lock().unwrap_or_else(PoisonError::into_inner);
            // The first chunk brings the owner, for whom the others then count too.
            if !self.store.has(&id) {
                let first = self.at_any_other(|other| other.get_with_owner(id));
                let (chunks, owner) = first.map_err(explain_unavailable)?;
                self.store.sink_for(&owner).put(chunks)?;
            }
            files::pull(id, self, &self.store)
        })
    }

    /// Returns a tree once enough control nodes have it on disk. The others get it as well.
    pub fn keep(self: &Arc<Self>, id: Hash) -> Result<Arc<StoredTree>, Error> {
        let stored = Arc::new(self.fetch(id)?);
        self.replicate(id, stored.all_chunks())?;
        Ok(stored)
    }

    /// The same for trees that a worker has sent to this node.
    fn keep_all(self: &Arc<Self>, ids: &[Hash]) -> Result<(), Error> {
        let mut chunks = BTreeMap::new();
        for id in ids {
            chunks.extend(self.load(*id)?.all_chunks());
        }
        // This also makes their names durable.
        let is_whole = self.store.missing(&Vec::from_iter(chunks.keys().copied()))?.is_empty();
        match ids.first() {
            Some(first) if is_whole => self.replicate(*first, chunks.into_iter().collect()),
            _ => ids.iter().try_for_each(|id| self.keep(*id).map(drop)),
        }
    }

    /// Returns once enough control nodes have these chunks of this node. They count for the owner of `tree`.
    fn replicate(self: &Arc<Self>, tree: Hash, chunks: Vec<(Hash, usize)>) -> Result<(), Error> {
        let not_one = || Error::Unavailable("it is not a control node".to_owned());
        let holders = self.holders.clone().ok_or_else(not_one)?;
        let files = self.clone();
        let copy = move |node| {
            let files = files.clone();
            let chunks = chunks.clone();
            on_thread(move || {
                let remote = Remote { owner: files.store.owner_of(&tree), ..files.remote(node) };
                files::push_chunks(chunks, |hash, _| files.store.read(hash), &remote).map(drop)
            })
        };
        match wait(&self.runtime, async move { holders.replicate(copy).await })? {
            Ok(()) => Ok(()),
            Err(too_few @ TooFew { failure: Some((_, Error::NoSpace(_))), .. }) => {
                Err(Error::NoSpace(format!("the files are {too_few}")))
            }
            Err(too_few) => Err(Error::Unavailable(format!("the files are {too_few}"))),
        }
    }

    /// Brings files of a run from this node's disk to enough control nodes.
    pub fn deliver(self: &Arc<Self>, scan: &Scan, run: RunId) -> Result<(), Error> {
        let push =
            |sink: &dyn Sink| files::push(&scan.stored, |hash, size| scan.read(hash, size), sink);
        // They have found room on one node. The lack of it on another is no fault of their task.
        let waits = |error| match error {
            Error::NoSpace(why) => Error::Unavailable(why),
            other => other,
        };
        if self.holders.is_some() {
            let owner = self.owner_of_run(run).unwrap_or_default();
            push(&self.store.upload_for(&owner))?;
            return self.keep(scan.stored.id).map(drop).map_err(waits);
        }
        self.at_any_other(|other| {
            push(&Remote { run: Some(run), ..self.remote(other.node) })?;
            other.keep(&[scan.stored.id]).map_err(waits)
        })
    }

    /// The same for small trees, together with those of other attempts. Returns false if they are large or anything has
    /// failed; [`Files::deliver`] then knows what to do.
    pub fn deliver_small(self: &Arc<Self>, scans: &[&Scan], run: RunId) -> bool {
        let send = |Parcel { run, trees, chunks }| {
            let chunks = Vec::from_iter(chunks.into_values());
            if self.holders.is_some() {
                let owner = self.owner_of_run(run).unwrap_or_default();
                self.store.upload_for(&owner).put(chunks)?;
                return self.keep_all(&trees);
            }
            self.at_any_other(|other| {
                Remote { run: Some(run), ..self.remote(other.node) }.put(chunks.clone())?;
                other.keep(&trees)
            })
        };
        Parcel::of(run, scans).is_some_and(|parcel| self.together.deliver(parcel, send))
    }

    /// Tries one control node after the other. While one does not answer, the outcome is open.
    fn at_any_other<T>(&self, ask: impl Fn(&Remote) -> Result<T, Error>) -> Result<T, Error> {
        let mut failure = Error::Missing;
        for (node, _) in self.this_node.contacts.all() {
            match ask(&self.remote(node)) {
                Ok(answer) => return Ok(answer),
                Err(_) if matches!(failure, Error::Unavailable(_)) => {}
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}

/// From this node's store, or else from another node.
impl Source for Files {
    fn get(&self, hashes: &[Hash]) -> Result<Vec<Bytes>, Error> {
        match self.store.get(hashes) {
            Err(Error::Missing) => {
                self.at_any_other(|other| other.get(hashes)).map_err(explain_unavailable)
            }
            got => got,
        }
    }
}

fn explain_unavailable(error: Error) -> Error {
    match error {
        Error::Unavailable(why) => {
            Error::Unavailable(format!("no reachable control node has the files: {why}"))
        }
        other => other,
    }
}

struct Nowhere;

impl Source for Nowhere {
    fn get(&self, _: &[Hash]) -> Result<Vec<Bytes>, Error> {
        Err(Error::Missing)
    }
}
