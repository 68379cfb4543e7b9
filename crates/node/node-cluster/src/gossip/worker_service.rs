//! What a worker that listens answers: gossip, and where to join. It refuses everything else.

use std::sync::Arc;

use bytes::Bytes;
use model::NodeId;
use peer::service::{Refused, ResponseFuture};
use peer::{CertificateInfo, Credentials, Service};
use prost::Message;
use proto::peer::contact_list::Removed;
use proto::peer::{Request, Response, request};

use crate::identity::NodeIdentity;

/// Answers the peers of a worker-only node.
pub struct WorkerService(pub Arc<NodeIdentity>);

impl Service for WorkerService {
    fn forward(
        &self,
        from: CertificateInfo,
        request: Bytes,
    ) -> ResponseFuture<'_, Result<Bytes, Refused>> {
        Box::pin(async move {
            let request = Request::decode(request).ok().and_then(|request| request.kind);
            let Some(request::Kind::Gossip(message)) = request else {
                return Err(Refused::Unavailable("this node is a worker only".to_owned()));
            };
            let kind = Some(self.0.gossip.answer(from.identity.node, message));
            Ok(Response { kind }.encode_to_vec().into())
        })
    }

    fn control_nodes(&self) -> Vec<String> {
        self.0.contacts.all().into_iter().map(|(_, address)| address).collect()
    }
}

/// Revokes the nodes that a control node has named as removed. A worker has no state to learn them
/// from.
pub fn refuse_removed(credentials: &Credentials, removed: &[Removed]) {
    let now_s = credentials.clock().now_s();
    for Removed { node_id, until_ms } in removed {
        let node = NodeId::from_bytes(node_id).filter(|node| !credentials.is_revoked(*node));
        let Some(node) = node else { continue };
        credentials.change_trust(|trust| {
            if !trust.revoke(node, None, until_ms / 1000, now_s) {
                tracing::error!(%node, "too many nodes were removed: this removed node is still trusted");
            }
        });
    }
}
