//! The interface to a running worker-only node, which answers little itself and forwards the rest.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use model::{Cause, Refused};
use tokio::sync::watch;
use tonic::body::Body;

use node_base::info::Info;
use node_base::stopping::StopReason;
use node_cluster::api_proxy::ApiProxy;
use node_cluster::commit::check_lengths;

/// The interface to a worker-only node. Cheap to clone.
#[derive(Clone)]
pub struct WorkerHandle {
    pub info: Arc<Info>,
    pub running: Arc<AtomicU64>,
    pub registered: watch::Receiver<bool>,
    pub condition: watch::Receiver<model::NodeCondition>,
    pub down: watch::Sender<bool>,
    pub stopped: watch::Receiver<Option<StopReason>>,
    pub api_proxy: Arc<ApiProxy>,
}

impl WorkerHandle {
    /// The properties of the node that do not change while it runs.
    pub fn info(&self) -> &Info {
        &self.info
    }

    /// The number of attempts that run on this node.
    pub fn running(&self) -> u64 {
        self.running.load(Ordering::Relaxed)
    }

    /// Whether the node is registered with a leader.
    pub fn is_registered(&self) -> bool {
        *self.registered.borrow()
    }

    /// What is wrong with the node.
    pub fn condition(&self) -> model::NodeCondition {
        self.condition.borrow().clone()
    }

    /// Shuts the node down: its tasks are stopped, and then it ends.
    pub fn down(&self, because: &Cause) -> Result<(), Refused> {
        check_lengths(because)?;
        let Cause { actor, reason } = because;
        // This does not appear in the cluster's audit: the cluster accepts from a worker only what
        // concerns its tasks.
        tracing::info!(actor = actor.to_string(), reason, "the node was told to go down");
        self.down.send_replace(true);
        Ok(())
    }

    /// Forwards an HTTP request to a control node, which also checks its token.
    pub async fn forward_request(
        &self,
        request: http::Request<Body>,
    ) -> Result<http::Response<Body>, Refused> {
        self.api_proxy.answer(request).await
    }

    /// Waits until the node has stopped.
    pub async fn stopped(&self) -> StopReason {
        let mut stopped = self.stopped.clone();
        match stopped.wait_for(|stopped| stopped.is_some()).await {
            Ok(stopped) => stopped.clone().unwrap_or(StopReason::Closed),
            Err(_) => StopReason::Closed,
        }
    }
}
