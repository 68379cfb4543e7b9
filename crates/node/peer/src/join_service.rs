//! Admits machines with a join token, and members whose certificate is out of date. This is all that can be called
//! without a valid certificate.

use std::sync::Arc;
use std::time::Duration;

use model::{ClusterId, NodeId};
use proto::peer::door_server::{Door, DoorServer};
use proto::peer::{
    ControlNodesReply, ControlNodesRequest, JoinReply, JoinRequest, ReadmitReply, ReadmitRequest,
    join_reply, readmit_reply,
};
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status};

use crate::returning::ReturningNode;
use crate::service::{JoiningNode, Refused, Service};
use crate::token::{Secret, TokenId};
use crate::{PublicKey, Roles};

/// How many nodes may join at the same time.
const JOINS_MAX: usize = 16;
/// How long a join may take.
const JOIN_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum size of a message from a caller without a certificate.
const JOIN_BYTES_MAX: usize = 16 << 10;
/// The maximum length of a node's name, and of its address.
const NAME_BYTES_MAX: usize = 256;

/// Serves machines that have no certificate yet.
pub(crate) struct JoinService {
    cluster: ClusterId,
    service: Arc<dyn Service>,
    joins: Semaphore,
}

impl JoinService {
    pub(crate) fn server(cluster: ClusterId, service: Arc<dyn Service>) -> DoorServer<JoinService> {
        let joins = Semaphore::new(JOINS_MAX);
        DoorServer::new(JoinService { cluster, service, joins })
            .max_decoding_message_size(JOIN_BYTES_MAX)
    }
}

#[tonic::async_trait]
impl Door for JoinService {
    async fn control_nodes(
        &self,
        _: Request<ControlNodesRequest>,
    ) -> Result<Response<ControlNodesReply>, Status> {
        Ok(Response::new(ControlNodesReply { addresses: self.service.control_nodes() }))
    }

    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinReply>, Status> {
        let Ok(_one) = self.joins.try_acquire() else {
            return Err(Status::resource_exhausted("too many nodes are joining at the moment"));
        };
        let cluster = self.cluster;
        let request = request.into_inner();
        let outcome = match joining_node(request, cluster) {
            Err(why) => Err(Refused::Forbidden(why.to_owned())),
            Ok(joining_node) => in_time(self.service.join(joining_node)).await,
        };
        let outcome = match outcome {
            Ok(joined) => join_reply::Outcome::Joined(joined),
            Err(refused) => join_reply::Outcome::Refused(refused.to_string()),
        };
        Ok(Response::new(JoinReply { outcome: Some(outcome) }))
    }

    async fn readmit(
        &self,
        request: Request<ReadmitRequest>,
    ) -> Result<Response<ReadmitReply>, Status> {
        let Ok(_one) = self.joins.try_acquire() else {
            return Err(Status::resource_exhausted("too many nodes are joining at the moment"));
        };
        let outcome = match ReturningNode::read(request.into_inner()) {
            Err(why) => Err(Refused::Forbidden(why.to_owned())),
            Ok(returning) => in_time(self.service.readmit(returning)).await,
        };
        let outcome = match outcome {
            Ok(certificate) => readmit_reply::Outcome::Certificate(certificate.to_vec()),
            Err(Refused::Unavailable(why)) => readmit_reply::Outcome::Unavailable(why),
            Err(refused) => readmit_reply::Outcome::Refused(refused.to_string()),
        };
        Ok(Response::new(ReadmitReply { outcome: Some(outcome) }))
    }
}

async fn in_time<T>(decision: impl Future<Output = Result<T, Refused>>) -> Result<T, Refused> {
    let decided = tokio::time::timeout(JOIN_TIMEOUT, decision).await;
    decided
        .unwrap_or_else(|_| Err(Refused::Unavailable(format!("not done within {JOIN_TIMEOUT:?}"))))
}

/// Parses a join request, and checks that the sender holds the key.
fn joining_node(request: JoinRequest, cluster: ClusterId) -> Result<JoiningNode, &'static str> {
    let unreadable = "the request to join cannot be read";
    let node = NodeId::from_bytes(&request.node_id).ok_or(unreadable)?;
    let key = PublicKey::from_bytes(&request.public_key).ok_or(unreadable)?;
    let token = request.token_id.try_into().map_err(|_| unreadable)?;
    let secret = Secret::from_bytes(&request.secret).ok_or(unreadable)?;
    let roles = Roles { control: request.control, worker: request.worker };
    let JoinRequest { name, address, etcd_prefix, call_back_address, .. } = request;
    if [&name, &address, &call_back_address].iter().any(|text| text.len() > NAME_BYTES_MAX) {
        return Err("name and address have at most 256 bytes");
    }
    if !key.is_proved(&request.proof, cluster, node) {
        return Err("possession of the key is not proved");
    }
    Ok(JoiningNode {
        token: TokenId(token),
        secret,
        node,
        name,
        roles,
        key,
        address,
        etcd_prefix,
        call_back_address,
    })
}
