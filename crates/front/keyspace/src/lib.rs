//! The state as keys, served read only over etcd's v3 API.
//!
//! ```text
//!  publisher ──Feed──> follower (a thread) ──Revisions──> ranges, watches ──> etcdctl
//! ```
//!
//! The follower turns each journal entry into changes of [spans](span) of keys. The text of keys and
//! values is computed only when somebody reads them.
//!
//! This crate must never change the state, make the publisher wait, or leave out a key or an event
//! without saying so. It does not check tokens or open listeners: `api` does.

mod follower;
mod keys;
mod range;
mod revisions;
mod service;
mod shared;
mod span;
#[cfg(test)]
mod tests;
mod value;
mod watch;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use node_services::Handle;
use node_services::feed::{self, Feed};
use tonic::service::Routes;

use crate::follower::Follower;
use crate::revisions::Revisions;

/// Where clients reach the keyspace, and who may.
pub struct Listener {
    /// Its address.
    pub addr: SocketAddr,
    /// Whether it speaks TLS.
    pub speaks_tls: bool,
    /// Whether a password is a valid token.
    pub is_token: Box<dyn Fn(&str) -> bool + Send + Sync>,
}

/// The keys of one node.
pub struct Keyspace(tokio::sync::watch::Receiver<Arc<Revisions>>);

impl Keyspace {
    /// Starts the follower, which keeps the keys of ended elements for `keep_ms` of journal time.
    /// The node has to start with the feed, so that the entries that it replays count too.
    ///
    /// The thread ends when the feed is dropped. If it fails, the node stops.
    pub fn start(keep_ms: u64) -> io::Result<(Keyspace, Feed)> {
        let (feed, reader) = feed::channel();
        let (published, revisions) = tokio::sync::watch::channel(Arc::default());
        background::Lasting.spawn_thread("keyspace", move || {
            let mut follower = Follower::new(keep_ms);
            while let Some(entries) = reader.take() {
                for entry in entries {
                    follower.apply(&entry);
                }
                published.send_replace(Arc::new(follower.revisions().clone()));
            }
        })?;
        Ok((Keyspace(revisions), feed))
    }

    /// The services of etcd. All calls but `Authenticate` have to be authenticated before.
    pub fn routes(self, handle: Handle, listener: Listener) -> Routes {
        service::routes(shared::Shared::new(handle, self.0), listener)
    }
}
