//! The cluster loses part of its journal and continues in another incarnation: from a snapshot
//! saved earlier, or from the disk of a single control part while all others are lost.
//!
//! This models what an operator does with `cluster snapshot restore` and `cluster recover`. All
//! control parts stop, `Recover` is committed to a journal that no other member has, and the
//! control parts start again with it. The nodes are not notified. Their tasks go on until the lease
//! expires, or until the node joins again, which stops them first.
//!
//! The oracle returns to its state at the last entry that is still known. The final state of each
//! former incarnation is kept, because its processes may still start and end.

use model::{Attempt, Fence, LEASE_MARGIN_MS, OnLost};
use proto::record::{Batch, Command, Header, LeaderClock, Recover, command::Kind};
use state_machine::cluster_time::LEAP_MS;

use super::event::{ClientEvent, Event, NodeEvent};
use super::journal::Entry;
use super::oracle::Oracle;
use super::process::Process;
use super::{MS, SECOND, World, note};

/// How many past states are kept to return to.
const SAVED_MAX: usize = 12;
/// How often such a state is kept, per thousand entries.
const SAVED_PER_MILLE: u64 = 250;
/// The offset between the indices of a restored journal and those before.
const LEAP: u64 = 1_000_000_000;
/// Run numbers that may have been used are skipped, up to a multiple of this.
const ROUND: u64 = 1_000;

#[derive(Debug, Default)]
pub(super) struct Incarnations {
    /// The steps at which the cluster loses data, the last one first.
    due: Vec<u64>,
    /// The state of the oracle after some entries, in order.
    saved: Vec<(u64, Oracle)>,
    /// The final state of the oracle in each former incarnation.
    former: Vec<Oracle>,
    /// When the current incarnation began.
    pub(super) began_us: u64,
    pub(super) restores: u64,
    pub(super) recoveries: u64,
}

impl Incarnations {
    /// The current incarnation.
    pub(super) fn current(&self) -> u16 {
        self.former.len() as u16 + 1
    }
}

impl World {
    /// Chooses when the cluster loses data, if it does in this world.
    pub(super) fn draw_incarnations(&mut self, steps: u64) {
        if !self.profile.forgets {
            return;
        }
        let first = self.rng.within(steps / 5, steps * 3 / 5);
        self.incarnations.due.push(first);
        if self.rng.chance(300) {
            let second = self.rng.within(first, steps * 4 / 5);
            self.incarnations.due.insert(0, second);
        }
    }

    /// Keeps the state after some of the committed entries, to return to later.
    pub(super) fn perhaps_save(&mut self, index: u64) {
        let known = self.hostile && self.oracle.state.cluster().is_some();
        if !known || self.incarnations.due.is_empty() || !self.rng.chance(SAVED_PER_MILLE) {
            return;
        }
        if self.incarnations.saved.len() == SAVED_MAX {
            let at = self.rng.below(SAVED_MAX as u64) as usize;
            self.incarnations.saved.remove(at);
        }
        self.incarnations.saved.push((index, self.oracle.clone()));
    }

    /// Loses data if that is due and there is a state to return to.
    pub(super) fn perhaps_forget(&mut self) {
        let is_due = self.incarnations.due.last().is_some_and(|at| *at <= self.steps);
        if !is_due || self.incarnations.saved.is_empty() {
            return;
        }
        self.incarnations.due.pop();
        let recovers = self.rng.chance(500);
        let mut host = self.rng.below(self.hosts.len() as u64) as usize;
        if self.rng.chance(500) {
            // Choose the host that is furthest behind, as one that was cut off would be.
            let delivered = |at: &usize| self.hosts[*at].delivered;
            host = (0..self.hosts.len()).min_by_key(delivered).unwrap_or_default();
        }
        let delivered = self.hosts[host].delivered;
        for host in 0..self.hosts.len() {
            self.crash_control(host, 0);
        }
        if recovers { self.recover_cluster(host, delivered) } else { self.restore_cluster(host) }
    }

    /// Recovers from the journal of one host. Entries that only others had are lost.
    fn recover_cluster(&mut self, host: usize, delivered: u64) {
        // Entries that may have reached a majority count as committed.
        self.settle_pending();
        let end = self.journal.len();
        let least = delivered.max(self.journal.trimmed());
        let known = &self.incarnations.saved;
        let mut moments: Vec<u64> =
            known.iter().map(|(index, _)| *index).filter(|index| *index >= least).collect();
        if self.hosts.len() == 1 {
            moments.clear(); // With a single host, no other one could have had more entries.
        }
        moments.push(end);
        let index = *self.rng.pick(&moments).expect("one at least");
        note!(self, "host {host}: goes on alone with {index} of {end} entries");
        let oracle = self.rewind_to(index);
        self.journal.cut_off(index);
        self.snapshots.cut_off(index);
        self.incarnations.recoveries += 1;
        let term = self.journal.leader.0 + 1;
        self.begin_incarnation(oracle, (term, host as u64 + 1), "recover");
    }

    /// Starts a new journal from a snapshot.
    fn restore_cluster(&mut self, host: usize) {
        let at = self.rng.below(self.incarnations.saved.len() as u64) as usize;
        let index = self.incarnations.saved[at].0;
        let end = self.journal.len();
        note!(self, "host {host}: is restored from a snapshot of {index}, {end} were written");
        let mut oracle = self.rewind_to(index);
        let first = (index / LEAP + 2) * LEAP;
        oracle.state.skip_entry(first);
        let term = u64::from(self.incarnations.current() + 1) << 32;
        self.journal.restart(first);
        self.snapshots.restart(first, (term, host as u64 + 1), &oracle.state);
        self.incarnations.restores += 1;
        self.begin_incarnation(oracle, (term + 1, host as u64 + 1), "restore");
    }

    /// Returns the state after an entry and forgets all later ones.
    fn rewind_to(&mut self, index: u64) -> Oracle {
        self.incarnations.saved.retain(|(at, _)| *at <= index);
        let saved = self.incarnations.saved.iter().find(|(at, _)| *at == index);
        saved.map_or_else(|| self.oracle.clone(), |(_, oracle)| oracle.clone())
    }

    /// Commits `Recover` to the new journal.
    fn begin_incarnation(&mut self, oracle: Oracle, leader: (u64, u64), how: &str) {
        let mut former = std::mem::replace(&mut self.oracle, oracle);
        // Clients still know which requests were refused.
        self.oracle.reported_undone.extend(std::mem::take(&mut former.reported_undone));
        let known = self.incarnations.former.iter().chain([&former]);
        let last_run = known.map(|oracle| oracle.state.last_run().0).max().unwrap_or_default();
        let was = self.oracle.state.cluster().map_or(0, |cluster| cluster.incarnation.into());
        self.incarnations.former.push(former);
        self.incarnations.began_us = self.now_us;
        let incarnation = self.incarnations.current().into();
        note!(self, "cluster: incarnation {incarnation} begins, runs after {last_run}");

        self.journal.abandon(leader);
        self.compared.clear();
        self.lose_answers();
        let time_ms = self.offline_ms(leader, 1);
        let clock = LeaderClock {
            shifts: self.oracle.state.cluster_time().shifts,
            has_leapt: time_ms > self.oracle.state.time_ms() + LEAP_MS,
            ..LeaderClock::default()
        };
        let header = Header {
            leader_term: leader.0,
            leader_node: leader.1,
            level: self.oracle.state.level(),
            incarnation: was,
            time_ms,
            number: 1,
            clock: Some(clock),
        };
        let last_run = (last_run / ROUND + 1) * ROUND;
        let how = how.to_owned();
        let kind = Kind::Recover(Recover { incarnation, last_run, how, ..Default::default() });
        let batch = Batch { header: Some(header), commands: vec![Command { kind: Some(kind) }] };
        self.append(Entry { leader, record: state_machine::encode(&batch).into() });

        if self.profile.sole_voter {
            // The node's own directory was restored, so its tasks, which have no lease, are stopped
            // first.
            self.join_again(0);
        }
        for node in usize::from(self.profile.sole_voter)..self.nodes.len() {
            let soon = self.rng.chance(300);
            let most_us = if soon { SECOND } else { 4 * (self.profile.lease_ms + 2_000) * MS };
            let delay = self.rng.within(MS, most_us);
            self.after(delay, Event::Node(NodeEvent::Joins { node }));
        }
    }

    /// Lets a node join the current incarnation. Its running tasks are stopped first, and the ends
    /// on its disk are set aside, because they belong to other attempts.
    pub(super) fn join_again(&mut self, node: usize) {
        let current = self.incarnations.current();
        if self.nodes[node].incarnation == current {
            return;
        }
        // A restored or recovered directory does not depend on other nodes.
        let is_own = self.profile.sole_voter && node == 0;
        if !is_own && self.hostile && self.now_us < self.nodes[node].cut_until_us {
            let later = self.nodes[node].cut_until_us + MS;
            return self.at(later, Event::Node(NodeEvent::Joins { node }));
        }
        note!(self, "node {node}: joins in incarnation {current}");
        self.crash_daemon(node);
        self.end_supervisor(node);
        self.nodes[node].incarnation = current;
        self.nodes[node].disk.clear();
        // Most tasks end within their grace period before the node has joined. The rest is killed
        // then.
        if self.profile.sole_voter || self.rng.chance(500) {
            for pid in self.processes.on_node(node) {
                self.processes.remove(pid, None);
            }
        }
    }

    /// Lets all remaining nodes join again.
    pub(super) fn all_join_again(&mut self) {
        for node in 0..self.nodes.len() {
            if self.nodes[node].incarnation != self.incarnations.current() {
                let delay = self.rng.within(0, 2 * self.profile.lease_ms * MS);
                self.after(delay, Event::Node(NodeEvent::Joins { node }));
            }
        }
    }

    /// The oracle for the incarnation of this fence, in its final state if that is a former one.
    pub(super) fn oracle_of(&self, fence: Fence) -> &Oracle {
        let at = usize::from(fence.incarnation()).saturating_sub(1);
        self.incarnations.former.get(at).unwrap_or(&self.oracle)
    }

    /// Whether a run of this number existed in a former incarnation.
    pub(super) fn was_used_before(&self, run: model::RunId) -> bool {
        self.incarnations.former.iter().any(|oracle| oracle.has_run(run))
    }

    /// Whether placements are premature, because tasks of a former incarnation may still be
    /// running.
    pub(super) fn is_placed_too_early(&self) -> bool {
        let wait_us = (self.profile.lease_ms + LEASE_MARGIN_MS) * MS;
        self.incarnations.current() > 1 && self.now_us < self.incarnations.began_us + wait_us
    }

    /// Whether the cluster cannot know of this process, because it was placed in a former
    /// incarnation after the last known entry.
    pub(super) fn is_forgotten(&self, process: &Process) -> bool {
        let Attempt { element, number } = process.attempt;
        process.fence.incarnation() < self.incarnations.current()
            && self.oracle.placed.get(&element) != Some(&(number, process.fence.incarnation()))
    }

    /// Whether it is also allowed to outlive its lease. Its fence then prevents any damage.
    pub(super) fn outlives_its_lease(&self, process: &Process) -> bool {
        process.on_lost == OnLost::Wait && self.is_forgotten(process)
    }
}

impl Oracle {
    /// Returns a description if attempts on a lost node were not returned after a recovery,
    /// although their job does not wait for the node.
    pub(super) fn left_after_recovery(&self) -> Option<String> {
        if self.state.is_recovering() {
            return None;
        }
        let mut lost = self.state.nodes().values().filter(|node| node.is_lost);
        let left = lost.find_map(|node| {
            let is_awaited = |seq: &u64| {
                let granted = node.extensions.granted.get(seq);
                granted.is_some_and(|granted| granted.wait_ms > node.extensions.absent_ms)
            };
            let mut placed =
                node.assigned.iter().filter(|(seq, _)| !is_awaited(seq)).map(|(_, at)| at);
            placed.find(|at| {
                let run = self.runs.get(&at.run);
                run.is_none_or(|run| run.spec.tasks[at.task as usize].on_lost != OnLost::Wait)
            })
        });
        left.map(|left| format!("{left:?} is on a node that is lost, and nothing waits for it"))
    }
}

impl World {
    /// Closes the connections to all clients before any outstanding answer arrives.
    fn lose_answers(&mut self) {
        for event in self.queue.values_mut() {
            if let Event::Client(ClientEvent::Answered { id, .. }) = event {
                let id = *id;
                *event = Event::Client(ClientEvent::Lost(id));
            }
        }
    }
}
