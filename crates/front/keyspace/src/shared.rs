//! What all calls share: the revisions, and the threads that compute keys.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use etcd_api::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader};
use model::{NodeId, Refused};
use node_services::Handle;
use tokio::sync::{Semaphore, watch};
use tonic::Status;

use crate::keys::Keys;
use crate::range;
use crate::revisions::Revisions;

/// How many threads compute answers at once. The threads of heartbeats and commits never do.
const THREADS_MAX: usize = 2;
/// How many revisions are kept for clients that page through them.
const PAGED_MAX: usize = 8;
/// How long a call waits for the follower.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Shared {
    pub(crate) handle: Handle,
    pub(crate) revisions: watch::Receiver<Arc<Revisions>>,
    threads: Arc<Semaphore>,
    /// The latest to be used come first.
    paged: Mutex<VecDeque<(i64, Keys)>>,
}

impl Shared {
    pub(crate) fn new(handle: Handle, revisions: watch::Receiver<Arc<Revisions>>) -> Arc<Shared> {
        let threads = Arc::new(Semaphore::new(THREADS_MAX));
        Arc::new(Shared { handle, revisions, threads, paged: Mutex::default() })
    }

    /// What the follower has so far.
    pub(crate) fn local(&self) -> Arc<Revisions> {
        self.revisions.borrow().clone()
    }

    /// Revisions that include everything that was acknowledged before this call.
    pub(crate) async fn confirmed(&self) -> Result<Arc<Revisions>, Status> {
        let view = self.handle.state().view().await.map_err(|refused| unavailable(&refused))?;
        let applied = view.state.applied() as i64;
        let mut revisions = self.revisions.clone();
        let reached = revisions.wait_for(|revisions| revisions.newest >= applied);
        match tokio::time::timeout(FOLLOWER_TIMEOUT, reached).await {
            Ok(Ok(revisions)) => Ok(revisions.clone()),
            Ok(Err(_)) => Err(unavailable(&Refused::stopping())),
            Err(_) => {
                Err(Status::unavailable("the keys are far behind the journal; try again later"))
            }
        }
    }

    pub(crate) async fn range(
        self: &Arc<Shared>,
        request: RangeRequest,
    ) -> Result<RangeResponse, Status> {
        if request.key.is_empty() {
            return Err(Status::invalid_argument("etcdserver: key is not provided"));
        }
        let local = self.local();
        // What a revision has never changes, so nobody needs to confirm it.
        let revisions = if request.serializable || (1..=local.newest).contains(&request.revision) {
            local
        } else {
            self.confirmed().await?
        };
        let shared = self.clone();
        self.compute(move || {
            let revision = if request.revision > 0 { request.revision } else { revisions.newest };
            let keys = shared.keys_at(&revisions, revision)?;
            let response = range::answer(&keys, &request)?;
            if response.more {
                shared.keep_for_paging(revision, keys);
            }
            Ok(RangeResponse { header: shared.header(revisions.newest), ..response })
        })
        .await?
    }

    /// Runs `work` on another thread.
    pub(crate) async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        let permit = self.threads.clone().acquire_owned().await;
        // The permit stays with the work, which goes on if the client leaves.
        let done = system::blocking::blocking(move || (work(), drop(permit)).0).await;
        done.map_err(|error| Status::internal(format!("cannot compute the keys: {error}")))
    }

    pub(crate) fn header(&self, revision: i64) -> Option<ResponseHeader> {
        let info = self.handle.info();
        let cluster_id = info.cluster.0.as_u64_pair().0 ^ u64::from(info.incarnation);
        Some(ResponseHeader { cluster_id, member_id: member_id(info.node), revision, raft_term: 0 })
    }

    /// Clients of etcd know these errors by their text.
    fn keys_at(&self, revisions: &Revisions, revision: i64) -> Result<Keys, Status> {
        let refuse =
            |why| Status::out_of_range(format!("etcdserver: mvcc: required revision {why}"));
        if revision > revisions.newest {
            return Err(refuse("is a future revision"));
        }
        let paged = self.paged.lock().unwrap_or_else(PoisonError::into_inner);
        let kept = paged.iter().find(|(kept, _)| *kept == revision).map(|(_, keys)| keys.clone());
        drop(paged);
        match kept {
            Some(keys) => Ok(keys),
            None if revision < revisions.oldest => Err(refuse("has been compacted")),
            None => Ok(revisions.keys_at(revision)),
        }
    }

    fn keep_for_paging(&self, revision: i64, keys: Keys) {
        let mut paged = self.paged.lock().unwrap_or_else(PoisonError::into_inner);
        paged.retain(|(kept, _)| *kept != revision);
        paged.push_front((revision, keys));
        paged.truncate(PAGED_MAX);
    }
}

/// The first 16 digits of a node's id, which is how `etcdctl` prints it.
pub(crate) fn member_id(node: NodeId) -> u64 {
    node.0.as_u64_pair().0
}

pub(crate) fn unavailable(refused: &Refused) -> Status {
    Status::unavailable(refused.to_string().replace('\n', "; "))
}
