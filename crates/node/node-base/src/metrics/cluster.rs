//! Gauges about the node's place in the cluster, and those that only the leader knows.
//!
//! Sessions end at the leader, so a follower's own view has no connections. A value that is not known
//! is left out: it must never appear as 0.

use std::fmt;
use std::sync::Arc;

use model::NodeState;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use query::{View, node_state};

use super::writer::GaugeWriter;

/// What a node has found out for one reading of the metrics.
#[derive(Debug, Default)]
pub struct ClusterGauges {
    /// A view with the leader's connections; `None` if no leader has answered.
    pub leader_view: Option<Arc<View>>,
    pub is_leader: bool,
    /// The term of the leader, if one is known.
    pub term: Option<u64>,
    /// How far this node's clock is ahead of the one that counts, if it could be compared.
    pub clock_offset_ms: Option<i64>,
    /// When the certificate for other nodes expires, in Unix seconds.
    pub node_certificate_expires_s: u64,
    /// The same for the API, if it uses TLS.
    pub api_certificate_expires_s: Option<u64>,
}

impl Collector for ClusterGauges {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.certificates(&mut encoder)?;

        let mut out = GaugeWriter(&mut encoder);
        let help = "1 while this node is the leader, else 0";
        out.gauge("is_leader", help, u64::from(self.is_leader))?;
        let help = "1 if this node leads or the leader has just answered it, else 0";
        out.gauge("has_leader", help, u64::from(self.leader_view.is_some()))?;
        let help = "Term of the leader; increases with every election";
        out.if_known("election_term", help, self.term.map(|term| term as f64))?;
        let help = "How far this node's clock is ahead of the one that counts among the voters";
        let offset_s = self.clock_offset_ms.map(|ms| ms as f64 / 1e3);
        out.if_known("clock_offset_seconds", help, offset_s)?;

        let Some(view) = &self.leader_view else { return Ok(()) };
        let help = "1 while something is wrong with the cluster's time, else 0";
        out.gauge("time_fault", help, u64::from(view.state.cluster_time().fault().is_some()))?;
        nodes(view, &mut out)?;
        forwarding(view, &mut out)
    }
}

impl ClusterGauges {
    fn certificates(&self, out: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let name = "certificate_expiry_timestamp_seconds";
        let help = "Unix time at which a certificate of this node expires: node, or api with TLS.";
        let mut family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (certificate, expires_s) in [
            ("node", Some(self.node_certificate_expires_s)),
            ("api", self.api_certificate_expires_s),
        ] {
            let Some(expires_s) = expires_s else { continue };
            let labels = [("certificate", certificate)];
            ConstGauge::new(expires_s as i64).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }
}

fn nodes(view: &View, out: &mut GaugeWriter<'_, '_>) -> fmt::Result {
    let mut states = NodeState::WITH_LEADER.map(|state| (state.name(), 0));
    let mut unreachable = 0;
    for (id, node) in view.state.nodes() {
        let state = node_state(node, view.connections.get(id));
        if let Some((_, count)) = states.iter_mut().find(|(name, _)| *name == state.name()) {
            *count += 1;
        }
        unreachable += u64::from(state == NodeState::Disconnected && node.drain.is_none());
    }
    out.by_state("nodes", "Nodes, by state", &states)?;
    out.gauge("nodes_unreachable", "Disconnected nodes that are not drained", unreachable)
}

fn forwarding(view: &View, out: &mut GaugeWriter<'_, '_>) -> fmt::Result {
    let help = "Bytes of output that connected nodes have yet to forward";
    let behind = view.connections.values().map(|one| one.unforwarded_bytes());
    out.gauge("forwarding_behind_bytes", help, behind.fold(0, u64::saturating_add))?;
    let places = || view.connections.values().flat_map(|one| &one.forwarding);
    let help = "Destinations to which forwarding of output fails, summed over connected nodes";
    let failing = places().filter(|place| !place.failure.is_empty());
    out.gauge("forwarding_failing", help, failing.count() as u64)?;
    let help = "Gaps that connected nodes have marked in forwarded output";
    out.gauge(
        "forwarding_gaps",
        help,
        places().map(|place| place.gaps).fold(0, u64::saturating_add),
    )
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text;
    use prometheus_client::registry::Registry;

    use super::*;

    fn samples(gauges: ClusterGauges) -> Vec<String> {
        let mut registry = Registry::default();
        registry.register_collector(Box::new(gauges));
        let mut shown = String::new();
        text::encode(&mut shown, &registry).unwrap();
        shown.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
    }

    #[test]
    fn unknown_values_are_left_out() {
        let alone = ClusterGauges { node_certificate_expires_s: 7, ..ClusterGauges::default() };
        let certificate = "certificate_expiry_timestamp_seconds{certificate=\"node\"} 7";
        assert_eq!(samples(alone), [certificate, "is_leader 0", "has_leader 0"]);
    }

    #[test]
    fn a_follower_shows_what_it_has_found_out() {
        let shown = samples(ClusterGauges {
            leader_view: Some(Arc::default()),
            term: Some(3),
            clock_offset_ms: Some(-1_500),
            api_certificate_expires_s: Some(9),
            ..ClusterGauges::default()
        });
        for start in [
            "has_leader 1",
            "election_term 3",
            "clock_offset_seconds -1.5",
            "certificate_expiry_timestamp_seconds{certificate=\"api\"} 9",
            "nodes_unreachable 0",
        ] {
            assert!(shown.iter().any(|line| line.starts_with(start)), "{start} in {shown:?}");
        }
    }
}
