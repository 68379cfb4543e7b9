//! Finds out what the metrics say about the cluster. It must answer in time without a leader too.

use std::time::Duration;

use node_base::metrics::ClusterGauges;
use node_cluster::leader::LeaderLocation;

use crate::parts::Parts;

/// How long a follower waits for the leader. By default, Prometheus gives up after 10 s.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);

/// All values except that of the API's certificate, which only the API knows.
pub(crate) async fn read(parts: &Parts) -> ClusterGauges {
    let state = &parts.peers.state;
    let leader = parts.leader.now();
    let leader_view = match leader {
        Some(LeaderLocation::Local) => Some(state.applied_view()),
        Some(LeaderLocation::Remote(_)) => {
            tokio::time::timeout(LEADER_TIMEOUT, state.view()).await.ok().and_then(Result::ok)
        }
        None => None,
    };

    let credentials = &parts.this_node.credentials;
    let term = parts.journal.leadership().borrow().leader().map(|leader| leader.term);
    let clock_offset_ms = parts.health.borrow().clocks.offset_ms(credentials.node());
    ClusterGauges {
        leader_view,
        is_leader: leader == Some(LeaderLocation::Local),
        term,
        clock_offset_ms,
        node_certificate_expires_s: credentials.certified().until_s,
        api_certificate_expires_s: None,
    }
}
