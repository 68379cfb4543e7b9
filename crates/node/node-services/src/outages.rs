//! How long attempts outlast an outage, and the end of the wait for machines that are off.

use std::collections::BTreeMap;

use model::extension::OUTLAST_MAX_MS_LIMIT;
use model::{Cause, Hinted, OnLost, Refused, lease_heartbeat_ms, lease_term_ms, text};
use proto::api::{Outlast, OutlastGroup};
use proto::record::{ConfirmOff, SetOutlastMax, command::Kind};
use state_machine::{Node, State};

use super::nodes::find;
use node_cluster::commit::{Committer, check_lengths};
use node_cluster::read::StateReader;

/// Shows and sets how long attempts outlast an outage.
#[derive(Clone, Copy)]
pub struct Outages<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
}

impl Outages<'_> {
    /// The maximum, and what the running attempts have now.
    pub async fn outlast(&self) -> Result<Outlast, Refused> {
        let view = self.state.view().await?;
        let state = &view.state;
        let leased = state.nodes().values().filter(|node| node.lease_ms > 0 && !node.is_lost);
        let groups = leased.flat_map(|node| groups(state, node)).collect();
        Ok(Outlast { max_ms: state.outlast().max_ms, is_raised: false, groups })
    }

    /// Sets the maximum. Running attempts follow it with the next heartbeats of their nodes.
    pub async fn set_max(&self, max_ms: u64, because: Cause) -> Result<Outlast, Refused> {
        check_lengths(&because)?;
        if max_ms > OUTLAST_MAX_MS_LIMIT {
            return Err(Refused::Invalid(Hinted::new(
                "the maximum must be at most 24 hours",
                "tasks with `--on-lost wait` outlast any outage",
            )));
        }

        let before = self.outlast().await?;
        let set = SetOutlastMax {
            max_ms,
            is_default: false,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        self.committer.commit_done(Kind::SetOutlastMax(set)).await?;
        Ok(Outlast { max_ms, is_raised: max_ms > before.max_ms, ..before })
    }

    /// Gives up the attempts of a node whose lease has expired, and returns their number.
    pub async fn confirm_node_off(&self, id: &str, because: Cause) -> Result<u64, Refused> {
        let view = self.state.view().await?;
        let found = find(query::nodes(&view), id)?;
        let name = &found.name;

        // During a mass silence, only the leader knows that a lease has expired. It then commits the loss first.
        if let Some(node) = view.state.node(found.node_id()).filter(|node| !node.is_lost) {
            match self.confirm(node.id.to_bytes(), node.epoch + 1, because.clone()).await {
                Ok(()) => return Ok(node.assigned.len() as u64),
                Err(Refused::Conflict(_)) => {}
                Err(refused) => return Err(refused),
            }
        }

        if view.is_ready(found.node_id()) {
            return Err(Refused::conflict(format!("node `{name}` is connected, so it is not off")));
        }
        let Some(node) = view.state.node(found.node_id()) else { return Ok(0) };
        if !node.is_lost {
            let hint = match node.lease_ms {
                0 => format!("it has no lease; `windlass node rm --force {name}` removes it"),
                ms => format!("try again when its lease of {} has expired", text::duration_ms(ms)),
            };
            return Err(Refused::Conflict(Hinted::new(format!("node `{name}` is not lost"), hint)));
        }

        self.confirm(node.id.to_bytes(), node.epoch, because).await?;
        Ok(node.assigned.len() as u64)
    }

    /// Lets a recovery end after one lease. Returns the number of attempts on absent nodes.
    pub async fn confirm_old_machines_off(&self, because: Cause) -> Result<u64, Refused> {
        let view = self.state.view().await?;
        let state = &view.state;
        if !state.is_recovering() {
            return Ok(0);
        }

        let incarnation = state.cluster().map_or(0, |cluster| cluster.incarnation.into());
        self.confirm(Vec::new(), incarnation, because).await?;
        let absent = state.nodes().values().filter(|node| node.is_lost);
        Ok(absent.map(|node| node.assigned.len() as u64).sum())
    }

    async fn confirm(&self, node_id: Vec<u8>, epoch: u64, because: Cause) -> Result<(), Refused> {
        check_lengths(&because)?;
        let from = self.committer.source();
        let confirm = ConfirmOff { node_id, epoch, because: Some(because.into()), from };
        self.committer.commit_done(Kind::ConfirmOff(confirm)).await
    }
}

fn groups(state: &State, node: &Node) -> Vec<OutlastGroup> {
    // An outage may begin just before a heartbeat.
    let unusable_ms = lease_term_ms(node.lease_ms) + lease_heartbeat_ms(node.lease_ms);
    let by_lease_ms = node.lease_ms.saturating_sub(unusable_ms);

    let mut counts = BTreeMap::<u64, u64>::new();
    for (seq, at) in node.assigned.iter().filter(|(_, at)| !at.prefetched) {
        let Some(run) = state.run(at.run) else { continue };
        if run.spec.tasks[at.task as usize].on_lost != OnLost::Wait {
            let granted = node.extensions.granted.get(seq).copied().unwrap_or_default();
            *counts.entry(by_lease_ms + granted.extension.outlast_ms).or_default() += 1;
        }
    }
    let group =
        |(outlast_ms, attempts)| OutlastGroup { node: node.name.clone(), attempts, outlast_ms };
    counts.into_iter().map(group).collect()
}
