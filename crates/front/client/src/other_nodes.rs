//! The addresses of the other nodes in the cluster. A client that waits for long learns them while its node responds,
//! so that it can switch over when that node fails. It also learns how long their tasks outlast an outage.
//!
//! Short commands never query them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use background::AbortOnDrop;
use backoff::Backoff;
use model::{Extension, MemberState};
use proto::api::windlass_client::WindlassClient;
use proto::api::{GetClusterRequest, GetClusterResponse, GetOutlastRequest, GetServerRequest};
use tonic::Status;

use super::addr;
use super::authorized_channel::AuthorizedChannel;

/// Commands that finish sooner do not need the addresses.
const FIRST_AFTER: Duration = Duration::from_secs(1);
/// Nodes join and leave the cluster.
const REFRESH_INTERVAL: Duration = Duration::from_secs(600);
/// The most addresses that are tried.
const NODES_MAX: usize = 16;

/// API addresses of all nodes, as far as they are known.
#[derive(Clone, Debug, Default)]
pub(crate) struct OtherNodes {
    addresses: Arc<Mutex<Vec<String>>>,
    outlast_max_ms: Arc<AtomicU64>,
}

impl OtherNodes {
    /// How much longer than a lease their tasks may run without a leader; zero if that is not known.
    pub(crate) fn longest_extension(&self) -> Duration {
        let max_ms = self.outlast_max_ms.load(Ordering::Relaxed);
        Duration::from_millis(Extension::longest(max_ms).total_ms())
    }

    pub(crate) fn are_known(&self) -> bool {
        !self.list().is_empty()
    }

    /// All other addresses, starting with the one after `addr` in the list.
    pub(crate) fn except(&self, addr: &str) -> Vec<String> {
        let list = self.list();
        let at = list.iter().position(|other| other == addr);
        let (before, behind) = list.split_at(at.map_or(0, |at| at + 1));
        let all = behind.iter().chain(before);
        all.filter(|other| *other != addr).cloned().collect()
    }

    /// Stores the addresses from a response. The node that sent it is stored under the address used here, since it may
    /// be back by the time a failover is needed.
    fn update(&self, own: &str, own_id: &str, cluster: &GetClusterResponse) {
        let answers =
            |state: &str| !matches!(state.parse(), Ok(MemberState::Silent | MemberState::Lost));
        let members = cluster.members.iter().filter(|member| member.id != own_id);
        let members = members.filter(|member| answers(&member.state));
        let reached = members.filter_map(|member| addr::normalize(&member.api_address).ok());
        let mut known: Vec<String> = reached.filter(|addr| addr != own).take(NODES_MAX).collect();
        if !known.is_empty() {
            known.push(own.to_owned());
        }
        *self.list() = known;
    }

    fn list(&self) -> MutexGuard<'_, Vec<String>> {
        self.addresses.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Refreshes the addresses in the background until it is dropped.
pub(crate) struct Discovery {
    _task: AbortOnDrop,
}

impl Discovery {
    pub(crate) fn begin(
        mut rpc: WindlassClient<AuthorizedChannel>,
        own: String,
        other_nodes: OtherNodes,
    ) -> Arc<Discovery> {
        let task = background::Isolated.spawn("node discovery", async move {
            let mut at_first = Backoff::new(FIRST_AFTER, REFRESH_INTERVAL);
            let mut pause = at_first.failed();
            loop {
                tokio::time::sleep(pause).await;
                pause = match fetch_cluster(&mut rpc).await {
                    Ok((own_id, cluster)) => {
                        other_nodes.update(&own, &own_id, &cluster);
                        // A single node has no extensions.
                        if cluster.members.len() > 1
                            && let Ok(outlast) = rpc.get_outlast(GetOutlastRequest {}).await
                        {
                            let max_ms = outlast.get_ref().max_ms;
                            other_nodes.outlast_max_ms.store(max_ms, Ordering::Relaxed);
                        }
                        REFRESH_INTERVAL
                    }
                    // The node may have just started, or may not know a leader.
                    Err(_) if pause < REFRESH_INTERVAL => at_first.failed(),
                    Err(_) => pause,
                };
            }
        });
        Arc::new(Discovery { _task: AbortOnDrop(task) })
    }
}

/// The id of the responding node, and the cluster's members.
async fn fetch_cluster(
    rpc: &mut WindlassClient<AuthorizedChannel>,
) -> Result<(String, GetClusterResponse), Status> {
    let server = rpc.get_server(GetServerRequest {}).await?.into_inner();
    Ok((server.node_id, rpc.get_cluster(GetClusterRequest {}).await?.into_inner()))
}

#[cfg(test)]
mod tests {
    use proto::api::ClusterMember;

    use super::*;

    #[test]
    fn failover_starts_after_the_failed_node() {
        let member = |address: &str, state: &str| ClusterMember {
            api_address: address.into(),
            state: state.into(),
            id: address.split(':').next().unwrap_or_default().into(),
            ..Default::default()
        };
        let other_nodes = OtherNodes::default();
        other_nodes.update("a:7400", "a", &GetClusterResponse::default());
        assert!(!other_nodes.are_known());
        let members = vec![
            member("a:7400", "leads"),
            member("b:7400", "follows"),
            member("", "follows"),
            member("c", ""),
            member("d:7400", "silent"),
        ];
        // The node's address on its own machine differs from the advertised one.
        let own = "127.0.0.1:7400";
        other_nodes.update(own, "a", &GetClusterResponse { members, ..Default::default() });
        assert!(other_nodes.are_known());
        assert_eq!(other_nodes.except(own), ["b:7400", "c:7400"]);
        assert_eq!(other_nodes.except("b:7400"), ["c:7400", own]);
        assert_eq!(other_nodes.except("elsewhere:1"), ["b:7400", "c:7400", own]);
    }
}
