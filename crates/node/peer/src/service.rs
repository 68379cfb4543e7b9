//! The calls that a node serves for its peers. The caller is identified by its certificate, which is passed
//! as `from`.

use std::pin::Pin;

use bytes::Bytes;
use proto::job::{ExecInput, ExecOutput};
use proto::peer::{Joined, Piece, copy_request};
use proto::session::{Output, OutputRequest, Tails, ToControl, ToWorker};
use rustls::pki_types::CertificateDer;
use tokio::sync::mpsc;
use tonic::body::Body;

use model::{Items, NodeId};

use crate::returning::ReturningNode;
use crate::token::{Secret, TokenId};
use crate::{CertificateInfo, PublicKey, Roles};

/// The future result of a call.
pub type ResponseFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Why a call was refused. The text is sent to the caller.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// Not available on this node or at this time; another node or a later attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// This node does not have what was asked for, and trying again does not help.
    #[error("{0}")]
    NotFound(String),
    /// Never allowed.
    #[error("{0}")]
    Forbidden(String),
}

/// A node that asks to join. It has proved that it holds the key; whether it may join remains to be decided.
#[derive(Clone, Debug)]
pub struct JoiningNode {
    /// The id of its join token.
    pub token: TokenId,
    /// The secret of the token.
    pub secret: Secret,
    /// The id that it has chosen.
    pub node: NodeId,
    /// Its name, for display.
    pub name: String,
    /// The requested roles.
    pub roles: Roles,
    /// The public key to be certified.
    pub key: PublicKey,
    /// The address of its own listener; empty if it has none.
    pub address: String,
    /// The prefix in etcd under which it expects the journal; `None` for the built-in journal.
    pub etcd_prefix: Option<String>,
    /// Where it can be called back while it joins; empty if it cannot.
    pub call_back_address: String,
}

/// The calls that a node serves. By default, each of them is refused as unavailable.
pub trait Service: Send + Sync + 'static {
    /// Handles a journal message from a control node.
    fn raft(
        &self,
        from: CertificateInfo,
        message: Bytes,
    ) -> ResponseFuture<'_, Result<Bytes, Refused>> {
        let _ = (from, message);
        not_served()
    }

    /// Receives a journal snapshot from a control node. `chunks` is closed after the last chunk, or if the
    /// sender fails.
    fn raft_snapshot(
        &self,
        from: CertificateInfo,
        head: Bytes,
        chunks: mpsc::Receiver<Bytes>,
    ) -> ResponseFuture<'_, Result<Bytes, Refused>> {
        let _ = (from, head, chunks);
        not_served()
    }

    /// Runs a worker's session until this returns. `from_worker` ends when the worker closes its side. The
    /// future is dropped if the connection is lost.
    fn session(
        &self,
        from: CertificateInfo,
        from_worker: mpsc::Receiver<ToControl>,
        to_worker: mpsc::Sender<ToWorker>,
    ) -> ResponseFuture<'_, Result<(), Refused>> {
        let _ = (from, from_worker, to_worker);
        not_served()
    }

    /// Runs the session of `node`, which another control node relays to this one because it leads. Otherwise
    /// like [`Service::session`].
    fn relay(
        &self,
        from: CertificateInfo,
        node: NodeId,
        from_worker: mpsc::Receiver<ToControl>,
        to_worker: mpsc::Sender<ToWorker>,
    ) -> ResponseFuture<'_, Result<(), Refused>> {
        let _ = (from, node, from_worker, to_worker);
        not_served()
    }

    /// Handles a request that was forwarded because this node leads. It must not be forwarded again.
    fn forward(
        &self,
        from: CertificateInfo,
        request: Bytes,
    ) -> ResponseFuture<'_, Result<Bytes, Refused>> {
        let _ = (from, request);
        not_served()
    }

    /// Sends the output stored on `node`, for a control node that has no session with it. The request must
    /// not be passed on to a third node. The future is dropped if the caller is gone.
    fn read_output(
        &self,
        from: CertificateInfo,
        node: NodeId,
        wanted: OutputRequest,
        answers: mpsc::Sender<Output>,
    ) -> ResponseFuture<'_, Result<(), Refused>> {
        let _ = (from, node, wanted, answers);
        not_served()
    }

    /// The streams to and from the client of a command, if one waits here with this ticket for that node.
    fn exec(
        &self,
        from: CertificateInfo,
        ticket: Vec<u8>,
    ) -> Option<(mpsc::Receiver<ExecInput>, mpsc::Sender<ExecOutput>)> {
        let _ = (from, ticket);
        None
    }

    /// Stores output tails of `node`, sent by another control node.
    fn keep_tails(
        &self,
        from: CertificateInfo,
        node: NodeId,
        tails: Tails,
    ) -> ResponseFuture<'_, Result<(), Refused>> {
        let _ = (from, node, tails);
        not_served()
    }

    /// Stores a list of items, which the calling control node has. It must be on disk when this returns.
    fn keep_list(
        &self,
        from: CertificateInfo,
        list: Items,
    ) -> ResponseFuture<'_, Result<(), Refused>> {
        let _ = (from, list);
        not_served()
    }

    /// Stores or reads files of jobs for any node.
    fn files(
        &self,
        request: proto::peer::FilesRequest,
    ) -> ResponseFuture<'_, Result<proto::peer::FilesReply, Refused>> {
        let _ = request;
        not_served()
    }

    /// Sends files from this node's disk to a control node. The last piece must be marked as such. The future
    /// is dropped if the caller is gone.
    fn copy(
        &self,
        from: CertificateInfo,
        wanted: copy_request::Wanted,
        pieces: mpsc::Sender<Piece>,
    ) -> ResponseFuture<'_, Result<(), Refused>> {
        let _ = (from, wanted, pieces);
        not_served()
    }

    /// Answers an API request that a worker node forwards. The sender must be authenticated by the request
    /// itself, not by `from`. An error means that the request was not processed.
    fn handle_api_request(
        &self,
        from: CertificateInfo,
        request: http::Request<Body>,
    ) -> ResponseFuture<'_, Result<http::Response<Body>, Refused>> {
        let _ = (from, request);
        not_served()
    }

    /// Issues a new certificate for the calling node. It has proved that it holds the key.
    fn renew(
        &self,
        from: CertificateInfo,
        key: PublicKey,
    ) -> ResponseFuture<'_, Result<CertificateDer<'static>, Refused>> {
        let _ = (from, key);
        not_served()
    }

    /// Decides whether a node whose certificate is out of date gets a new one.
    fn readmit(
        &self,
        returning: ReturningNode,
    ) -> ResponseFuture<'_, Result<CertificateDer<'static>, Refused>> {
        let _ = returning;
        not_served()
    }

    /// The addresses to which a worker refers machines that want to join. Anybody may ask for them.
    fn control_nodes(&self) -> Vec<String> {
        Vec::new()
    }

    /// Decides whether a node may join.
    fn join(&self, joining_node: JoiningNode) -> ResponseFuture<'_, Result<Joined, Refused>> {
        let _ = joining_node;
        not_served()
    }
}

fn not_served<T: Send + 'static>() -> ResponseFuture<'static, Result<T, Refused>> {
    let refused = Refused::Unavailable("this node does not support this request".to_owned());
    Box::pin(std::future::ready(Err(refused)))
}
