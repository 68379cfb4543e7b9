//! Keeps item lists on several nodes: fetches those that are missing here, and has others fetch one
//! before a job may refer to it.

use std::collections::BTreeSet;
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use files::lists::{Fault, Lists, Upload};
use model::{Hinted, Items, NodeId, Refused};
use peer::Dialer;
use peer::service::Refused as ServiceRefusal;
use proto::peer::Piece;
use proto::peer::copy_request::Wanted;
use tokio::sync::{mpsc, watch};

use crate::holders::Holders;
use crate::pieces::{PIECE_BYTES, next_piece_or_status};

/// How long another node may take to fetch a list, which has at most 256 MiB.
const REPLICATE_TIMEOUT: Duration = Duration::from_secs(120);

/// The item lists of this node, with access to those of the other control nodes.
pub struct ItemLists {
    pub local: Arc<Lists>,
    pub(super) holders: Holders,
    /// Those that tasks need, and that are being fetched.
    pub(super) awaited: watch::Sender<BTreeSet<Items>>,
    dialer: Arc<Dialer>,
    /// Serializes fetches, so that no list is fetched twice.
    fetching: tokio::sync::Mutex<()>,
}

impl ItemLists {
    pub fn new(local: Arc<Lists>, holders: Holders, dialer: Arc<Dialer>) -> ItemLists {
        ItemLists {
            local,
            holders,
            dialer,
            awaited: Default::default(),
            fetching: Default::default(),
        }
    }

    /// Returns the number of items in a list, and renews the time it is kept for. The list is
    /// fetched if it is missing.
    pub async fn count(&self, list: Items) -> Result<u32, Fault> {
        self.count_from(&self.holders.others(), list).await
    }

    /// Like [`ItemLists::count`], but fetches the list only from these nodes.
    pub(crate) async fn count_from(&self, others: &[NodeId], list: Items) -> Result<u32, Fault> {
        self.find(others, list).await.map_err(|fault| match fault {
            Fault::Elsewhere(_) => Fault::Missing,
            other => other,
        })
    }

    /// Fails with [`Fault::Elsewhere`] if a node that has not answered may have the list.
    pub(super) async fn find(&self, others: &[NodeId], list: Items) -> Result<u32, Fault> {
        if let Some(counted) = self.count_local(list).await {
            return counted;
        }
        let _one = self.fetching.lock().await;
        if let Some(counted) = self.count_local(list).await {
            return counted;
        }
        let mut failure = Fault::Missing;
        for node in others {
            match self.fetch(*node, list).await {
                Ok(()) => return blocking(&self.local, move |lists| lists.count(list)).await,
                Err(full @ Fault::NoSpace(_)) => return Err(full),
                Err(open @ Fault::Elsewhere(_)) => failure = open,
                Err(fault) => tracing::debug!(%node, "a list was not fetched: {fault}"),
            }
        }
        Err(failure)
    }

    /// Returns once enough control nodes have the list on disk. The others get it as well.
    pub async fn replicate(&self, list: Items) -> Result<(), Refused> {
        let copy = |node| {
            let dialer = self.dialer.clone();
            async move { dialer.keep_list(node, list, REPLICATE_TIMEOUT).await }
        };
        self.holders.replicate(copy).await.map_err(|too_few| {
            Refused::Unavailable(Hinted::new(
                format!("the list is {too_few}"),
                "submit again when more nodes are available",
            ))
        })
    }

    /// Sends the bytes of a local list.
    pub(crate) async fn send(
        &self,
        list: Items,
        pieces: mpsc::Sender<Piece>,
    ) -> Result<(), ServiceRefusal> {
        let sent = blocking(&self.local, move |lists| {
            let mut bytes = lists.open_verified(list)?;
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
        sent.await.map_err(|fault| match fault {
            Fault::Missing | Fault::Changed => ServiceRefusal::NotFound(fault.to_string()),
            _ => ServiceRefusal::Unavailable(fault.to_string()),
        })
    }

    /// Returns the number of items in a local list; `None` if the list is missing or damaged.
    async fn count_local(&self, list: Items) -> Option<Result<u32, Fault>> {
        match blocking(&self.local, move |lists| lists.count(list)).await {
            Err(Fault::Missing | Fault::Changed) => None,
            counted => Some(counted),
        }
    }

    async fn fetch(&self, node: NodeId, list: Items) -> Result<(), Fault> {
        let pieces = self.dialer.copy(node, Wanted::List(list.into())).await;
        let mut pieces = pieces.map_err(|error| Fault::Elsewhere(error.to_string()))?;
        let mut upload =
            blocking(&self.local, move |lists| Upload::fetch(lists, list.kind)).await?;
        let refused = |status: tonic::Status| match status.code() {
            tonic::Code::NotFound => Fault::Missing,
            _ => Fault::Elsewhere(status.message().to_owned()),
        };
        loop {
            let Piece { bytes, last, .. } =
                next_piece_or_status(&mut pieces).await.map_err(refused)?;
            upload = blocking(&self.local, move |_| {
                upload.write(&bytes)?;
                Ok(upload)
            })
            .await?;
            if last {
                break;
            }
        }
        match blocking(&self.local, move |_| upload.finish()).await?.items {
            stored if stored == list => Ok(()),
            _ => Err(Fault::Changed),
        }
    }
}

async fn blocking<T: Send + 'static>(
    lists: &Arc<Lists>,
    work: impl FnOnce(Arc<Lists>) -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    let lists = lists.clone();
    let done = tokio::task::spawn_blocking(move || work(lists)).await;
    done.unwrap_or_else(|error| Err(Fault::Elsewhere(error.to_string())))
}
