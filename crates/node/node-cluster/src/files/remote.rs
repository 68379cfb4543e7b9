//! The requests about files that nodes make of control nodes, and their answers.

use std::sync::Arc;

use bytes::Bytes;
use files::{BATCH_CHUNKS_MAX, Error, Hash, Sink, Source};
use model::NodeId;
use peer::Dialer;
use proto::peer::files_reply::Refusal;
use proto::peer::files_request::Kind;
use proto::peer::{FilesReply, FilesRequest};

use super::{Files, on_thread, wait};

/// Another control node.
pub(super) struct Remote {
    pub(super) node: NodeId,
    pub(super) dialer: Arc<Dialer>,
    pub(super) runtime: tokio::runtime::Handle,
}

impl Remote {
    /// Has the node bring a tree that it has to enough control nodes.
    pub(super) fn keep(&self, tree: Hash) -> Result<(), Error> {
        self.ask(Kind::Keep, to_bytes(&[tree])).map(drop)
    }

    fn ask(&self, kind: Kind, values: Vec<Bytes>) -> Result<Vec<Bytes>, Error> {
        let dialer = self.dialer.clone();
        let node = self.node;
        let request = FilesRequest { kind: kind.into(), values };
        let answer = wait(&self.runtime, async move { dialer.files(node, request).await })?;
        let reply = answer.map_err(|error| Error::Unavailable(error.to_string()))?;
        Err(match reply.refusal() {
            Refusal::None => return Ok(reply.values),
            Refusal::Invalid => Error::Invalid(reply.why),
            Refusal::Missing => Error::Missing,
            Refusal::NoSpace => Error::NoSpace(reply.why),
            Refusal::Unavailable => Error::Unavailable(reply.why),
        })
    }
}

impl Sink for Remote {
    fn missing(&self, hashes: &[Hash]) -> Result<Vec<Hash>, Error> {
        to_hashes(&self.ask(Kind::FindMissing, to_bytes(hashes))?)
    }

    fn put(&self, chunks: Vec<Bytes>) -> Result<(), Error> {
        self.ask(Kind::Put, chunks).map(drop)
    }
}

impl Source for Remote {
    fn get(&self, hashes: &[Hash]) -> Result<Vec<Bytes>, Error> {
        self.ask(Kind::Get, to_bytes(hashes))
    }
}

impl Files {
    /// Answers another node.
    pub(crate) async fn serve(self: Arc<Self>, request: FilesRequest) -> FilesReply {
        let answer = on_thread(move || match Kind::try_from(request.kind) {
            Ok(Kind::FindMissing) => {
                Ok(to_bytes(&self.store.missing(&to_hashes(&request.values)?)?))
            }
            Ok(Kind::Put) => self.store.put(request.values).map(|()| Vec::new()),
            Ok(Kind::Get) => self.store.get(&to_hashes(&request.values)?),
            Ok(Kind::Keep) => to_hashes(&request.values)?
                .into_iter()
                .try_for_each(|id| self.keep(id).map(drop))
                .map(|()| Vec::new()),
            Err(_) => Err(Error::Invalid("this version does not support the request".to_owned())),
        });
        let (refusal, error) = match answer.await {
            Ok(values) => return FilesReply { values, ..FilesReply::default() },
            Err(error @ Error::Invalid(_)) => (Refusal::Invalid, error),
            Err(error @ Error::Missing) => (Refusal::Missing, error),
            Err(error @ Error::NoSpace(_)) => (Refusal::NoSpace, error),
            Err(error @ (Error::Unavailable(_) | Error::Failed(_))) => {
                (Refusal::Unavailable, error)
            }
        };
        FilesReply { values: Vec::new(), refusal: refusal.into(), why: error.to_string() }
    }
}

fn to_bytes(hashes: &[Hash]) -> Vec<Bytes> {
    hashes.iter().map(|hash| Bytes::copy_from_slice(hash)).collect()
}

/// The hashes of a request.
pub fn to_hashes(values: &[impl AsRef<[u8]>]) -> Result<Vec<Hash>, Error> {
    let hashes =
        values.iter().map(|value| value.as_ref().try_into().ok()).collect::<Option<Vec<Hash>>>();
    let hashes = hashes.filter(|hashes| hashes.len() <= BATCH_CHUNKS_MAX);
    hashes.ok_or_else(|| {
        Error::Invalid("at most 8,192 hashes of 32 bytes each can be sent at once".to_owned())
    })
}
