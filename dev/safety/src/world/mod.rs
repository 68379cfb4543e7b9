//! The simulated world: its clock, its event queue, and its two phases.
//!
//! Each component has a file of its own, with an `impl World` for handling its events.
//! Components schedule events for each other, and call each other where nothing takes time.

mod chaos;
mod check;
mod client;
mod clock;
mod clock_skew;
mod clones;
mod commit;
mod control;
mod daemon;
mod drained;
mod event;
mod features;
mod fields;
mod graphs;
mod group;
mod incarnation;
mod journal;
mod link;
mod node;
mod oracle;
mod outages;
mod plan_checks;
mod process;
mod processors;
mod profile;
mod request;
mod retry_checks;
mod retry_counts;
mod schedules;
mod sharing;
mod snapshot;
mod split;
mod stream;
mod supervisor;
mod supervisor_link;
mod task;
mod versions;

use std::collections::{BTreeMap, BTreeSet};

use crate::rng::Rng;
use crate::trace::Trace;
use crate::{Options, Summary};
use event::{ClientEvent, ControlEvent, Event, JournalEvent, NodeEvent};
use profile::Profile;

/// Adds a line to the trace.
macro_rules! note {
    ($world:expr, $($what:tt)*) => {
        $world.trace.line($world.now_us, $world.steps, format_args!($($what)*))
    };
}
use note;

const MS: u64 = 1_000;
const SECOND: u64 = 1_000 * MS;
/// How long it may take until everything has ended after the disruptions have stopped. A node with one
/// CPU may be left with more than an hour of work.
const HEALING_US_MAX: u64 = 4 * 3600 * SECOND;
/// Limits the number of events in that phase, to detect loops in which time stands still.
const HEALING_STEPS_MAX: u64 = 2_000_000;

/// The state of the whole simulation.
struct World {
    rng: Rng,
    trace: Trace,
    now_us: u64,
    steps: u64,
    queue: BTreeMap<(u64, u64), Event>,
    scheduled: u64,
    profile: Profile,
    hostile: bool,
    clock: clock::Clock,
    journal: journal::Journal,
    snapshots: snapshot::Snapshots,
    hosts: Vec<control::Host>,
    /// The number of control parts started so far.
    lives: u64,
    /// Host pairs (from, to) between which all messages are lost.
    cut_links: BTreeSet<(usize, usize)>,
    /// The current split of the cluster, if any.
    split: Option<split::Split>,
    links: link::Links,
    nodes: Vec<node::Node>,
    processes: process::Processes,
    clients: client::Clients,
    oracle: oracle::Oracle,
    incarnations: incarnation::Incarnations,
    versions: versions::Versions,
    stream: stream::Stream,
    schedules: schedules::Schedules,
    shared: crate::Shared,
    features: features::Features,
    crashes: u64,
    /// States at some indices, as computed by the first host.
    compared: BTreeMap<u64, String>,
    /// The number of lost nodes.
    lost: u64,
    /// How often an attempt with an extension was still undisturbed when its lost node returned.
    outlasted: u64,
    /// How many attempts with an extension were given up with their node.
    given_up: u64,
    /// When the latest loss of each node was committed.
    lost_us: BTreeMap<model::NodeId, u64>,
    /// How often a node was registered from another machine than before.
    takeovers: u64,
    /// The number of placements on processors.
    on_processors: u64,
    /// The first violated invariant.
    broken: Option<String>,
}

/// Runs the world of one seed until everything has ended or an invariant is violated.
pub(crate) fn run(options: Options) -> Result<Summary, String> {
    let mut world = World::new(options);
    world.begin();
    // Leases need time to expire, and ticks to come.
    let Profile { isolates_nodes, forgets, splits, schedules, .. } = world.profile;
    let steps = match () {
        () if splits || schedules || world.profile.outlast_max_ms > 0 => 4 * options.steps,
        () if isolates_nodes || forgets => 2 * options.steps,
        () => options.steps,
    };
    world.draw_incarnations(steps);
    while world.steps < steps {
        world.step()?;
        world.perhaps_forget();
    }
    world.change_leader_last()?;
    world.heal();
    world.run_until_over()?;
    if world.profile.stream {
        world.begin_stream();
        world.run_until_over()?;
    }
    world.check_end()?;
    Ok(world.summary())
}

impl World {
    fn new(options: Options) -> World {
        let mut rng = Rng::new(options.seed);
        let profile = Profile::draw(&mut rng);
        let nodes = (0..profile.nodes).map(|at| node::Node::new(at, &profile, &mut rng)).collect();
        let hosts = (0..profile.controls).map(|_| control::Host::default()).collect();
        World {
            rng,
            trace: Trace::new(options.trace),
            now_us: SECOND,
            steps: 0,
            queue: BTreeMap::new(),
            scheduled: 0,
            profile,
            hostile: true,
            clock: clock::Clock::default(),
            journal: journal::Journal::default(),
            snapshots: snapshot::Snapshots::default(),
            hosts,
            lives: 0,
            cut_links: BTreeSet::new(),
            split: None,
            links: link::Links::default(),
            nodes,
            processes: process::Processes::default(),
            clients: client::Clients::default(),
            oracle: oracle::Oracle::default(),
            incarnations: incarnation::Incarnations::default(),
            versions: versions::Versions::default(),
            stream: stream::Stream::default(),
            schedules: schedules::Schedules::default(),
            shared: crate::Shared::default(),
            features: features::Features::default(),
            crashes: 0,
            compared: BTreeMap::new(),
            lost: 0,
            outlasted: 0,
            given_up: 0,
            lost_us: BTreeMap::new(),
            takeovers: 0,
            on_processors: 0,
            broken: None,
        }
    }

    fn begin(&mut self) {
        note!(self, "world {:?}", self.profile);
        for host in 0..self.hosts.len() {
            self.after(0, Event::Control(ControlEvent::Starts { host }));
        }
        if self.hosts.len() > 1 {
            self.after(MS, Event::Journal(JournalEvent::Watch));
        }
        for node in 0..self.nodes.len() {
            let delay = self.rng.below(100 * MS);
            self.after(delay, Event::Node(NodeEvent::DaemonStarts { node }));
        }
        self.add_processors();
        self.begin_pool();
        self.begin_sharing();
        self.after(10 * MS, Event::Client(ClientEvent::Act));
        self.after(self.profile.chaos_every_us, Event::Chaos);
    }

    /// Schedules an event after a delay.
    fn after(&mut self, delay_us: u64, event: Event) {
        self.at(self.now_us + delay_us, event);
    }

    fn at(&mut self, at_us: u64, event: Event) {
        self.scheduled += 1;
        self.queue.insert((at_us.max(self.now_us), self.scheduled), event);
    }

    fn run_until_over(&mut self) -> Result<(), String> {
        let (steps, until_us) = (self.steps + HEALING_STEPS_MAX, self.now_us + HEALING_US_MAX);
        while !self.is_over() {
            if self.now_us > until_us || self.steps > steps {
                return Err(self.stuck());
            }
            self.step()?;
        }
        Ok(())
    }

    fn step(&mut self) -> Result<(), String> {
        let Some(((at_us, _), event)) = self.queue.pop_first() else {
            return Err(format!("step {}: the event queue is empty", self.steps));
        };
        self.now_us = self.now_us.max(at_us);
        self.steps += 1;
        let started = self.processes.started();
        match event {
            Event::Journal(event) => self.journal_event(event),
            Event::Control(event) => self.host_event(event),
            Event::Link(event) => self.link_event(event),
            Event::Node(event) => self.deliver_to_node(event),
            Event::Feature(event) => self.feature_event(event),
            Event::Process(event) => self.process_event(event),
            Event::Client(event) => self.client_event(event),
            Event::Chaos => self.chaos(),
            Event::Stream(event) => self.stream_event(event),
        }
        self.trace.number(self.rng.fingerprint());
        if self.processes.started() != started {
            // Only a start can violate these invariants.
            self.check_processes();
            self.check_gpus();
            self.check_exclusion();
        }
        match self.broken.take() {
            Some(what) => {
                note!(self, "BROKEN {what}");
                Err(format!("step {} at {} ms: {what}", self.steps, self.now_us / MS))
            }
            None => Ok(()),
        }
    }

    /// Records a violated invariant. Only the first one is kept, because it may cause others.
    fn broken(&mut self, what: String) {
        self.broken.get_or_insert(what);
    }

    fn summary(&self) -> Summary {
        let (run_by_rule, ended_by_rule) = self.oracle.decided_by_rules();
        Summary {
            run_by_rule,
            ended_by_rule,
            trace: self.trace.hash(),
            steps: self.steps,
            entries: self.journal.written(),
            runs: self.oracle.runs(),
            elements: self.oracle.elements_ended(),
            processes: self.processes.started(),
            crashes: self.crashes,
            lost: self.lost,
            outlasted: self.outlasted,
            given_up: self.given_up,
            takeovers: self.takeovers,
            on_processors: self.on_processors,
            restores: self.incarnations.restores,
            recoveries: self.incarnations.recoveries,
            ticks: self.schedules.ticks,
            shared: self.shared,
            used: self.features.used,
        }
    }
}
