//! Counts where the attempts of a run have ended, to tell users if its failures are concentrated on
//! one node or GPU.

use std::collections::{BTreeMap, BTreeSet};

use imbl::OrdMap;
use model::{GpuSet, NodeId};
use proto::job::FailureSite;
use proto::record::SiteCount;

use super::Run;

/// A site stands out if it has this many times the failures of all others together, and this many
/// times their failure rate.
const FACTOR: u128 = 4;

/// The ended attempts of a run, by their node and the bits of their GPUs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sites {
    counts: OrdMap<(NodeId, u64), Count>,
    /// The names of the nodes with failures. They are kept here, because a node may be removed.
    names: OrdMap<NodeId, String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Count {
    failed: u64,
    succeeded: u64,
}

impl Count {
    fn add(&mut self, other: Count) {
        self.failed = self.failed.saturating_add(other.failed);
        self.succeeded = self.succeeded.saturating_add(other.succeeded);
    }

    fn attempts(self) -> u128 {
        u128::from(self.failed) + u128::from(self.succeeded)
    }

    /// Whether the failures of `all`, which includes this count, are concentrated here.
    fn stands_out_from(self, all: Count) -> bool {
        let failed = u128::from(self.failed);
        let failed_elsewhere = u128::from(all.failed) - failed;
        let attempts_elsewhere = all.attempts() - self.attempts();

        let failed_min = if self.succeeded == 0 { 2 } else { 3 };
        if failed < failed_min || failed < FACTOR * failed_elsewhere {
            return false;
        }
        let expected_elsewhere = failed.saturating_mul(attempts_elsewhere) / self.attempts();
        expected_elsewhere >= (FACTOR * failed_elsewhere).max(1)
    }
}

impl Sites {
    pub(crate) fn add_success(&mut self, node: NodeId, gpus: GpuSet) {
        self.counts.entry((node, gpus.0)).or_default().add(Count { failed: 0, succeeded: 1 });
    }

    pub(crate) fn add_failure(&mut self, node: NodeId, gpus: GpuSet, name: &str) {
        self.counts.entry((node, gpus.0)).or_default().add(Count { failed: 1, succeeded: 0 });
        self.names.entry(node).or_insert_with(|| name.to_owned());
    }

    pub(crate) fn has_failures(&self) -> bool {
        !self.names.is_empty()
    }

    pub(crate) fn has_success_on(&self, node: NodeId) -> bool {
        self.total_on(node).succeeded > 0
    }

    /// The number of attempts that have failed on the node.
    pub fn failures_on(&self, node: NodeId) -> u64 {
        self.total_on(node).failed
    }

    /// The distinct values of [`Sites::failures_on`], including 0.
    pub fn failure_counts(&self) -> BTreeSet<u64> {
        self.names.keys().map(|node| self.failures_on(*node)).chain([0]).collect()
    }

    /// Whether exactly one attempt has ended on the node, and has failed.
    pub fn has_only_one_failure_on(&self, node: NodeId) -> bool {
        self.names.contains_key(&node) && self.total_on(node).attempts() == 1
    }

    fn on(&self, node: NodeId) -> impl Iterator<Item = (GpuSet, Count)> {
        let counts = self.counts.range((node, 0)..=(node, u64::MAX));
        counts.map(|((_, gpus), count)| (GpuSet(*gpus), *count))
    }

    fn total_on(&self, node: NodeId) -> Count {
        let mut total = Count::default();
        self.on(node).for_each(|(_, count)| total.add(count));
        total
    }

    /// The GPU on which the failures of a node are concentrated. GPUs that have always failed
    /// together cannot be told apart, so none of them is named.
    fn failing_gpu(&self, node: NodeId) -> Option<(u32, Count)> {
        let mut by_gpu: BTreeMap<u32, Count> = BTreeMap::new();
        for (gpus, count) in self.on(node) {
            gpus.iter().for_each(|gpu| by_gpu.entry(gpu as u32).or_default().add(count));
        }

        let on_node = self.total_on(node);
        by_gpu.retain(|_, count| count.stands_out_from(on_node));
        if by_gpu.len() == 1 { by_gpu.pop_first() } else { None }
    }

    fn failure_site(&self) -> Option<FailureSite> {
        let (node, name) =
            self.names.iter().max_by_key(|(node, _)| self.total_on(**node).failed)?;
        let mut all = Count::default();
        self.counts.values().for_each(|count| all.add(*count));

        let (gpu, count) = match self.failing_gpu(*node) {
            Some((gpu, count)) if count.stands_out_from(all) => (Some(gpu), count),
            _ => (None, self.total_on(*node)),
        };
        if !count.stands_out_from(all) {
            return None;
        }

        let failed = count.failed;
        let share = if failed == all.failed { "all".to_owned() } else { format!("{failed} of") };
        let device = gpu.map(|gpu| format!("GPU {gpu} of ")).unwrap_or_default();
        let text = format!("{share} {} failed attempts were on {device}node {name}", all.failed);
        Some(FailureSite { node: name.clone(), gpu, failed, failed_total: all.failed, text })
    }

    pub(crate) fn to_messages(&self) -> Vec<SiteCount> {
        let message = |((node, gpus), count): (&(NodeId, u64), &Count)| SiteCount {
            node_id: node.to_bytes(),
            gpus: *gpus,
            failed: count.failed,
            succeeded: count.succeeded,
            node_name: self.names.get(node).cloned().unwrap_or_default(),
        };
        self.counts.iter().map(message).collect()
    }

    pub(crate) fn from_messages(messages: Vec<SiteCount>) -> Result<Sites, String> {
        let mut sites = Sites::default();
        for SiteCount { node_id, gpus, failed, succeeded, node_name } in messages {
            let node = NodeId::from_bytes(&node_id).ok_or("a node id is invalid")?;
            sites.counts.insert((node, gpus), Count { failed, succeeded });
            if failed > 0 {
                sites.names.insert(node, node_name);
            }
        }
        Ok(sites)
    }
}

impl Run {
    /// The node or GPU on which the failures are concentrated, judged by the ended attempts.
    pub fn failure_site(&self) -> Option<FailureSite> {
        self.sites.failure_site()
    }

    /// Like [`Run::failure_site`], but running attempts count as successes, because a bad node fails
    /// long before the others succeed. `gpus_of` returns the GPUs of an assignment on a node.
    pub fn failure_site_so_far(
        &self,
        gpus_of: impl Fn(NodeId, u64) -> Option<GpuSet>,
    ) -> Option<FailureSite> {
        if !self.sites.has_failures() {
            return None;
        }

        let mut sites = self.sites.clone();
        let placed = self.tasks.iter().flat_map(|task| task.live.values());
        for live in placed.filter(|live| live.started_us > 0) {
            sites.add_success(live.node, gpus_of(live.node, live.seq).unwrap_or_default());
        }
        sites.failure_site()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row has a node, the bits of its GPUs, and its failures and successes.
    fn text(rows: &[(u8, u64, u64, u64)]) -> String {
        let message = |&(node, gpus, failed, succeeded): &(u8, u64, u64, u64)| SiteCount {
            node_id: vec![node; 16],
            gpus,
            failed,
            succeeded,
            node_name: format!("n{node}"),
        };
        let sites = Sites::from_messages(rows.iter().map(message).collect()).unwrap();
        sites.failure_site().unwrap_or_default().text
    }

    #[test]
    fn a_node_or_gpu_with_most_failures_is_named() {
        assert_eq!(text(&[(1, 0, 2, 0), (2, 0, 0, 9)]), "all 2 failed attempts were on node n1");
        assert_eq!(
            text(&[(1, 0b01, 1, 50), (1, 0b10, 8, 0)]),
            "8 of 9 failed attempts were on GPU 1 of node n1"
        );
        assert_eq!(
            text(&[(1, 0b11, 4, 0), (1, 0b1100, 0, 4), (2, 0b11, 0, 9)]),
            "all 4 failed attempts were on node n1"
        );
    }

    #[test]
    fn no_site_is_named_unless_the_run_works_better_elsewhere() {
        assert_eq!(text(&[(1, 0, 90, 10)]), "");
        assert_eq!(text(&[(1, 0, 90, 0), (2, 0, 10, 0)]), "");
        assert_eq!(text(&[(1, 0, 10, 90), (2, 0, 0, 5)]), "");
        assert_eq!(text(&[(1, 0, 9, 90), (2, 0, 7, 90)]), "");
    }
}
