//! A node with its daemon, supervisor and disk, and the events between them.

use std::collections::{BTreeMap, BTreeSet};

use model::{Attempt, LEASE_MARGIN_MS, NodeId, Resources, SupervisorId};
use reactor::worker;

use super::daemon::Daemon;
use super::event::{Event, NodeEvent};
use super::profile::Profile;
use super::supervisor::{Frame, Supervisor};
use super::{MS, World, note};
use crate::rng::Rng;

#[derive(Debug)]
pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) name: String,
    pub(super) capacity: Resources,
    pub(super) is_processor: bool,
    pub(super) gpus: u64,
    /// The pool that has started this machine.
    pub(super) pool: Option<&'static str>,
    /// Its provider has ended it for good.
    pub(super) is_off: bool,
    /// The rate of its clock, in millionths.
    rate: u64,
    /// Until then, no message reaches the node.
    pub(super) cut_until_us: u64,
    /// The incarnation of the cluster that it has joined.
    pub(super) incarnation: u16,
    pub(super) daemon: Option<Daemon>,
    /// Its daemons make no offers, which the protocol allows.
    pub(super) sends_no_offers: bool,
    /// The number of daemons started so far.
    pub(super) daemons: u64,
    pub(super) supervisor: Option<Supervisor>,
    /// All supervisors so far, in order.
    pub(super) supervisors: Vec<SupervisorId>,
    /// The number of connections between daemon and supervisor so far. The last one may be open.
    pub(super) connections: u64,
    /// The `End` frames on disk.
    pub(super) disk: BTreeMap<Attempt, Frame>,
    /// By supervisor: ends of earlier supervisors that every daemon knew when it connected.
    pub(super) known_ends: BTreeMap<SupervisorId, BTreeSet<Attempt>>,
}

/// Most clocks are off by at most 2 %. One in eight is nearly as slow as the margin of a lease
/// allows.
fn draw_rate(profile: &Profile, rng: &mut Rng) -> u64 {
    let slowest = profile.lease_ms * 1_000_000 / (profile.lease_ms + LEASE_MARGIN_MS);
    // The margin of an extension is a fifteenth.
    let slowest = if profile.outlast_max_ms > 0 { slowest.max(937_500) } else { slowest };
    if rng.chance(125) {
        rng.within(slowest + 10_000, slowest + 20_000)
    } else {
        rng.within(980_000, 1_020_000)
    }
}

impl Node {
    pub(super) fn new(at: usize, profile: &Profile, rng: &mut Rng) -> Node {
        let memory_bytes = rng.within(1, 4) << 30;
        let is_processor = profile.processors && at % 2 == 1;
        Node {
            id: NodeId::from_bytes(&[at as u8 + 1; 16]).expect("16 bytes are an id"),
            name: format!("n{at}"),
            capacity: Resources { cpu_milli: rng.within(1, 4) * 1000, memory_bytes },
            is_processor,
            gpus: if profile.features.gpus && !is_processor { rng.below(4) } else { 0 },
            pool: None,
            is_off: false,
            rate: draw_rate(profile, rng),
            cut_until_us: 0,
            incarnation: 1,
            daemon: None,
            sends_no_offers: rng.chance(150),
            daemons: 0,
            supervisor: None,
            supervisors: Vec::new(),
            connections: 0,
            disk: BTreeMap::new(),
            known_ends: BTreeMap::new(),
        }
    }

    /// The time of the simulation when the clock of this node shows `at_ms`, or slightly later.
    pub(super) fn world_us(&self, at_ms: u64) -> u64 {
        (u128::from(at_ms) * 1_000_000_000 / u128::from(self.rate)) as u64 + 1
    }

    /// Whether every daemon that was connected to this supervisor knew of the end.
    pub(super) fn knew_end(&self, supervisor: SupervisorId, attempt: Attempt) -> bool {
        self.known_ends.get(&supervisor).is_some_and(|known_ends| known_ends.contains(&attempt))
    }
}

impl World {
    /// The time that the clock of the node shows.
    pub(super) fn node_ms(&self, node: usize) -> u64 {
        (u128::from(self.now_us) * u128::from(self.nodes[node].rate) / 1_000_000_000) as u64
    }

    pub(super) fn node_event(&mut self, event: NodeEvent) {
        match event {
            NodeEvent::DaemonStarts { node } => self.start_daemon(node),
            NodeEvent::Joins { node } => self.join_again(node),
            NodeEvent::Connects { node, life } => self.connect(node, life),
            NodeEvent::FindSupervisor { node, life } => self.find_supervisor(node, life),
            NodeEvent::Reaped { node, life } => self.reaped(node, life),
            NodeEvent::Timer { node, life, number } => {
                if self.daemon(node, life).is_some_and(|daemon| daemon.timer == number) {
                    self.worker(node, life, worker::Event::Timer);
                }
            }
            NodeEvent::ToSupervisor { node, supervisor, connection, message } => {
                self.supervisor_receives(node, supervisor, connection, *message);
            }
            NodeEvent::FromSupervisor { node, connection, message } => {
                self.daemon_receives(node, connection, *message);
            }
            NodeEvent::LeaseEnds { node, supervisor, deadline_ms, kills } => {
                self.lease_ends(node, supervisor, deadline_ms, kills);
            }
            NodeEvent::ExtensionEnds { node, end } => self.extension_ends(node, end),
            NodeEvent::SupervisorGone { node, connection } => {
                let daemon = self.nodes[node].daemon.as_mut();
                let Some(daemon) = daemon.filter(|d| d.connection == Some(connection)) else {
                    return;
                };
                daemon.connection = None;
                let (life, down) = (daemon.life, daemon.down);
                if down {
                    note!(self, "node {node}: is down");
                    return self.crash_daemon(node);
                }
                note!(self, "node {node}: the daemon learns that its supervisor is gone");
                self.worker(node, life, worker::Event::SupervisorLost);
                self.after(MS, Event::Node(NodeEvent::FindSupervisor { node, life }));
            }
        }
    }

    /// Whether the supervisor of this node holds no attempt any more, or none that counts.
    pub(super) fn is_quiet(&self, node: usize) -> bool {
        let at = &self.nodes[node];
        let is_empty = at.supervisor.as_ref().is_some_and(Supervisor::is_empty);
        (at.daemon.is_some() && is_empty) || at.is_off || self.is_replaced(node)
    }
}
