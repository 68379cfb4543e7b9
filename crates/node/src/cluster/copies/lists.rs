//! Keeps item lists on several nodes: fetches lists that are missing here, and replicates a list to
//! a majority before a job may refer to it.

use std::collections::BTreeSet;
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use blobs::{Blobs, Fault, Upload};
use journal::raft::Raft;
use model::{Items, NodeId, Refused};
use peer::service::Refused as ServiceRefusal;
use peer::{Dialer, journal_number};
use proto::peer::Piece;
use proto::peer::copy_request::Wanted;
use query::View;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::pieces::{PIECE_BYTES, next_piece};
use crate::cluster::contacts::Contacts;

/// How long another node may take to fetch a list, which has at most 256 MiB.
const REPLICATE_TIMEOUT: Duration = Duration::from_secs(120);
/// How often to check for lists that live runs need.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The item lists of this node, with access to those of the other control nodes.
pub(crate) struct ItemLists {
    pub(crate) blobs: Arc<Blobs>,
    journal: Arc<Raft>,
    dialer: Arc<Dialer>,
    contacts: Arc<Contacts>,
    /// Serializes fetches, so that no list is fetched twice.
    fetching: tokio::sync::Mutex<()>,
}

impl ItemLists {
    pub(crate) fn new(
        blobs: Arc<Blobs>,
        journal: Arc<Raft>,
        dialer: Arc<Dialer>,
        contacts: Arc<Contacts>,
    ) -> ItemLists {
        ItemLists { blobs, journal, dialer, contacts, fetching: Default::default() }
    }

    /// Returns the number of items in a list, and renews the time it is kept for. The list is
    /// fetched if it is missing.
    pub(crate) async fn count(&self, list: Items) -> Result<u32, Fault> {
        let others: Vec<NodeId> = self.contacts.all().into_iter().map(|(node, _)| node).collect();
        self.count_from(&others, list).await
    }

    /// Like [`ItemLists::count`], but fetches the list only from these nodes.
    pub(crate) async fn count_from(&self, others: &[NodeId], list: Items) -> Result<u32, Fault> {
        if let Some(counted) = self.count_local(list).await {
            return counted;
        }
        let _one = self.fetching.lock().await;
        if let Some(counted) = self.count_local(list).await {
            return counted;
        }
        for node in others {
            match self.fetch(*node, list).await {
                Ok(()) => return blocking(&self.blobs, move |blobs| blobs.count(list)).await,
                Err(full @ Fault::NoSpace(_)) => return Err(full),
                Err(fault) => tracing::debug!(%node, "a list was not fetched: {fault}"),
            }
        }
        Err(Fault::Missing)
    }

    /// Returns once a majority of the voters has the list on disk. The other voters get it as well.
    pub(crate) async fn replicate(&self, list: Items) -> Result<(), Refused> {
        let membership = self.journal.membership().borrow().clone();
        let voters: BTreeSet<u64> = membership.voters().map(|role| role.member.node).collect();
        let mut kept = BTreeSet::from([self.journal.member().node]);
        let mut under_way = JoinSet::new();
        for (node, _) in self.contacts.all() {
            if voters.contains(&journal_number(node)) {
                let dialer = self.dialer.clone();
                under_way.spawn(async move {
                    dialer
                        .keep_list(node, list, REPLICATE_TIMEOUT)
                        .await
                        .map(|()| journal_number(node))
                });
            }
        }
        let mut why = String::new();
        while !membership.is_majority(|member| kept.contains(&member.node)) {
            match under_way.join_next().await {
                Some(Ok(Ok(node))) => _ = kept.insert(node),
                Some(Ok(Err(error))) => why = format!(": {error}"),
                Some(Err(error)) => why = format!(": {error}"),
                None => {
                    return Err(Refused::Unavailable(format!(
                        "the list is on {} of the {} nodes that vote, and has to be on a majority before a job may name it{why}\nhint: submit again once more nodes are there",
                        kept.intersection(&voters).count(),
                        voters.len()
                    )));
                }
            }
        }
        under_way.detach_all();
        Ok(())
    }

    /// Fetches lists that live runs need, until the node stops, so that a new leader has them
    /// already.
    pub(crate) async fn follow(self: Arc<Self>, views: watch::Receiver<Arc<View>>) {
        let mut seen = BTreeSet::new();
        loop {
            let view = views.borrow().clone();
            let named = view.state.uploads();
            for list in &named {
                if !seen.contains(list) && self.count(*list).await.is_ok() {
                    seen.insert(*list);
                }
            }
            seen.retain(|list| named.contains(list));
            tokio::time::sleep(CHECK_INTERVAL).await;
            if views.has_changed().is_err() {
                return;
            }
        }
    }

    /// Sends the bytes of a local list.
    pub(super) async fn send(
        &self,
        list: Items,
        pieces: mpsc::Sender<Piece>,
    ) -> Result<(), ServiceRefusal> {
        let sent = blocking(&self.blobs, move |blobs| {
            let mut bytes = blobs.open_verified(list)?;
            let mut file = Some("list".to_owned());
            loop {
                let mut piece = Vec::with_capacity(PIECE_BYTES);
                let read = bytes.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut piece);
                let last = read.map_err(|error| Fault::io("read", error))? < PIECE_BYTES;
                let piece = Piece { file: file.take(), bytes: piece, last };
                if pieces.blocking_send(piece).is_err() || last {
                    return Ok(());
                }
            }
        });
        sent.await.map_err(|fault| ServiceRefusal::Unavailable(fault.to_string()))
    }

    /// Returns the number of items in a local list; `None` if the list is missing or damaged.
    async fn count_local(&self, list: Items) -> Option<Result<u32, Fault>> {
        match blocking(&self.blobs, move |blobs| blobs.count(list)).await {
            Err(Fault::Missing | Fault::Changed) => None,
            counted => Some(counted),
        }
    }

    async fn fetch(&self, node: NodeId, list: Items) -> Result<(), Fault> {
        let pieces = self.dialer.copy(node, Wanted::List(list.into())).await;
        let mut pieces = pieces.map_err(|error| Fault::Elsewhere(error.to_string()))?;
        let mut upload =
            blocking(&self.blobs, move |blobs| Upload::fetch(blobs, list.kind)).await?;
        loop {
            let Piece { bytes, last, .. } =
                next_piece(&mut pieces).await.map_err(Fault::Elsewhere)?;
            upload = blocking(&self.blobs, move |_| {
                upload.write(&bytes)?;
                Ok(upload)
            })
            .await?;
            if last {
                break;
            }
        }
        match blocking(&self.blobs, move |_| upload.finish()).await?.items {
            stored if stored == list => Ok(()),
            _ => Err(Fault::Changed),
        }
    }
}

async fn blocking<T: Send + 'static>(
    blobs: &Arc<Blobs>,
    work: impl FnOnce(Arc<Blobs>) -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    let blobs = blobs.clone();
    let done = tokio::task::spawn_blocking(move || work(blobs)).await;
    done.unwrap_or_else(|error| Err(Fault::Elsewhere(error.to_string())))
}
