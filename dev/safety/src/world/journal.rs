//! A journal that is ordered and durable, but slow, and sometimes refuses a proposal.
//!
//! A proposal is not conditional on the leader. As in the real journal, one that was made in the
//! name of one leader may be written in the name of the next.

use std::collections::VecDeque;

use bytes::Bytes;
use proto::record::{Command, command::Kind};
use reactor::control::LeaderId;

use super::event::{ControlEvent, Event, JournalEvent};
use super::{MS, SECOND, World, note};

/// The durable entries and the proposals in flight.
#[derive(Debug, Default)]
pub(super) struct Journal {
    /// The entries that have not been trimmed.
    entries: VecDeque<Entry>,
    /// The number of trimmed entries.
    trimmed: u64,
    /// The number of entries written in all incarnations.
    written: u64,
    pending: VecDeque<Proposal>,
    tickets: u64,
    written_until_us: u64,
    /// The leader in whose name entries are currently written.
    pub(super) leader: LeaderId,
    /// The life that was elected.
    pub(super) leader_life: u64,
}

/// A durable entry.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) leader: LeaderId,
    pub(super) record: Bytes,
}

#[derive(Debug)]
struct Proposal {
    ticket: u64,
    life: u64,
    number: u64,
    leader: LeaderId,
    record: Bytes,
    /// A majority was reachable when the proposal was made, so another leader may have it.
    reached: bool,
}

/// The result of a proposal.
#[derive(Debug)]
enum ProposalOutcome {
    Written,
    /// Nothing was written, so the proposal may be repeated.
    Refused,
    /// The control part only learns that it failed.
    Unknown {
        written: bool,
    },
}

impl Journal {
    pub(super) fn len(&self) -> u64 {
        self.trimmed + self.entries.len() as u64
    }

    pub(super) fn trimmed(&self) -> u64 {
        self.trimmed
    }

    pub(super) fn written(&self) -> u64 {
        self.written
    }

    /// Removes all entries after `index`.
    pub(super) fn cut_off(&mut self, index: u64) {
        self.entries.truncate(index.saturating_sub(self.trimmed) as usize);
    }

    /// Starts again after a snapshot of this index.
    pub(super) fn restart(&mut self, index: u64) {
        self.entries.clear();
        self.trimmed = index;
    }

    /// Drops all proposals. The last leader was `leader`, and there is none now.
    pub(super) fn abandon(&mut self, leader: LeaderId) {
        self.pending.clear();
        (self.leader, self.leader_life) = (leader, 0);
    }

    /// Delays the current writes, keeping their order.
    pub(super) fn sleep(&mut self, slept_us: u64) {
        self.written_until_us += slept_us;
    }

    /// Whether a proposal with a report of a node is in flight.
    pub(super) fn carries_report(&self) -> bool {
        self.pending.iter().any(|proposal| {
            let batch = state_machine::decode(0, &proposal.record);
            let is_report = |command: &Command| matches!(command.kind, Some(Kind::Report(_)));
            batch.is_ok_and(|batch| batch.commands.iter().any(is_report))
        })
    }

    /// Removes the entries up to `index`.
    pub(super) fn trim(&mut self, index: u64) {
        let count = index.saturating_sub(self.trimmed);
        self.entries.drain(..count as usize);
        self.trimmed += count;
    }

    /// Whether an entry exists and belongs to the journal itself.
    pub(super) fn is_own(&self, index: u64) -> bool {
        self.entry(index).is_some_and(|entry| entry.record.is_empty())
    }

    /// The leader of an entry, or the default if it is trimmed.
    pub(super) fn written_by(&self, index: u64) -> LeaderId {
        self.entry(index).map(|entry| entry.leader).unwrap_or_default()
    }

    fn entry(&self, index: u64) -> Option<&Entry> {
        self.entries.get(index.checked_sub(self.trimmed + 1)? as usize)
    }
}

impl World {
    pub(super) fn journal_event(&mut self, event: JournalEvent) {
        match event {
            JournalEvent::Write(ticket) => self.write(ticket),
            JournalEvent::Deliver { life } => self.deliver(life),
            JournalEvent::SnapshotWritten { life } => self.snapshot_written(life),
            JournalEvent::Watch => self.watch_leader(),
            JournalEvent::HealPartition => self.heal_partition(),
        }
    }

    /// Accepts a proposal. The control part may crash before it is written.
    pub(super) fn propose(&mut self, life: u64, number: u64, leader: LeaderId, record: Bytes) {
        let Some(host) = self.host(life) else { return };
        if self.crashes_at_write() {
            note!(self, "journal: crash before batch {number} is written");
            return self.crash_control(host, 0);
        }
        self.journal.tickets += 1;
        let ticket = self.journal.tickets;
        let reached = self.leading() == Some(host);
        self.journal.pending.push_back(Proposal { ticket, life, number, leader, record, reached });
        let at_us = self.now_us + self.rng.skewed(100, self.profile.write_us);
        self.journal.written_until_us = self.journal.written_until_us.max(at_us);
        self.at(self.journal.written_until_us, Event::Journal(JournalEvent::Write(ticket)));
    }

    fn write(&mut self, ticket: u64) {
        let leads = |proposal: &Proposal| proposal.leader.1 == self.journal.leader.1;
        let pending = &self.journal.pending;
        let Some(at) = pending.iter().position(|proposal| proposal.ticket == ticket) else {
            return; // A crash or an election has already decided its result.
        };
        let of_leader = leads(&pending[at]);
        let is_next = pending.iter().position(leads) == Some(at);
        if of_leader && (!is_next || self.leading().is_none()) {
            // It waits for earlier proposals, for a majority, or for another leader.
            let delay = self.rng.within(10 * MS, 200 * MS);
            return self.after(delay, Event::Journal(JournalEvent::Write(ticket)));
        }
        let Some(proposal) = self.journal.pending.remove(at) else { return };
        let Proposal { life, number, leader, record, .. } = proposal;
        let outcome = if of_leader {
            self.outcome(leader)
        } else {
            ProposalOutcome::Unknown { written: false }
        };
        note!(self, "journal: batch {number} of {leader:?}: {outcome:?}");
        let written = matches!(
            outcome,
            ProposalOutcome::Written | ProposalOutcome::Unknown { written: true }
        );
        if written {
            self.append(Entry { leader: self.journal.leader, record });
        }
        if !matches!(outcome, ProposalOutcome::Written) {
            let retry = matches!(outcome, ProposalOutcome::Refused);
            let delay = self.rng.skewed(0, 20 * MS);
            self.after(delay, Event::Control(ControlEvent::ProposalFailed { life, number, retry }));
        }
        if written && self.crashes_at_write() {
            note!(self, "journal: crash after batch {number} is written");
            let host = self.host(life);
            if let Some(host) = host {
                self.crash_control(host, 0);
            }
        }
    }

    fn outcome(&mut self, leader: LeaderId) -> ProposalOutcome {
        if leader != self.journal.leader && self.rng.chance(500) {
            return ProposalOutcome::Unknown { written: false };
        }
        if !self.hostile || !self.rng.chance(self.profile.fail) {
            return ProposalOutcome::Written;
        }
        match self.rng.below(4) {
            0 => ProposalOutcome::Unknown { written: true },
            1 => ProposalOutcome::Unknown { written: false },
            _ => ProposalOutcome::Refused,
        }
    }

    /// Makes an entry durable and schedules its delivery.
    pub(super) fn append(&mut self, entry: Entry) {
        self.journal.entries.push_back(entry.clone());
        self.journal.written += 1;
        self.commit(self.journal.len(), &entry);
        let lives: Vec<u64> = self.hosts.iter().map(|host| host.life).collect();
        for life in lives {
            let delay = self.rng.skewed(10, self.profile.deliver_us);
            self.after(delay, Event::Journal(JournalEvent::Deliver { life }));
        }
    }

    fn deliver(&mut self, life: u64) {
        let Some(host) = self.host(life) else { return };
        let behind = self.journal.len() - self.hosts[host].delivered;
        if behind == 0 {
            return;
        }
        if self.hosts.len() > 1 && self.leading().is_none_or(|leader| !self.reaches(host, leader)) {
            let delay = self.rng.within(10 * MS, 300 * MS);
            return self.after(delay, Event::Journal(JournalEvent::Deliver { life }));
        }
        if self.hosts[host].delivered < self.journal.trimmed() && self.hosts.len() > 1 {
            let Some((index, leader, state)) = self.read_snapshot() else { return };
            note!(self, "host {host}: is sent the snapshot of {index}");
            self.hosts[host].delivered = index;
            let restored = reactor::control::Event::Restored { index, leader, state };
            self.control(life, restored);
            // Later entries follow as usual. A new leader may need them to start working.
            let delay = self.rng.skewed(10, self.profile.deliver_us);
            return self.after(delay, Event::Journal(JournalEvent::Deliver { life }));
        }
        let count = 1 + self.rng.below(behind);
        note!(self, "journal: {count} of {behind} entries are delivered");
        for _ in 0..count {
            self.hosts[host].delivered += 1;
            let index = self.hosts[host].delivered;
            let Some(entry) = self.journal.entry(index).cloned() else {
                return self.broken(format!("entry {index} is trimmed"));
            };
            let Entry { leader, record } = entry;
            self.control(life, reactor::control::Event::Delivered { index, leader, record });
            if self.host(life).is_none() {
                return;
            }
        }
        if count < behind {
            let delay = self.rng.skewed(10, self.profile.deliver_us);
            self.after(delay, Event::Journal(JournalEvent::Deliver { life }));
        }
        if self.crashes_at_write() {
            note!(self, "host {host}: crashes after answering for an entry");
            self.crash_control(host, 0);
        }
    }

    /// Decides about the proposals in flight after a crash or an election: some of the first ones
    /// are committed nevertheless.
    pub(super) fn settle_pending(&mut self) {
        let pending = std::mem::take(&mut self.journal.pending);
        let mut more = true;
        for Proposal { life, number, leader, record, reached, .. } in pending {
            let of_leader = leader.1 == self.journal.leader.1;
            more &= of_leader && (reached || self.hosts.len() == 1) && self.rng.chance(400);
            note!(self, "journal: batch {number} of {leader:?}, which led, written {more}");
            if more {
                self.append(Entry { leader: self.journal.leader, record });
            }
            if self.hosts.len() > 1 {
                let (delay, retry) = (self.rng.skewed(MS, SECOND), false);
                let fails = ControlEvent::ProposalFailed { life, number, retry };
                self.after(delay, Event::Control(fails));
            }
        }
    }

    fn crashes_at_write(&mut self) -> bool {
        self.hostile && self.rng.chance(self.profile.crashes_at_write)
    }
}
