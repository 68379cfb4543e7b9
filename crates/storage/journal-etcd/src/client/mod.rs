//! Calls to etcd: logging in, time limits, and moving on to another endpoint.
//!
//! A call that fails at one endpoint is repeated at the next, although it may still take effect at the first.
//! So every write has to be one that does no harm if it arrives twice, or late.

mod failure;
mod transport;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use etcd_api::etcdserverpb::auth_client::AuthClient;
use etcd_api::etcdserverpb::cluster_client::ClusterClient;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::lease_client::LeaseClient;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd_api::etcdserverpb::response_op::Response;
use etcd_api::etcdserverpb::watch_client::WatchClient;
use etcd_api::etcdserverpb::{self as pb, Compare, RequestOp, watch_request};
use etcd_api::mvccpb::KeyValue;
pub(crate) use failure::Failure;
use futures::{StreamExt as _, stream};
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

use crate::address::Address;
use crate::config::Connection;
use crate::error::Error;
use crate::keys::{Keys, PIECE_BYTES};

/// How long an endpoint has for an answer. etcd itself would let a write wait for 7 s during an election.
const TIMEOUT: Duration = Duration::from_secs(2);
/// While no endpoint answers in time, the limit is doubled up to this often, so that a slow etcd can be used.
const DOUBLINGS_MAX: u32 = 3;
/// More than the largest record, or a page of entries.
const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// The values in one write, at first. This leaves room for keys and conditions within etcd's default of 1.5 MiB.
const WRITE_BYTES_MAX: usize = 1 << 20;

async fn send_txn(link: Link, txn: pb::TxnRequest) -> Result<pb::TxnResponse, Status> {
    let mut kv = KvClient::new(link.channel.clone()).max_decoding_message_size(RESPONSE_BYTES_MAX);
    kv.txn(link.request(txn)).await.map(tonic::Response::into_inner)
}

fn found<const N: usize>(answer: pb::TxnResponse) -> Result<[Vec<KeyValue>; N], Failure> {
    let found = answer.responses.into_iter().filter_map(|one| match one.response? {
        Response::ResponseRange(range) => Some(range.kvs),
        _ => None,
    });
    let found = found.collect::<Vec<_>>().try_into();
    found.map_err(|_| Failure::Rejected("the answer is incomplete".to_owned()))
}

/// The client for one journal.
pub(crate) struct Client {
    pub(crate) keys: Keys,
    connection: Arc<Connection>,
    /// One for each endpoint; `None` before its first call and after a failure.
    links: Vec<Mutex<Option<Link>>>,
    /// The endpoint that is tried first.
    current: watch::Sender<usize>,
    doublings: AtomicU32,
    write_bytes_max: AtomicUsize,
}

/// A connection to one endpoint, logged in if there is a user.
#[derive(Clone)]
struct Link {
    channel: Channel,
    token: Option<AsciiMetadataValue>,
}

impl Link {
    /// A request that a member without a leader refuses at once. It would otherwise stay silent.
    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = self.local_request(message);
        request.metadata_mut().insert("hasleader", AsciiMetadataValue::from_static("true"));
        request
    }

    fn local_request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }
}

impl Client {
    /// Checks the files for TLS, and does not connect yet.
    pub(crate) fn new(connection: &Connection) -> Result<Client, Error> {
        transport::tls(connection)?;
        Ok(Client {
            keys: Keys::new(connection.address.prefix()),
            connection: Arc::new(connection.clone()),
            links: connection.address.endpoints().iter().map(|_| Mutex::default()).collect(),
            current: watch::Sender::new(0),
            doublings: AtomicU32::new(0),
            write_bytes_max: AtomicUsize::new(WRITE_BYTES_MAX),
        })
    }

    pub(crate) fn address(&self) -> &Address {
        &self.connection.address
    }

    /// Reads ranges at one moment, which a majority of etcd confirms to be now.
    pub(crate) async fn read<const N: usize>(
        &self,
        ranges: [RequestOp; N],
    ) -> Result<[Vec<KeyValue>; N], Failure> {
        found(self.txn(Vec::new(), ranges.into()).await?)
    }

    /// The same at one endpoint.
    pub(crate) async fn read_at<const N: usize>(
        &self,
        endpoint: usize,
        ranges: [RequestOp; N],
    ) -> Result<[Vec<KeyValue>; N], Failure> {
        let txn = pb::TxnRequest { success: ranges.into(), ..Default::default() };
        found(self.call_at(endpoint, TIMEOUT, txn, &send_txn).await?)
    }

    /// The endpoint that is tried first.
    pub(crate) fn current(&self) -> usize {
        *self.current.borrow()
    }

    /// Tries this endpoint first from now on.
    pub(crate) fn prefer(&self, endpoint: usize) {
        self.current.send_replace(endpoint);
    }

    /// Makes all changes if all conditions hold, and returns whether they did. They may also fail because the
    /// same write has succeeded at another endpoint.
    pub(crate) async fn write(
        &self,
        conditions: Vec<Compare>,
        changes: Vec<RequestOp>,
    ) -> Result<bool, Failure> {
        Ok(self.txn(conditions, changes).await?.succeeded)
    }

    /// How many bytes of values to send in one write. etcd does not tell its limit.
    pub(crate) fn write_bytes_max(&self) -> usize {
        self.write_bytes_max.load(Ordering::Relaxed)
    }

    /// Notes that a write of this size was too large. Fails if the next one cannot be smaller.
    pub(crate) fn write_less_than(&self, bytes: usize) -> Result<(), Failure> {
        self.write_bytes_max.fetch_min(PIECE_BYTES.max(bytes / 2), Ordering::Relaxed);
        if bytes > PIECE_BYTES { Ok(()) } else { Err(Failure::TooLarge) }
    }

    async fn txn(
        &self,
        compare: Vec<Compare>,
        success: Vec<RequestOp>,
    ) -> Result<pb::TxnResponse, Failure> {
        let txn = pb::TxnRequest { compare, success, failure: Vec::new() };
        self.call(txn, send_txn).await
    }

    /// Whether etcd still has this revision.
    pub(crate) async fn has_revision(&self, revision: i64) -> Result<bool, Failure> {
        let range = pb::RangeRequest { key: self.keys.head(), revision, ..Default::default() };
        self.call(range, |link, range| async move {
            match KvClient::new(link.channel.clone()).range(link.request(range)).await {
                Err(status) if status.code() == Code::OutOfRange => Ok(false),
                answer => answer.map(|_| true),
            }
        })
        .await
    }

    pub(crate) async fn grant(&self, ttl: Duration) -> Result<i64, Failure> {
        let grant = pb::LeaseGrantRequest { ttl: ttl.as_secs() as i64, id: 0 };
        self.call(grant, |link, grant| async move {
            let mut leases = LeaseClient::new(link.channel.clone());
            Ok(leases.lease_grant(link.request(grant)).await?.into_inner().id)
        })
        .await
    }

    /// Renews a lease. Success proves nothing: a member may answer without a majority.
    pub(crate) async fn renew(&self, id: i64, timeout: Duration) -> Result<(), Failure> {
        self.call_within(timeout, pb::LeaseKeepAliveRequest { id }, |link, renew| async move {
            let mut leases = LeaseClient::new(link.channel.clone());
            // etcd's proxy cancels a renewal whose stream is closed before the answer.
            let renewals = stream::iter([renew]).chain(stream::pending());
            let answers = leases.lease_keep_alive(link.request(renewals)).await?;
            answers.into_inner().message().await.map(drop)
        })
        .await
    }

    pub(crate) async fn revoke(&self, id: i64) -> Result<(), Failure> {
        self.call(pb::LeaseRevokeRequest { id }, |link, revoke| async move {
            LeaseClient::new(link.channel.clone())
                .lease_revoke(link.request(revoke))
                .await
                .map(drop)
        })
        .await
    }

    /// How many members of etcd vote.
    pub(crate) async fn voters(&self) -> Result<usize, Failure> {
        self.call(pb::MemberListRequest::default(), |link, list| async move {
            let mut cluster = ClusterClient::new(link.channel.clone());
            let members = cluster.member_list(link.local_request(list)).await?.into_inner().members;
            Ok(members.iter().filter(|member| !member.is_learner).count())
        })
        .await
    }

    /// What one endpoint says about itself, even if it has no leader.
    pub(crate) async fn status(&self, endpoint: usize) -> Result<pb::StatusResponse, Failure> {
        let status = |link: Link, status| async move {
            MaintenanceClient::new(link.channel.clone()).status(link.local_request(status)).await
        };
        let answer = self.call_at(endpoint, TIMEOUT, pb::StatusRequest {}, &status).await;
        answer.map(tonic::Response::into_inner)
    }

    /// Calls `changed` when one of the keys may have changed. Returns when the watch has ended, or calls have
    /// moved on to another endpoint.
    pub(crate) async fn watch(&self, keys: Range<Bytes>, changed: impl Fn()) {
        let mut current = self.current.subscribe();
        let endpoint = *current.borrow_and_update();
        let create =
            pb::WatchCreateRequest { key: keys.start, range_end: keys.end, ..Default::default() };
        let create = Some(watch_request::RequestUnion::CreateRequest(create));
        let watch = |link: Link, request_union| async move {
            let requests =
                stream::iter([pb::WatchRequest { request_union }]).chain(stream::pending());
            WatchClient::new(link.channel.clone()).watch(link.request(requests)).await
        };
        let Ok(events) = self.call_at(endpoint, TIMEOUT, create, &watch).await else { return };
        let mut events = events.into_inner();
        loop {
            tokio::select! {
                _ = current.changed() => return,
                event = events.message() => match event {
                    Ok(Some(event)) if !event.canceled => changed(),
                    _ => return,
                },
            }
        }
    }

    async fn call<M: Clone, T, F: Future<Output = Result<T, Status>>>(
        &self,
        message: M,
        send: impl Fn(Link, M) -> F,
    ) -> Result<T, Failure> {
        let begun = Instant::now();
        let doublings = self.doublings.load(Ordering::Relaxed);
        let answer = self.call_within(TIMEOUT * (1 << doublings), message, send).await;
        match &answer {
            Err(Failure::Slow) => {
                self.doublings.store(DOUBLINGS_MAX.min(doublings + 1), Ordering::Relaxed);
            }
            Ok(_) if begun.elapsed() < TIMEOUT / 2 => self.doublings.store(0, Ordering::Relaxed),
            _ => {}
        }
        answer
    }

    /// Tries each endpoint once, beginning with the current one.
    async fn call_within<M: Clone, T, F: Future<Output = Result<T, Status>>>(
        &self,
        timeout: Duration,
        message: M,
        send: impl Fn(Link, M) -> F,
    ) -> Result<T, Failure> {
        let first = self.current();
        let count = self.links.len();
        let mut greatest = None;
        for endpoint in (first..count).chain(0..first) {
            match self.call_at(endpoint, timeout, message.clone(), &send).await {
                Err(failure) if failure.is_of_endpoint() => greatest = greatest.max(Some(failure)),
                answer => return answer,
            }
            self.current.send_if_modified(|current| {
                let has_failed = *current == endpoint;
                if has_failed {
                    *current = (endpoint + 1) % count;
                }
                has_failed
            });
        }
        Err(greatest.expect("an address has an endpoint"))
    }

    async fn call_at<M: Clone, T, F: Future<Output = Result<T, Status>>>(
        &self,
        endpoint: usize,
        timeout: Duration,
        message: M,
        send: &impl Fn(Link, M) -> F,
    ) -> Result<T, Failure> {
        let call = async {
            match send(self.link(endpoint, false).await?, message.clone())
                .await
                .map_err(Failure::from)
            {
                Err(Failure::LoggedOut(_)) => {
                    Ok(send(self.link(endpoint, true).await?, message).await?)
                }
                answer => answer,
            }
        };
        let answer = tokio::time::timeout(timeout, call).await.unwrap_or(Err(Failure::Slow));
        // A connection that the network has cut looks open for minutes, so the next call makes a new one.
        if let Err(Failure::Slow | Failure::Unreachable(_)) = answer
            && let Ok(mut link) = self.links[endpoint].try_lock()
        {
            *link = None;
        }
        answer
    }

    async fn link(&self, endpoint: usize, log_in_again: bool) -> Result<Link, Failure> {
        let mut kept = self.links[endpoint].lock().await;
        let channel = match kept.take() {
            Some(link) if !log_in_again => return Ok(kept.insert(link).clone()),
            Some(link) => link.channel,
            None => transport::channel(&self.connection, &self.address().endpoints()[endpoint]),
        };
        let mut link = Link { channel, token: None };
        if let Some(user) = self.connection.user.clone() {
            let login = pb::AuthenticateRequest { name: user.name, password: user.password };
            match AuthClient::new(link.channel.clone()).authenticate(link.request(login)).await {
                Ok(answer) => link.token = answer.into_inner().token.parse().ok(),
                // So the nodes can get their password before etcd asks for it.
                Err(status) if status.message().ends_with("authentication is not enabled") => {
                    tracing::warn!(
                        "a user is given for etcd, but authentication is disabled in etcd"
                    );
                }
                Err(status) => return Err(status.into()),
            }
        }
        Ok(kept.insert(link).clone())
    }
}
