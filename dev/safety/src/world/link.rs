//! The sessions between workers and control parts.
//!
//! A session is a reliable stream until it breaks. Then the messages in flight are lost, and each
//! side notices at a different time. In some worlds, sessions also lose, duplicate and reorder
//! single messages, and are replaced when the disruptions end.

use std::collections::BTreeMap;

use proto::session::{ToControl, ToWorker, to_control, to_worker};
use reactor::control::{self, SessionId};
use reactor::worker;

use super::event::{Event, LinkEvent};
use super::{MS, SECOND, World, note};

#[derive(Debug, Default)]
pub(super) struct Links {
    /// All sessions so far, by id.
    by_id: BTreeMap<SessionId, Link>,
    last: SessionId,
}

#[derive(Debug)]
struct Link {
    node: usize,
    daemon: u64,
    control: u64,
    worker_open: bool,
    control_open: bool,
    /// No more messages are accepted.
    broken: bool,
    /// By direction: whether messages in flight were lost when the session broke.
    lost: [bool; 2],
    /// By direction: whether messages are silently dropped.
    dropping: [bool; 2],
    /// By direction: when the last message arrives.
    last_us: [u64; 2],
}

impl Links {
    /// Delays the messages in flight, keeping their order.
    pub(super) fn sleep(&mut self, slept_us: u64) {
        for link in self.by_id.values_mut() {
            link.last_us = link.last_us.map(|last_us| last_us + slept_us);
        }
    }
}

const TO_CONTROL: usize = 0;
const TO_WORKER: usize = 1;

impl World {
    pub(super) fn link_event(&mut self, event: LinkEvent) {
        match event {
            LinkEvent::ToControl { link, message } => self.arrives_at_control(link, *message),
            LinkEvent::ToWorker { link, message } => self.arrives_at_worker(link, *message),
            LinkEvent::WorkerLearns { link } => self.worker_learns(link),
            LinkEvent::Breaks { link } => self.break_link(link, 3 * SECOND),
            LinkEvent::ControlLearns { link } => {
                let Some(at) = self.links.by_id.get_mut(&link) else { return };
                let life = at.control;
                if std::mem::take(&mut at.control_open) {
                    note!(self, "session {link}: control learns of its end");
                    self.control(life, control::Event::SessionClosed(link));
                }
            }
        }
    }

    /// Opens a session for a daemon, if a control part can be reached.
    pub(super) fn open_link(&mut self, node: usize, daemon: u64) -> Option<SessionId> {
        // A worker is usually directed to the leader.
        let lives = self.hosts.iter().filter(|host| host.control.is_some()).map(|host| host.life);
        let live: Vec<u64> = lives.filter(|life| self.is_in_same_part(node, *life)).collect();
        let leader = self.journal.leader_life;
        let leads = live.contains(&leader) && (live.len() == 1 || self.rng.chance(800));
        let life = if leads { leader } else { *self.rng.pick(&live)? };
        if self.hostile && self.now_us < self.nodes[node].cut_until_us {
            return None;
        }
        self.links.last += 1;
        let link = Link {
            node,
            daemon,
            control: life,
            worker_open: true,
            control_open: true,
            broken: false,
            lost: [false; 2],
            dropping: [false; 2],
            last_us: [0; 2],
        };
        self.links.by_id.insert(self.links.last, link);
        Some(self.links.last)
    }

    pub(super) fn send_to_control(&mut self, link: SessionId, message: ToControl) {
        for at_us in self.arrivals(link, TO_CONTROL) {
            let message = Box::new(message.clone());
            self.at(at_us, Event::Link(LinkEvent::ToControl { link, message }));
        }
    }

    pub(super) fn send_to_worker(&mut self, link: SessionId, message: ToWorker) {
        for at_us in self.arrivals(link, TO_WORKER) {
            let message = Box::new(message.clone());
            self.at(at_us, Event::Link(LinkEvent::ToWorker { link, message }));
        }
    }

    /// When a message sent now will arrive: once, or any number of times in a world that loses
    /// messages.
    fn arrivals(&mut self, link: SessionId, way: usize) -> Vec<u64> {
        let delay = self.rng.skewed(10, self.profile.link_us);
        let loses_messages = self.profile.loses_messages && self.hostile;
        let open = |link: &&mut Link| !link.broken && !link.dropping[way];
        let Some(link) = self.links.by_id.get_mut(&link).filter(open) else {
            return vec![];
        };
        // The session of a processor is a channel within the leader. Its executor relies on that: it
        // starts without knowing a number, so it could not tell that its first assignment is missing.
        if !loses_messages || self.nodes[link.node].is_processor {
            let at_us = (self.now_us + delay).max(link.last_us[way]);
            link.last_us[way] = at_us;
            return vec![at_us];
        }
        let copies = match self.rng.below(100) {
            0..8 => 0,
            8..18 => 2,
            _ => 1,
        };
        let mut arrival = || {
            if self.rng.chance(200) {
                self.now_us + self.rng.below(4 * SECOND)
            } else {
                self.now_us + self.rng.skewed(10, self.profile.link_us)
            }
        };
        (0..copies).map(|_| arrival()).collect()
    }

    fn arrives_at_control(&mut self, id: SessionId, message: ToControl) {
        let Some(link) = self.links.by_id.get(&id) else { return };
        let life = link.control;
        if !link.control_open || (link.broken && link.lost[TO_CONTROL]) {
            return;
        }
        match &message.kind {
            Some(to_control::Kind::Hello(hello)) => note!(
                self,
                "session {id}: node {} says hello: seen {} in epoch {}, holds {}, recovered {}",
                link.node,
                hello.seen_seq,
                hello.seen_epoch,
                hello.held.len(),
                hello.recovered.len()
            ),
            Some(to_control::Kind::Report(report)) => {
                let (starts, ends) = (report.starts.len(), report.ends.len());
                note!(self, "session {id}: report {}: {starts} starts, {ends} ends", report.number);
            }
            other => note!(self, "session {id}: to control: {other:?}"),
        }
        self.control(life, control::Event::Message { session: id, message });
    }

    fn arrives_at_worker(&mut self, id: SessionId, message: ToWorker) {
        let Some(link) = self.links.by_id.get(&id) else { return };
        let (node, daemon) = (link.node, link.daemon);
        if !link.worker_open || (link.broken && link.lost[TO_WORKER]) {
            return;
        }
        match &message.kind {
            Some(to_worker::Kind::Assign(assign)) => {
                let first = assign.assignments.first().map_or(0, |first| first.seq);
                let count: usize = assign.assignments.iter().map(|a| a.items.len()).sum();
                let epoch = assign.epoch;
                note!(self, "session {id}: assign {count} from {first} in epoch {epoch}");
            }
            other => note!(self, "session {id}: to worker: {other:?}"),
        }
        self.worker(node, daemon, worker::Event::FromControl(message));
    }

    fn worker_learns(&mut self, id: SessionId) {
        let Some(link) = self.links.by_id.get_mut(&id) else { return };
        if !std::mem::take(&mut link.worker_open) {
            return;
        }
        let (node, daemon) = (link.node, link.daemon);
        note!(self, "session {id}: the worker learns of its end");
        self.session_is_over(node, daemon, id);
    }

    /// Breaks a session. Both sides notice within `most_us`.
    pub(super) fn break_link(&mut self, id: SessionId, within_us: u64) {
        let lost = [self.rng.chance(500), self.rng.chance(500)];
        let Some(link) = self.links.by_id.get_mut(&id).filter(|link| !link.broken) else { return };
        (link.broken, link.lost) = (true, lost);
        note!(self, "session {id}: breaks");
        let (worker_us, control_us) =
            (self.rng.skewed(0, within_us), self.rng.within(0, within_us));
        self.after(worker_us, Event::Link(LinkEvent::WorkerLearns { link: id }));
        self.after(control_us, Event::Link(LinkEvent::ControlLearns { link: id }));
    }

    /// Closes a session in which the worker gets no answers.
    pub(super) fn leave_link(&mut self, id: SessionId) {
        self.break_link(id, 3 * SECOND);
        if let Some(link) = self.links.by_id.get_mut(&id) {
            link.worker_open = false;
        }
    }

    /// Drops all messages of a session for a while, in one or both directions, and then breaks it.
    pub(super) fn mute_link(&mut self, id: SessionId, dropping: [bool; 2], lasts_us: u64) {
        let Some(link) = self.links.by_id.get_mut(&id).filter(|link| !link.broken) else { return };
        link.dropping = dropping;
        note!(self, "session {id}: drops messages {dropping:?}");
        self.after(lasts_us, Event::Link(LinkEvent::Breaks { link: id }));
    }

    pub(super) fn muted_links(&self) -> Vec<SessionId> {
        let muted = |link: &Link| !link.broken && link.dropping != [false; 2];
        self.links.by_id.iter().filter(|(_, link)| muted(link)).map(|(id, _)| *id).collect()
    }

    pub(super) fn open_links(&self) -> Vec<SessionId> {
        self.links.by_id.iter().filter(|(_, l)| !l.broken).map(|(id, _)| *id).collect()
    }

    /// Whether both ends of a session are in the same part of a split cluster.
    pub(super) fn link_is_whole(&self, id: SessionId) -> bool {
        self.links.by_id.get(&id).is_none_or(|link| self.is_in_same_part(link.node, link.control))
    }

    /// Closes all sessions of a control part that has crashed.
    pub(super) fn control_died(&mut self, life: u64) {
        for id in self.links_of(life) {
            self.break_link(id, 500 * MS);
        }
        let of_life = |link: &&mut Link| link.control == life;
        self.links.by_id.values_mut().filter(of_life).for_each(|link| link.control_open = false);
    }

    /// Closes most sessions of a control part that no longer leads. The other workers notice by
    /// themselves.
    pub(super) fn drop_workers(&mut self, life: u64) {
        for id in self.links_of(life) {
            if !self.hostile || self.rng.chance(700) {
                self.break_link(id, 500 * MS);
            }
        }
    }

    fn links_of(&self, life: u64) -> Vec<SessionId> {
        let open = |link: &Link| !link.broken && link.control == life;
        self.links.by_id.iter().filter(|(_, link)| open(link)).map(|(id, _)| *id).collect()
    }

    /// Closes the session of a daemon that has crashed.
    pub(super) fn daemon_died(&mut self, id: SessionId) {
        self.break_link(id, 3 * SECOND);
        if let Some(link) = self.links.by_id.get_mut(&id) {
            link.worker_open = false;
        }
    }
}
