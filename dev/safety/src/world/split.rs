//! Splits the cluster in two parts: the leader with some of the nodes, and everything else.
//!
//! Only in this situation does a deposed leader keep workers that reach no other host. Other disruptions
//! would end it before a lease expires, so some worlds have only this one.

use std::collections::BTreeSet;

use super::event::{Event, JournalEvent};
use super::{MS, SECOND, World, note};

/// The smaller part of the cluster.
#[derive(Debug, Default)]
pub(super) struct Split {
    /// The isolated host.
    isolated: usize,
    nodes: BTreeSet<usize>,
}

impl World {
    /// Splits the cluster for about as long as a lease, its margin and an election take.
    pub(super) fn split(&mut self) {
        let Some(isolated) = self.leading().filter(|_| self.cut_links.is_empty()) else { return };
        for other in (0..self.hosts.len()).filter(|other| *other != isolated) {
            self.cut_links.extend([(isolated, other), (other, isolated)]);
        }
        let nodes = (0..self.nodes.len()).filter(|_| self.rng.chance(500)).collect();
        note!(self, "hosts: {isolated} is alone with the nodes {nodes:?}");
        self.split = Some(Split { isolated, nodes });
        for id in self.open_links() {
            if !self.link_is_whole(id) {
                self.break_link(id, 100 * MS);
            }
        }
        let over_us = (self.profile.lease_ms + model::LEASE_MARGIN_MS) * MS + 5 * SECOND;
        let delay = self.rng.within(over_us / 2, 2 * over_us);
        self.after(delay, Event::Journal(JournalEvent::HealPartition));
    }

    /// Whether a node and a control part are in the same part.
    pub(super) fn is_in_same_part(&self, node: usize, life: u64) -> bool {
        let is_alone = |split: &Split| self.hosts[split.isolated].life == life;
        let apart = |split: &Split| is_alone(split) != split.nodes.contains(&node);
        !self.split.as_ref().is_some_and(apart)
    }
}
