//! The group of control parts: which hosts can reach each other, who leads, and when that changes.
//!
//! This does not model Raft itself but its guarantees: a single sequence of entries, at most one
//! leader per term, elected by a majority, and no commit without a majority. A leader that is cut
//! off still believes that it leads.

use super::event::{ControlEvent, Event, JournalEvent};
use super::{MS, SECOND, World, journal, note};

impl World {
    /// The host on which this life is running, if it is.
    pub(super) fn host(&self, life: u64) -> Option<usize> {
        self.hosts.iter().position(|host| host.life == life && host.control.is_some())
    }

    /// Whether two hosts can reach each other in both directions.
    pub(super) fn reaches(&self, a: usize, b: usize) -> bool {
        !self.cut_links.contains(&(a, b)) && !self.cut_links.contains(&(b, a))
    }

    fn has_majority(&self, host: usize) -> bool {
        let lives = |at: &usize| self.hosts[*at].control.is_some();
        let reached = (0..self.hosts.len()).filter(|at| lives(at) && self.reaches(host, *at));
        lives(&host) && 2 * reached.count() > self.hosts.len()
    }

    /// The leader, if a majority follows it.
    pub(super) fn leading(&self) -> Option<usize> {
        let host = self.host(self.journal.leader_life)?;
        self.has_majority(host).then_some(host)
    }

    /// Checks regularly whether there is a leader, and elects one if not.
    pub(super) fn watch_leader(&mut self) {
        if self.leading().is_none() {
            self.elect_another();
        }
        let delay = self.rng.within(100 * MS, SECOND);
        self.after(delay, Event::Journal(JournalEvent::Watch));
    }

    /// Elects any host that can lead. Returns whether there is one.
    pub(super) fn elect_another(&mut self) -> bool {
        let can = |at: &usize| self.has_majority(*at) && self.is_right(*at);
        let able: Vec<usize> = (0..self.hosts.len()).filter(can).collect();
        let host = self.rng.pick(&able).copied();
        if let Some(host) = host {
            _ = self.elect(host);
        }
        host.is_some()
    }

    /// Elects a host and commits its first entry. The host learns of its election before or after
    /// that entry is delivered. Former leaders learn that they no longer lead as soon as a message
    /// can reach them.
    pub(super) fn elect(&mut self, host: usize) -> u64 {
        self.settle_pending();
        self.end_workers_of_processors();
        let life = self.hosts[host].life;
        self.journal.leader = (self.journal.leader.0 + 1, host as u64 + 1);
        self.journal.leader_life = life;
        let leader = self.journal.leader;
        note!(self, "journal: {leader:?} leads");
        self.append(journal::Entry { leader, record: Default::default() });
        let delay = self.rng.skewed(0, 50 * MS);
        let news = ControlEvent::LeadershipChange { life, leader: Some(leader) };
        self.after(delay, Event::Control(news));
        for other in (0..self.hosts.len()).filter(|other| *other != host) {
            let life = self.hosts[other].life;
            let delay = self.rng.skewed(MS, SECOND);
            self.after(
                delay,
                Event::Control(ControlEvent::LeadershipChange { life, leader: None }),
            );
        }
        self.rng.skewed(0, 50 * MS)
    }

    /// Tells a host that it no longer leads, or tries again later if it cannot be reached.
    pub(super) fn learn_of_new_leader(&mut self, host: usize) {
        let (life, leader) = (self.hosts[host].life, self.journal.leader);
        if leader.1 == host as u64 + 1 || self.hosts[host].leads_as.is_none() {
            return;
        }
        if !self.reaches(host, leader.1 as usize - 1) {
            let delay = self.rng.within(100 * MS, SECOND);
            let news = ControlEvent::LeadershipChange { life, leader: None };
            return self.after(delay, Event::Control(news));
        }
        note!(self, "host {host}: leads no more");
        self.hosts[host].leads_as = None;
        self.control(life, reactor::control::Event::Leadership(None));
        self.drop_workers(life);
    }

    /// Cuts connections between hosts for a while, in one direction or both.
    pub(super) fn cut_hosts(&mut self) {
        let count = self.hosts.len() as u64;
        if count == 1 {
            return;
        }
        let alone = self.rng.below(count) as usize;
        let (to, from) = (self.rng.chance(800), self.rng.chance(800));
        for other in (0..count as usize).filter(|other| *other != alone) {
            if self.rng.chance(800) {
                self.cut_links.extend(to.then_some((alone, other)));
                self.cut_links.extend(from.then_some((other, alone)));
            }
        }
        note!(self, "hosts: cannot reach each other: {:?}", self.cut_links);
        let delay = self.rng.within(MS, 2 * (self.profile.lease_ms + 2_000) * MS);
        self.after(delay, Event::Journal(JournalEvent::HealPartition));
    }

    /// Restores all connections between hosts.
    pub(super) fn heal_partition(&mut self) {
        self.split = None;
        if !self.cut_links.is_empty() {
            note!(self, "hosts: reach each other again");
            self.cut_links.clear();
        }
    }
}
