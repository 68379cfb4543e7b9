//! A daemon: the real worker part with its session, and its crashes.

use std::collections::BTreeSet;

use model::{Attempt, Counted};
use proto::session::to_control;
use reactor::Now;
use reactor::control::SessionId;
use reactor::worker::{self, Effect, Worker};
use task_variables::gpus::{Gpu, Gpus};

use super::event::{Event, NodeEvent};
use super::{MS, SECOND, World, note};

#[derive(Debug)]
pub(super) struct Daemon {
    pub(super) life: u64,
    pub(super) worker: Worker,
    pub(super) session: Option<SessionId>,
    /// The connection to the supervisor.
    pub(super) connection: Option<u64>,
    /// The daemon exits when its supervisor does.
    pub(super) down: bool,
    /// When the last message in each direction arrives.
    pub(super) last_us: [u64; 2],
    /// The number of the last timer. Earlier ones are ignored.
    pub(super) timer: u64,
    /// The ends that a supervisor has reported to this daemon.
    pub(super) received_ends: BTreeSet<Attempt>,
}

impl World {
    pub(super) fn start_daemon(&mut self, node: usize) {
        if self.nodes[node].is_off {
            return;
        }
        if self.waits_for_leader(node) || self.waits_for_admission(node) {
            return self.after(200 * MS, Event::Node(NodeEvent::DaemonStarts { node }));
        }
        let at = &mut self.nodes[node];
        if at.daemon.is_some() {
            return;
        }
        at.daemons += 1;
        let life = at.daemons;
        let mut labels =
            Vec::from_iter(at.pool.iter().map(|&pool| (model::pool::LABEL.into(), pool.into())));
        if self.profile.features.images && at.pool.is_none() {
            labels.push((model::Container::ENGINE_LABEL.into(), String::new()));
        }
        let config = worker::Config {
            node: at.id,
            name: at.name.clone(),
            capacity: at.capacity,
            counted: Counted::NONE,
            gpus: with_one_left_out(at.gpus, life as u32),
            tasks_max: at.is_processor.then_some(at.capacity.cpu_milli / 1000),
            labels,
            life: life as u32,
            // Not drawn: these are only shown to users and tasks.
            children_env: vec![],
            host: String::new(),
            version: "sim".to_owned(),
        };
        at.daemon = Some(Daemon {
            life,
            worker: Worker::new(config),
            session: None,
            connection: None,
            down: false,
            last_us: [0; 2],
            timer: 0,
            received_ends: BTreeSet::new(),
        });
        note!(self, "node {node}: daemon {life} begins");
        let (connect, find_supervisor) = (self.rng.skewed(0, 50 * MS), self.rng.skewed(0, 50 * MS));
        self.after(connect, Event::Node(NodeEvent::Connects { node, life }));
        self.after(find_supervisor, Event::Node(NodeEvent::FindSupervisor { node, life }));
        self.report_health(node);
    }

    pub(super) fn daemon(&mut self, node: usize, life: u64) -> Option<&mut Daemon> {
        self.nodes[node].daemon.as_mut().filter(|daemon| daemon.life == life)
    }

    /// Passes an event to the worker part of a daemon, if it is running, and performs the effects.
    pub(super) fn worker(&mut self, node: usize, life: u64, event: worker::Event) {
        let unix_ms = 1_700_000_000_000 + self.now_us / MS;
        let now = Now { unix_ms, steady_ms: self.node_ms(node) };
        let Some(daemon) = self.daemon(node, life) else { return };
        let effects = daemon.worker.handle(now, event);
        let torn = self.hostile && self.rng.chance(self.profile.torn);
        let torn_at = torn.then(|| self.rng.below(effects.len() as u64 + 1));
        for (at, effect) in effects.into_iter().enumerate() {
            if torn_at == Some(at as u64) {
                note!(self, "node {node}: the daemon crashes between two effects");
                return self.crash_daemon(node);
            }
            self.perform_for(node, life, effect);
        }
    }

    fn perform_for(&mut self, node: usize, life: u64, effect: Effect) {
        let Some(daemon) = self.daemon(node, life) else { return };
        match effect {
            Effect::ToControl(mut message) => {
                let Some(session) = daemon.session else { return };
                match &mut message.kind {
                    Some(to_control::Kind::Hello(hello)) if self.nodes[node].sends_no_offers => {
                        hello.offers = false;
                    }
                    Some(to_control::Kind::Offer(_)) if self.nodes[node].sends_no_offers => return,
                    _ => {}
                }
                self.send_to_control(session, message);
            }
            Effect::ToSupervisor(message) => {
                if let Some(connection) = daemon.connection {
                    self.send_to_supervisor(node, connection, *message);
                }
            }
            Effect::Timer(at_ms) => {
                daemon.timer += 1;
                let number = daemon.timer;
                let at_us = self.nodes[node].world_us(at_ms);
                self.at(at_us, Event::Node(NodeEvent::Timer { node, life, number }));
            }
            Effect::NotAdmitted(reason) => self.not_admitted(node, reason),
            Effect::UseImage { attempt, image } => self.use_image(node, life, attempt, image.id),
            Effect::LeaveSession => {
                let Some(session) = daemon.session.take() else { return };
                note!(self, "node {node}: leaves session {session}");
                self.leave_link(session);
                let delay = self.rng.skewed(MS, 300 * MS);
                self.after(delay, Event::Node(NodeEvent::Connects { node, life }));
            }
        }
    }

    pub(super) fn connect(&mut self, node: usize, life: u64) {
        if self.daemon(node, life).is_none_or(|daemon| daemon.session.is_some()) {
            return;
        }
        if self.nodes[node].incarnation != self.incarnations.current() {
            return; // Its certificate is no longer valid, so it must join again first.
        }
        let Some(session) = self.open_link(node, life) else {
            let delay = self.rng.within(20 * MS, 300 * MS);
            return self.after(delay, Event::Node(NodeEvent::Connects { node, life }));
        };
        note!(self, "node {node}: opens session {session}");
        if let Some(daemon) = self.daemon(node, life) {
            daemon.session = Some(session);
        }
        self.worker(node, life, worker::Event::SessionOpened);
    }

    pub(super) fn session_is_over(&mut self, node: usize, life: u64, session: SessionId) {
        let Some(daemon) = self.daemon(node, life).filter(|d| d.session == Some(session)) else {
            return;
        };
        daemon.session = None;
        self.worker(node, life, worker::Event::SessionClosed);
        let delay = self.rng.skewed(MS, 300 * MS);
        self.after(delay, Event::Node(NodeEvent::Connects { node, life }));
    }

    pub(super) fn crash_daemon(&mut self, node: usize) {
        let Some(daemon) = self.nodes[node].daemon.take() else { return };
        self.crashes += 1;
        note!(self, "node {node}: daemon {} is over", daemon.life);
        if let Some(session) = daemon.session {
            self.daemon_died(session);
        }
        if daemon.down {
            self.crash_control(0, 0); // During a shutdown, the control part exits with the daemon.
        }
        let delay = self.rng.skewed(MS, 2 * SECOND);
        self.after(delay, Event::Node(NodeEvent::DaemonStarts { node }));
    }
}

/// The node has one more GPU than it offers, and each daemon leaves out another. The first is a slice.
fn with_one_left_out(offered: u64, life: u32) -> Gpus {
    let left_out = u64::from(life) % (offered + 1);
    let gpu = |number: u64| Gpu {
        id: number.to_string(),
        is_missing: number == left_out,
        is_slice: number == 0,
        device: None,
    };
    Gpus { numbered: (0..=offered).map(gpu).collect(), ..Gpus::default() }
}
