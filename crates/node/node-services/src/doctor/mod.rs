//! Finds what is wrong with the cluster, for `doctor`, the cluster's alerts and the dashboard.
//!
//! This file gathers the evidence. The checks only compute, except those of `machine`.
//! An examination must never change anything, or fail for lack of a leader.

mod evidence;
mod findings;

mod cluster;
mod failing;
mod jobs;
mod machine;
mod network;
mod receivers;
mod restores;
mod schedules;
mod stranded;
mod tokens;
mod triggers;
mod vitals;
mod workers;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::NodeId;
use node_cluster::control_input::Input;
use node_cluster::leader::LeaderLocation;
use node_cluster::peers::status::Cluster;
use proto::api::Diagnosis;
use query::View;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::hearsay::Hearsay;
use crate::parts::Parts;
use evidence::Evidence;
use findings::Findings;
pub use findings::Troubles;
pub use machine::{examine_machine, examine_worker};
pub use stranded::note_of_stranded_runs;

/// How long the leader and etcd may take. After that, this node says what it knows by itself.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(8);
const LISTED_MAX: usize = 1_000;

/// Examines the cluster.
#[derive(Clone, Copy)]
pub struct Doctor<'a> {
    pub(crate) parts: &'a Parts,
    pub(crate) cluster: Cluster<'a>,
    pub(crate) hearsay: Hearsay<'a>,
}

impl Doctor<'_> {
    /// The findings with their details.
    pub async fn diagnose(&self) -> Diagnosis {
        let mut evidence = Box::pin(self.gather()).await;
        let mut findings = system::blocking::in_place(|| {
            let keys = &self.parts.stores.secrets;
            evidence.unreadable_secrets = jobs::unreadable_secrets(&evidence.view.state, keys);
            examine(&evidence).into_list()
        });
        let omitted = findings.len().saturating_sub(LISTED_MAX) as u32;
        findings.truncate(LISTED_MAX);

        Diagnosis {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            nodes: evidence.names.len() as u32,
            leader: evidence.leader.map(|leader| evidence.name(leader)),
            survives: evidence.survives,
            findings,
            omitted,
        }
    }

    /// The findings that raise alerts, and those that are known to be over; none without a leader.
    pub async fn troubles(&self) -> Troubles {
        let evidence = Box::pin(self.gather()).await;
        if evidence.leader.is_none() {
            return Troubles::new();
        }
        system::blocking::in_place(|| examine_nodes(&evidence)).into_troubles(&evidence)
    }

    async fn gather(&self) -> Evidence {
        let parts = self.parts;
        let (status, confirmed, survey) = tokio::join!(
            timeout(ANSWER_TIMEOUT, self.cluster.status()),
            timeout(ANSWER_TIMEOUT, self.confirmed_view()),
            parts.peers.vitals.survey(&parts.this_node),
        );

        let mut evidence = Evidence {
            this_node: parts.leader.node,
            view: parts.peers.state.applied_view(),
            full: parts.health.borrow().full.clone(),
            heard: self.hearsay.members(),
            disk_fault: parts.leader.disk_fault.get().map(|fault| fault.message().to_owned()),
            etcd_outage: self.cluster.outage(),
            is_on_etcd: parts.leader.store.is_some(),
            survey,
            ..Evidence::default()
        };
        if let Ok(Some((view, spared))) = confirmed {
            evidence.view = view;
            evidence.spared = spared;
            evidence.leader = parts.leader.now().map(|location| match location {
                LeaderLocation::Local => parts.leader.node,
                LeaderLocation::Remote(node) => node,
            });
        }
        if let Ok(Ok(status)) = status {
            evidence.add_status(status);
        }
        evidence.names = evidence.view.state.unique_names();
        evidence
    }

    /// The leader's view, and the nodes that would be lost by now if fewer were silent.
    async fn confirmed_view(&self) -> Option<(Arc<View>, BTreeSet<NodeId>)> {
        let mut spared = BTreeSet::new();
        if self.parts.leader.now()? == LeaderLocation::Local {
            let (reply, answer) = oneshot::channel();
            self.parts.inputs.send(Input::SparedNodes(reply)).await.ok()?;
            spared = answer.await.ok()?;
        }
        let view = self.parts.peers.state.view().await.ok()?;
        Some((view, spared))
    }
}

/// Runs all checks.
fn examine(evidence: &Evidence) -> Findings {
    let mut found = examine_nodes(evidence);
    // Without a leader, the state may be old.
    if evidence.leader.is_some() {
        jobs::check(evidence, &mut found);
        failing::check(evidence, &mut found);
        schedules::check(evidence, &mut found);
        receivers::check(evidence, &mut found);
        triggers::check(evidence, &mut found);
        tokens::check(evidence, &mut found);
    }
    found
}

/// Runs the checks that can raise alerts. The leader repeats them every few seconds, so none reads
/// all jobs. Later ones leave out what an earlier one has explained.
fn examine_nodes(evidence: &Evidence) -> Findings {
    let mut found = Findings::default();
    // Without a leader, the state may be old and no worker is connected.
    // A rehearsal has no workers and no ticks.
    if evidence.leader.is_some() && !evidence.view.state.is_rehearsal() {
        workers::check(evidence, &mut found);
        stranded::check(evidence, &mut found);
    }
    restores::check(evidence, &mut found);
    cluster::check(evidence, &mut found);
    vitals::check(evidence, &mut found);
    network::check(evidence, &mut found);
    found
}
