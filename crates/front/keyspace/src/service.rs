//! The services of etcd: what is answered, and what is refused.

use std::sync::Arc;

use etcd_api::etcdserverpb::auth_server::{Auth, AuthServer};
use etcd_api::etcdserverpb::cluster_server::{Cluster, ClusterServer};
use etcd_api::etcdserverpb::kv_server::{Kv, KvServer};
use etcd_api::etcdserverpb::maintenance_server::{Maintenance, MaintenanceServer};
use etcd_api::etcdserverpb::watch_server::{Watch, WatchServer};
use etcd_api::etcdserverpb::*;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use crate::Listener;
use crate::shared::{Shared, member_id, unavailable};
use crate::watch::Stream;

/// The version of etcd whose API this is.
const VERSION: &str = "3.4.0";
/// The size of a request that is answered.
const REQUEST_BYTES_MAX: usize = 64 << 10;
/// Streams of watches at once.
const STREAMS_MAX: usize = 256;

struct Service {
    shared: Arc<Shared>,
    listener: Listener,
    streams: Arc<Semaphore>,
}

type Answer<T> = Result<Response<T>, Status>;

pub(crate) fn routes(shared: Arc<Shared>, listener: Listener) -> Routes {
    let streams = Arc::new(Semaphore::new(STREAMS_MAX));
    let service = Arc::new(Service { shared, listener, streams });
    let auth = AuthServer::from_arc(service.clone()).max_decoding_message_size(REQUEST_BYTES_MAX);
    let watch = WatchServer::from_arc(service.clone()).max_decoding_message_size(REQUEST_BYTES_MAX);
    Routes::new(KvServer::from_arc(service.clone()))
        .add_service(auth)
        .add_service(watch)
        .add_service(MaintenanceServer::from_arc(service.clone()))
        .add_service(ClusterServer::from_arc(service))
}

fn read_only() -> Status {
    Status::permission_denied(
        "the keyspace of Windlass is read only; hint: `windlass run`, `cancel` and `node` change the state",
    )
}

#[tonic::async_trait]
impl Kv for Service {
    async fn range(&self, request: Request<RangeRequest>) -> Answer<RangeResponse> {
        self.shared.range(request.into_inner()).await.map(Response::new)
    }

    async fn put(&self, _: Request<PutRequest>) -> Answer<PutResponse> {
        Err(read_only())
    }

    async fn delete_range(&self, _: Request<DeleteRangeRequest>) -> Answer<DeleteRangeResponse> {
        Err(read_only())
    }

    async fn txn(&self, _: Request<TxnRequest>) -> Answer<TxnResponse> {
        Err(Status::permission_denied(
            "the keyspace of Windlass is read only and has no transactions; hint: `get --rev` reads several ranges at one revision",
        ))
    }

    async fn compact(&self, _: Request<CompactionRequest>) -> Answer<CompactionResponse> {
        Err(read_only())
    }
}

#[tonic::async_trait]
impl Watch for Service {
    type WatchStream = ReceiverStream<Result<WatchResponse, Status>>;

    async fn watch(&self, request: Request<Streaming<WatchRequest>>) -> Answer<Self::WatchStream> {
        let permit = self.streams.clone().try_acquire_owned().map_err(|_| {
            Status::resource_exhausted(format!(
                "this node has {STREAMS_MAX} streams of watches already; hint: use another node"
            ))
        })?;
        let requires_leader = request.metadata().get("hasleader").is_some_and(|has| has == "true");
        let (responses, sent) = mpsc::channel(1);
        let stream = Stream::new(self.shared.clone(), responses, requires_leader);
        background::Isolated.spawn("keyspace watch", async move {
            stream.run(request.into_inner()).await;
            drop(permit);
        });
        Ok(Response::new(ReceiverStream::new(sent)))
    }
}

#[tonic::async_trait]
impl Auth for Service {
    /// The token is the password itself, so it holds at every node and after a restart.
    async fn authenticate(
        &self,
        request: Request<AuthenticateRequest>,
    ) -> Answer<AuthenticateResponse> {
        let token = request.into_inner().password.trim().to_owned();
        if !(self.listener.is_token)(&token) {
            let known_to_clients = "etcdserver: authentication failed, invalid user ID or password";
            return Err(Status::invalid_argument(known_to_clients));
        }
        let header = self.shared.header(self.shared.local().newest);
        Ok(Response::new(AuthenticateResponse { header, token }))
    }
}

#[tonic::async_trait]
impl Maintenance for Service {
    async fn alarm(&self, request: Request<AlarmRequest>) -> Answer<AlarmResponse> {
        if request.get_ref().action() != alarm_request::AlarmAction::Get {
            return Err(read_only());
        }
        let header = self.shared.header(self.shared.local().newest);
        Ok(Response::new(AlarmResponse { header, alarms: Vec::new() }))
    }

    async fn status(&self, _: Request<StatusRequest>) -> Answer<StatusResponse> {
        let status = self.shared.handle.cluster().status().await;
        let status = status.map_err(|refused| unavailable(&refused))?;
        let no_leader = status.leader.is_none().then(|| "etcdserver: no leader".to_owned());
        Ok(Response::new(StatusResponse {
            header: self.shared.header(self.shared.local().newest),
            version: VERSION.to_owned(),
            leader: status.leader.map_or(0, member_id),
            raft_index: status.applied,
            raft_term: status.term,
            raft_applied_index: status.applied,
            errors: no_leader.into_iter().collect(),
            ..StatusResponse::default()
        }))
    }
}

#[tonic::async_trait]
impl Cluster for Service {
    /// The control nodes. Each knows only its own keyspace.
    async fn member_list(&self, _: Request<MemberListRequest>) -> Answer<MemberListResponse> {
        let handle = &self.shared.handle;
        let status = handle.cluster().status().await.map_err(|refused| unavailable(&refused))?;
        let Listener { addr, speaks_tls, .. } = self.listener;
        let url = format!("{}://{addr}", if speaks_tls { "https" } else { "http" });
        let members = status.members.into_iter().filter(|member| member.roles.control);
        let members = members.map(|member| {
            let peer = (!member.address.is_empty()).then(|| format!("https://{}", member.address));
            let client = (member.node == handle.info().node).then(|| url.clone());
            Member {
                id: member_id(member.node),
                name: member.name,
                peer_ur_ls: peer.into_iter().collect(),
                client_ur_ls: client.into_iter().collect(),
                is_learner: member.vote == node_services::Vote::Learner,
            }
        });
        let header = self.shared.header(self.shared.local().newest);
        Ok(Response::new(MemberListResponse { header, members: members.collect() }))
    }
}
