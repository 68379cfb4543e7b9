//! The leader's side of leases: decides which heartbeats to acknowledge, and which nodes are lost.
//!
//! A heartbeat is acknowledged only after a majority has confirmed this leader since it arrived.
//! One confirmation covers all waiting heartbeats. A node is lost when its lease and a margin have
//! passed since the last acknowledged heartbeat arrived, or since this leader was first confirmed,
//! as anything that an earlier leader acknowledged had arrived before that. A leader that was
//! paused starts waiting again: heartbeats may still be in its sockets, and the nodes may have been
//! paused as well.
//!
//! While many nodes are silent together, the leader waits longer. That is always safe, and spares an
//! overloaded cluster the work of replacing their attempts.
//!
//! Attempts with an extension are awaited for longer, counted from the commit of the loss. The leader
//! commits how long it has waited, so that its successor need not start again.
//!
//! A recovery ends by the same rule. No node of a former incarnation keeps its tasks for longer
//! than the longest lease and extension, because its heartbeats are no longer acknowledged.

use std::collections::{BTreeMap, BTreeSet};

use model::{LEASE_MARGIN_MS, MASS_SILENCE_WAIT_MS, NodeId, is_mass_silence};
use proto::record::{self, command::Kind};
use state_machine::{Node, State};

use super::batch::{Batcher, Origin};
use super::effect::SessionId;

/// The shortest time between two checks of the leases, in milliseconds.
const CHECK_MS_MIN: u64 = 100;
/// The longest time between two checks of the leases, in milliseconds.
const CHECK_MS_MAX: u64 = 1_000;
/// A leader that has not checked for this long was suspended or paused, in milliseconds.
const PAUSED_MS: u64 = 3_000;
/// Between two confirmations there is a millisecond for every so many nodes, up to [`CHECK_MS_MIN`]. Otherwise nearly
/// each heartbeat of a large cluster would get its own, which costs more than the heartbeat does.
const NODES_PER_PAUSE_MS: u64 = 50;

/// A heartbeat that is waiting for its acknowledgement.
#[derive(Clone, Copy, Debug)]
pub(super) struct Heartbeat {
    pub(super) session: SessionId,
    pub(super) node: NodeId,
    pub(super) number: u64,
    /// The time of arrival on the monotonic clock.
    pub(super) at_ms: u64,
}

/// This leader's wait for a lost node that has attempts with extensions.
#[derive(Clone, Copy, Debug)]
struct Absence {
    /// When it began, on the monotonic clock.
    since_ms: u64,
    /// How long the node had been awaited by then.
    before_ms: u64,
}

#[derive(Debug, Default)]
pub(super) struct Leases {
    /// When this leader was first confirmed. `None` while this node does not lead.
    confirmed_ms: Option<u64>,
    /// By node: when the last hello or acknowledged heartbeat arrived.
    last_contact: BTreeMap<NodeId, u64>,
    /// The latest heartbeat of each session that is not covered by a confirmation yet.
    waiting: BTreeMap<SessionId, Heartbeat>,
    /// The confirmation in flight, and the heartbeats it covers.
    in_flight: Option<(u64, Vec<Heartbeat>)>,
    last_number: u64,
    /// No confirmation is requested before this time.
    pause_end_ms: u64,
    /// When to check each leased node. Its lease cannot have expired before. A heartbeat does not
    /// change this; the next check takes it into account.
    due: BTreeSet<(u64, NodeId)>,
    due_of: BTreeMap<NodeId, u64>,
    absences: BTreeMap<NodeId, Absence>,
    /// The nodes of the state have not been added to `due` yet.
    needs_full_check: bool,
    /// When a lease last expired while many nodes were silent together.
    mass_silence_ms: Option<u64>,
    /// The nodes whose leases have expired, but which are not lost because of that silence.
    spared: BTreeSet<NodeId>,
    /// The time of the last check.
    checked_ms: u64,
    /// When to end the recovery, or to try again. `None` if there is none.
    recovery_ms: Option<u64>,
    /// The end of the recovery has been proposed and is not proposed again before this time.
    retry_end_ms: u64,
}

impl Leases {
    /// A majority has confirmed this leader, because its first entry is committed.
    pub(super) fn begin(&mut self, now_ms: u64) {
        self.end();
        self.confirmed_ms = Some(now_ms);
        self.checked_ms = now_ms;
        self.needs_full_check = true;
    }

    /// This node no longer leads.
    pub(super) fn end(&mut self) {
        *self = Leases { last_number: self.last_number, ..Leases::default() };
    }

    /// Records a hello or heartbeat that arrived at `at_ms`, once a majority has confirmed this
    /// leader since.
    pub(super) fn note_contact(&mut self, node: NodeId, at_ms: u64) {
        let last_contact = self.last_contact.entry(node).or_default();
        *last_contact = at_ms.max(*last_contact);
        self.spared.remove(&node);
    }

    /// A node was lost, or was registered, perhaps with another lease than before.
    pub(super) fn node_changed(&mut self, node: NodeId) {
        self.absences.remove(&node);
        self.spared.remove(&node);
        self.schedule_check(node, 0);
    }

    pub(super) fn spared(&self) -> &BTreeSet<NodeId> {
        &self.spared
    }

    pub(super) fn heartbeat(&mut self, heartbeat: Heartbeat) {
        self.waiting.insert(heartbeat.session, heartbeat);
    }

    /// The number of the next confirmation to request, if heartbeats are waiting and none is in
    /// flight.
    pub(super) fn next_confirmation(&mut self, now_ms: u64) -> Option<u64> {
        self.next_confirmation_ms().filter(|at_ms| *at_ms <= now_ms)?;
        let pause_ms = self.last_contact.len() as u64 / NODES_PER_PAUSE_MS;
        self.pause_end_ms = now_ms + pause_ms.min(CHECK_MS_MIN);
        self.last_number += 1;
        let waiting = std::mem::take(&mut self.waiting);
        self.in_flight = Some((self.last_number, waiting.into_values().collect()));
        Some(self.last_number)
    }

    fn next_confirmation_ms(&self) -> Option<u64> {
        let is_needed = self.in_flight.is_none() && !self.waiting.is_empty();
        if is_needed && self.confirmed_ms.is_some() { Some(self.pause_end_ms) } else { None }
    }

    /// Returns the heartbeats that may be acknowledged now.
    pub(super) fn confirmed(&mut self, number: u64, is_leader: bool) -> Vec<Heartbeat> {
        let Some((_, served)) = self.in_flight.take_if(|(in_flight, _)| *in_flight == number)
        else {
            return Vec::new();
        };
        // Without a majority none is acknowledged. The nodes will send others.
        if is_leader { served } else { Vec::new() }
    }

    /// Proposes to give up the nodes whose leases have expired, and returns them.
    pub(super) fn expire(
        &mut self,
        state: &State,
        now_ms: u64,
        batcher: &mut Batcher,
    ) -> Vec<NodeId> {
        if now_ms.saturating_sub(self.checked_ms) > PAUSED_MS && self.confirmed_ms.is_some() {
            self.confirmed_ms = Some(now_ms);
            self.absences.clear();
        }
        self.checked_ms = now_ms;
        let Some(confirmed_ms) = self.confirmed_ms else { return Vec::new() };

        if std::mem::take(&mut self.needs_full_check) {
            for id in state.nodes().keys() {
                self.schedule_check(*id, 0);
            }
        }

        let mut lost = Vec::new();
        let mut has_counted_silent = false;
        while let Some(&(due_ms, id)) = self.due.first().filter(|(due_ms, _)| *due_ms <= now_ms) {
            self.due.remove(&(due_ms, id));
            self.due_of.remove(&id);
            match state.node(id).filter(|node| node.is_lost && !node.extensions.is_empty()) {
                Some(node) => self.note_absence(node, now_ms, batcher),
                None => _ = self.absences.remove(&id),
            }

            let node = state.node(id).filter(|node| node.lease_ms > 0 && !node.is_lost);
            // A node that returns, or is given a lease, is registered, which schedules a check.
            let Some(node) = node else { continue };

            let last_contact_ms =
                self.last_contact.get(&id).copied().unwrap_or_default().max(confirmed_ms);
            let expires_ms = last_contact_ms + node.lease_ms + LEASE_MARGIN_MS;
            if expires_ms > now_ms {
                self.schedule_check(id, expires_ms);
                continue;
            }

            if !std::mem::replace(&mut has_counted_silent, true)
                && self.is_mass_silence(state, confirmed_ms, now_ms)
            {
                self.mass_silence_ms = Some(now_ms);
            }
            // The nodes return one after the other, so the last third of them gets another lease.
            let is_spared =
                self.mass_silence_ms.is_some_and(|at_ms| now_ms < at_ms + node.lease_ms);
            let can_return = !state.members().is_revoked(id);
            if is_spared && can_return && now_ms < expires_ms + MASS_SILENCE_WAIT_MS {
                self.spared.insert(id);
                self.schedule_check(id, now_ms + CHECK_MS_MAX);
                continue;
            }

            let lose_node = record::LoseNode { node_id: id.to_bytes(), epoch: node.epoch };
            let _ = batcher.push(Origin::Internal, Kind::LoseNode(lose_node));
            // Check again in case the command is lost.
            self.schedule_check(id, now_ms + node.lease_ms);
            lost.push(id);
        }
        lost
    }

    /// Whether many nodes have been silent for half of their lease. After a recovery that is expected.
    fn is_mass_silence(&self, state: &State, confirmed_ms: u64, now_ms: u64) -> bool {
        let leased = || state.nodes().values().filter(|node| node.lease_ms > 0 && !node.is_lost);
        let silent = leased().filter(|node| {
            let contact_ms = self.last_contact.get(&node.id).copied().unwrap_or_default();
            contact_ms.max(confirmed_ms) + node.lease_ms / 2 <= now_ms
        });
        !state.is_recovering() && is_mass_silence(silent.count(), leased().count())
    }

    /// Proposes how long a lost node has been awaited. This is repeated after each lease, and when the
    /// wait for one of its attempts ends.
    fn note_absence(&mut self, node: &Node, now_ms: u64, batcher: &mut Batcher) {
        let new = Absence { since_ms: now_ms, before_ms: node.extensions.absent_ms };
        let absence = self.absences.entry(node.id).or_insert(new);
        let absent_ms = absence.before_ms + now_ms.saturating_sub(absence.since_ms);
        let note =
            record::NoteAbsence { node_id: node.id.to_bytes(), epoch: node.epoch, absent_ms };
        let _ = batcher.push(Origin::Internal, Kind::NoteAbsence(note));

        let waits = node.extensions.granted.values().map(|granted| granted.wait_ms);
        let left = waits.filter(|wait_ms| *wait_ms > absent_ms).map(|wait_ms| wait_ms - absent_ms);
        let pause_ms = left.fold(node.lease_ms, u64::min).max(CHECK_MS_MIN);
        self.schedule_check(node.id, now_ms + pause_ms);
    }

    /// Schedules a check of a node, unless an earlier one is scheduled already.
    fn schedule_check(&mut self, node: NodeId, at_ms: u64) {
        match self.due_of.get(&node) {
            Some(set_ms) if *set_ms <= at_ms => return,
            Some(set_ms) => _ = self.due.remove(&(*set_ms, node)),
            None => {}
        }
        self.due_of.insert(node, at_ms);
        self.due.insert((at_ms, node));
    }

    /// Proposes the end of a recovery once no node of a former incarnation can still run tasks.
    /// `lease_ms` is the lease given to nodes.
    pub(super) fn end_recovery(
        &mut self,
        state: &State,
        lease_ms: u64,
        now_ms: u64,
        batcher: &mut Batcher,
    ) {
        self.recovery_ms = None;
        let Some(confirmed_ms) = self.confirmed_ms else { return };
        let Some(cluster) = state.cluster() else { return };
        if !state.is_recovering() || state.is_rehearsal() {
            return;
        }
        let leases = state.nodes().values().map(|node| node.lease_ms);
        let longest_ms = leases.chain([lease_ms]).max().unwrap_or_default();
        let longest_ms = longest_ms + state.outlast().recovery_wait_ms;
        let expires_ms = (confirmed_ms + longest_ms + LEASE_MARGIN_MS).max(self.retry_end_ms);
        if now_ms < expires_ms {
            self.recovery_ms = Some(expires_ms);
            return;
        }
        if state.unpruned_nodes().next().is_none() {
            let end = record::EndRecovery { incarnation: cluster.incarnation.into() };
            let _ = batcher.push(Origin::Internal, Kind::EndRecovery(end));
        }
        self.retry_end_ms = now_ms + CHECK_MS_MAX;
        self.recovery_ms = Some(self.retry_end_ms);
    }

    /// The arrival of the oldest hello or heartbeat that a lease counts from, on the monotonic
    /// clock. `None` if no node has a lease.
    pub(super) fn oldest_contact_ms(&self, state: &State) -> Option<u64> {
        let confirmed_ms = self.confirmed_ms?;
        let leased = state.nodes().iter().filter(|(_, node)| node.lease_ms > 0 && !node.is_lost);
        leased
            .map(|(id, _)| {
                self.last_contact.get(id).map_or(confirmed_ms, |at_ms| confirmed_ms.max(*at_ms))
            })
            .min()
    }

    /// When the leases need attention again: for an expiry, a recovery or a confirmation.
    pub(super) fn due_ms(&self) -> Option<u64> {
        let check_ms = if self.confirmed_ms.is_some() {
            self.due.first().map(|(due_ms, _)| (*due_ms).max(self.checked_ms + CHECK_MS_MIN))
        } else {
            None
        };

        let others_ms = self.recovery_ms.into_iter().chain(self.next_confirmation_ms());
        let due_ms = check_ms.into_iter().chain(others_ms).min()?;
        Some(due_ms.min(self.checked_ms + CHECK_MS_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeats_of_a_large_cluster_share_their_confirmations() {
        let node = |number: u64| NodeId::from_bytes(&u128::from(number).to_be_bytes()).unwrap();
        for (nodes, pause_ms) in [(49, 0), (1_000, 20), (20_000, CHECK_MS_MIN)] {
            let mut leases = Leases::default();
            leases.begin(1_000);
            (1..=nodes).for_each(|number| leases.note_contact(node(number), 1_000));
            let beat =
                |session| Heartbeat { session, node: node(session), number: 1, at_ms: 1_000 };
            leases.heartbeat(beat(1));
            let first = leases.next_confirmation(1_000).unwrap();
            assert_eq!(leases.confirmed(first, true).len(), 1);
            (2..5).for_each(|session| leases.heartbeat(beat(session)));
            assert_eq!(leases.due_ms(), Some(1_000 + pause_ms));
            assert_eq!(leases.next_confirmation(999 + pause_ms), None);
            let second = leases.next_confirmation(1_000 + pause_ms).unwrap();
            assert_eq!(leases.confirmed(second, true).len(), 3);
        }
    }
}
