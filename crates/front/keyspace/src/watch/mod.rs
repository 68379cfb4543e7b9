//! A stream of the service `Watch`, with the watches that its client creates.
//!
//! Nothing is queued for a client: a watch is a position in the changes that are kept anyway. Each
//! stream is a task, which ends with its client or with an error that is sent to it.

mod watcher;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use etcd_api::etcdserverpb::watch_request::RequestUnion;
use etcd_api::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use etcd_api::mvccpb::Event;
use prost::Message;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior};
use tonic::{Status, Streaming};

use self::watcher::RESPONSE_BYTES;
pub(crate) use self::watcher::{Compacted, Watcher};
use crate::revisions::Revisions;
use crate::shared::Shared;

/// Watches of one stream.
const WATCHES_MAX: usize = 1000;
/// How often progress is reported and the leader is looked for, if the client wants that.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// In place of an id: all watches of the stream, or none.
const NO_WATCH: i64 = -1;

/// A stream.
pub(crate) struct Stream {
    shared: Arc<Shared>,
    responses: mpsc::Sender<Result<WatchResponse, Status>>,
    /// The client wants an error rather than silence while there is no leader.
    requires_leader: bool,
    watches: BTreeMap<i64, Watch>,
    next_id: i64,
}

struct Watch {
    watcher: Watcher,
    wants_progress: bool,
    takes_fragments: bool,
}

impl Stream {
    pub(crate) fn new(
        shared: Arc<Shared>,
        responses: mpsc::Sender<Result<WatchResponse, Status>>,
        requires_leader: bool,
    ) -> Stream {
        Stream { shared, responses, requires_leader, watches: BTreeMap::new(), next_id: 0 }
    }

    pub(crate) async fn run(mut self, requests: Streaming<WatchRequest>) {
        if let Err(status) = self.serve(requests).await {
            let _ = self.responses.send(Err(status)).await;
        }
    }

    async fn serve(&mut self, mut requests: Streaming<WatchRequest>) -> Result<(), Status> {
        let mut published = self.shared.revisions.clone();
        let mut checks = tokio::time::interval_at(Instant::now() + CHECK_INTERVAL, CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut has_requests = true;
        loop {
            tokio::select! {
                request = requests.message(), if has_requests => match request? {
                    Some(request) => self.handle(request).await?,
                    None => has_requests = false,
                },
                changed = published.changed() => {
                    changed.map_err(|_| Status::unavailable("the node is stopping"))?;
                    self.catch_up().await?;
                }
                _ = checks.tick() => self.check().await?,
                () = self.responses.closed() => return Ok(()),
            }
        }
    }

    async fn handle(&mut self, request: WatchRequest) -> Result<(), Status> {
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => self.create(&create).await,
            Some(RequestUnion::CancelRequest(cancel)) => {
                if self.watches.remove(&cancel.watch_id).is_none() {
                    return Ok(());
                }
                let response = self.response(cancel.watch_id, self.shared.local().newest);
                self.send(WatchResponse { canceled: true, ..response }).await
            }
            Some(RequestUnion::ProgressRequest(_)) => {
                let revision = self.catch_up().await?;
                self.send(self.response(NO_WATCH, revision)).await
            }
            None => Err(Status::invalid_argument("the request of the watch is empty")),
        }
    }

    async fn create(&mut self, request: &WatchCreateRequest) -> Result<(), Status> {
        let newest = self.shared.confirmed().await?.newest;
        if let Some(why) = self.fault(request, newest) {
            let response = self.response(NO_WATCH, newest);
            let refusal =
                WatchResponse { created: true, canceled: true, cancel_reason: why, ..response };
            return self.send(refusal).await;
        }
        let mut id = request.watch_id;
        if id == 0 {
            id = (self.next_id..).find(|id| !self.watches.contains_key(id)).unwrap_or_default();
            self.next_id = id + 1;
        }
        let watch = Watch {
            watcher: Watcher::new(request, newest),
            wants_progress: request.progress_notify,
            takes_fragments: request.fragment,
        };
        self.watches.insert(id, watch);
        self.send(WatchResponse { created: true, ..self.response(id, newest) }).await?;
        self.catch_up().await.map(drop)
    }

    fn fault(&self, request: &WatchCreateRequest, newest: i64) -> Option<String> {
        let WatchCreateRequest { key, range_end, watch_id: id, start_revision, .. } = request;
        if self.watches.len() >= WATCHES_MAX {
            return Some(format!("a stream has at most {WATCHES_MAX} watches; hint: use a prefix"));
        }
        if *id < 0 || (*id > 0 && self.watches.contains_key(id)) {
            return Some(format!("the id {id} of the watch is negative or in use"));
        }
        if !matches!(&range_end[..], [] | [0]) && range_end <= key {
            return Some("mvcc: watcher range is empty".to_owned());
        }
        // Waiting for it would hide from the client that the cluster has been set back.
        (*start_revision > newest + 1).then(|| {
            format!(
                "the revision {start_revision} is in the future, the newest is {newest}; hint: if the cluster was restored, get the keys again"
            )
        })
    }

    /// Sends each watch all its events up to the newest revision, and returns that.
    async fn catch_up(&mut self) -> Result<i64, Status> {
        let revisions = self.shared.local();
        let newest = revisions.newest;
        loop {
            let behind = self.watches.iter().filter(|(_, watch)| watch.watcher.next <= newest);
            let behind: Vec<_> = behind.map(|(id, watch)| (*id, watch.watcher.clone())).collect();
            if behind.is_empty() {
                return Ok(newest);
            }
            let revisions = revisions.clone();
            let advanced = self.shared.compute(move || advance(behind, &revisions)).await?;
            for (id, watcher, events) in advanced {
                self.deliver(id, watcher, events, newest).await?;
            }
        }
    }

    async fn deliver(
        &mut self,
        id: i64,
        watcher: Watcher,
        events: Result<Vec<Event>, Compacted>,
        newest: i64,
    ) -> Result<(), Status> {
        let events = match events {
            Ok(events) => events,
            Err(Compacted(compact_revision)) => {
                self.watches.remove(&id);
                let response = self.response(id, newest);
                return self
                    .send(WatchResponse { canceled: true, compact_revision, ..response })
                    .await;
            }
        };

        let response = self.response(id, watcher.next - 1);
        let Some(watch) = self.watches.get_mut(&id) else { return Ok(()) };
        watch.watcher = watcher;

        let bytes_max = if watch.takes_fragments { RESPONSE_BYTES } else { usize::MAX };
        let mut rest = events.into_iter().peekable();
        while rest.peek().is_some() {
            let mut events = Vec::new();
            let mut bytes = 0;
            while bytes < bytes_max
                && let Some(event) = rest.next()
            {
                bytes += event.encoded_len();
                events.push(event);
            }
            let fragment = rest.peek().is_some();
            self.send(WatchResponse { events, fragment, ..response.clone() }).await?;
        }
        Ok(())
    }

    async fn check(&mut self) -> Result<(), Status> {
        if self.requires_leader && self.shared.handle.state().view().await.is_err() {
            return Err(Status::unavailable("etcdserver: no leader"));
        }
        let revision = self.catch_up().await?;
        for (id, _) in self.watches.iter().filter(|(_, watch)| watch.wants_progress) {
            self.send(self.response(*id, revision)).await?;
        }
        Ok(())
    }

    fn response(&self, watch_id: i64, revision: i64) -> WatchResponse {
        WatchResponse { header: self.shared.header(revision), watch_id, ..WatchResponse::default() }
    }

    async fn send(&self, response: WatchResponse) -> Result<(), Status> {
        let sent = self.responses.send(Ok(response)).await;
        sent.map_err(|_| Status::cancelled("the client has disconnected"))
    }
}

type Advanced = (i64, Watcher, Result<Vec<Event>, Compacted>);

/// Advances watches until one has something to send, so that only one response is in memory.
fn advance(watchers: Vec<(i64, Watcher)>, revisions: &Revisions) -> Vec<Advanced> {
    let mut advanced = Vec::new();
    for (id, mut watcher) in watchers {
        let events = watcher.advance(revisions);
        let has_events = events.as_ref().is_ok_and(|events| !events.is_empty());
        advanced.push((id, watcher, events));
        if has_events {
            break;
        }
    }
    advanced
}
