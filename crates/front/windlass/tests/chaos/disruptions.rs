//! Injects disruptions into random machines for random times.
//!
//! Every disruption ends, so everything recovers. Simultaneous disruptions affect different machines. In between, machines
//! are lost for good and replaced by empty ones.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use checker::{Freeze, Incidents, Node as _, any, boot_s};
use testkit::{Rng, Signal, find, pause};

use crate::disruption::Disruption;
use crate::machine::{LEASE, Machine, PEER_PORT};
use crate::network::{Network, Wire};

/// The most simultaneous disruptions.
const ACTIVE_MAX: usize = 2;
/// How long other disruptions occur before the next machine is replaced.
const REPLACE_INTERVAL: Duration = Duration::from_secs(15);

/// A disruption in progress.
struct Active {
    disruption: Disruption,
    /// Indices of the affected machines.
    on: Vec<usize>,
    until: Instant,
    wires: BTreeSet<Wire>,
    from_s: f64,
}

/// Injects disruptions and ends them.
pub(crate) struct Disruptions<'a> {
    network: &'a Network,
    machines: &'a [Machine],
    /// The address of etcd, from which machines are cut off as from each other.
    pub(crate) etcd: Option<Ipv4Addr>,
    active: Vec<Active>,
    begun: Instant,
    counts: BTreeMap<Disruption, usize>,
    pub(crate) incidents: Incidents,
    /// The number of daemon restarts.
    restarts: usize,
}

impl<'a> Disruptions<'a> {
    pub(crate) fn new(network: &'a Network, machines: &'a [Machine]) -> Disruptions<'a> {
        Disruptions {
            network,
            machines,
            etcd: None,
            active: Vec::new(),
            begun: Instant::now(),
            counts: BTreeMap::new(),
            incidents: Incidents::default(),
            restarts: 0,
        }
    }

    /// Injects disruptions for this long, then ends all of them and waits until every daemon serves.
    pub(crate) fn storm(&mut self, length: Duration, rng: &mut Rng) {
        let mut replaced_at = Instant::now();
        while self.begun.elapsed() < length {
            pause(rng.ms(300, 3_000));
            self.end_expired(Instant::now());
            if replaced_at.elapsed() < REPLACE_INTERVAL {
                if self.active.len() < ACTIVE_MAX {
                    self.inject(rng);
                }
            } else if self.active.is_empty() {
                self.replace(rng);
                replaced_at = Instant::now();
            }
        }
        self.end_all();
    }

    /// Injects each kind in turn, at least once, mostly into the leader. Each lasts until `goes_on` returns, which
    /// gets the control nodes that are not affected: always a majority. No machine is frozen, so no overlap is excused.
    pub(crate) fn hold_each(
        &mut self,
        length: Duration,
        rng: &mut Rng,
        goes_on: impl Fn(Vec<&Machine>, &mut Rng),
    ) {
        let kinds = Vec::from_iter(Disruption::all().filter(|kind| *kind != Disruption::Freeze));
        loop {
            let mut left = Vec::from_iter(0..kinds.len());
            while let Some(kind) = take_random(&mut left, rng).map(|at| kinds[at]) {
                let leader = find(|| self.leader(&BTreeSet::new()));
                let mut on = find(|| self.targets(kind, true, rng));
                let needs_worker = kind == Disruption::SupervisorKill;
                if !needs_worker && !on.contains(&leader) && rng.from(0, 4) > 0 {
                    on[0] = leader;
                }
                self.begin(kind, on, Duration::ZERO);
                if rng.from(0, 3) == 0 {
                    let busy = self.busy();
                    let is_free = |at: &usize| self.machines[*at].is_worker() && !busy.contains(at);
                    let mut workers = Vec::from_iter((0..self.machines.len()).filter(is_free));
                    let spared = workers.len() < 3;
                    if let Some(worker) = take_random(&mut workers, rng).filter(|_| !spared) {
                        self.begin(Disruption::PowerOff, vec![worker], Duration::ZERO);
                    }
                }
                goes_on(self.spared_controls(), rng);
                pause(rng.ms(0, 3_000));
                self.end_all();
            }
            (0..self.machines.len())
                .for_each(|at| self.begin(Disruption::PowerOff, vec![at], Duration::ZERO));
            self.end_all();
            goes_on(self.spared_controls(), rng);
            if self.begun.elapsed() >= length {
                return;
            }
        }
    }

    fn spared_controls(&self) -> Vec<&'a Machine> {
        // Of two machines that cannot reach each other, one belongs to the majority.
        let hit = BTreeSet::from_iter(self.active.iter().map(|active| active.on[0]));
        let spared = self.machines.iter().enumerate().filter(|(at, _)| !hit.contains(at));
        spared.map(|(_, machine)| machine).filter(|machine| machine.is_control()).collect()
    }

    /// Ends all disruptions, and waits until every daemon serves.
    fn end_all(&mut self) {
        if let Some(last) = self.active.iter().map(|active| active.until).max() {
            self.end_expired(last);
        }
        self.machines.iter().for_each(|machine| _ = machine.ready());
    }

    /// The number of disruptions by kind.
    pub(crate) fn summary(&self) -> String {
        let counts =
            self.counts.iter().map(|(disruption, count)| format!("{count} {disruption:?}"));
        let counts = counts.collect::<Vec<String>>().join(", ");
        let all: usize = self.counts.values().sum();
        let (restarts, replaced) = (self.restarts, self.incidents.replaced.join(" "));
        format!(
            "{all} disruptions ({counts}), {restarts} restarts of daemons, replaced: {replaced}"
        )
    }

    /// Replaces a machine as soon as the cluster promises to survive that: mostly the control nodes, in turn, so
    /// that in the end none has the data that was sent to it.
    fn replace(&mut self, rng: &mut Rng) {
        self.machines.iter().for_each(|machine| _ = machine.ready());
        let (controls, workers): (Vec<&Machine>, Vec<&Machine>) =
            self.machines.iter().partition(|machine| machine.is_control());
        let turn =
            self.incidents.replaced.iter().filter(|name| controls.iter().any(|c| c.name == **name));
        let turn = turn.count();
        let lost = match self.incidents.replaced.len() % 4 {
            1 => any(&workers, rng),
            _ => controls[turn % controls.len()],
        };
        let through = controls[(turn + 1) % controls.len()];
        through.until_a_loss_is_survived();
        println!("{:7.2} Replace {}", self.begun.elapsed().as_secs_f64(), lost.name);
        lost.replace(through);
        self.incidents.replaced.push(lost.name);
    }

    /// Injects a random disruption, unless no machine is available for it.
    fn inject(&mut self, rng: &mut Rng) {
        let disruption = Disruption::any(rng);
        let lease_ms = LEASE.as_millis() as u64;
        // Some disruptions are short, others outlast a lease and its margin.
        let is_long = rng.from(0, 5) < 2;
        let lasts =
            if is_long { rng.ms(lease_ms + 2_000, lease_ms * 2) } else { rng.ms(100, 5_000) };
        let Some(on) = self.targets(disruption, is_long, rng) else { return };
        self.begin(disruption, on, lasts);
    }

    fn begin(&mut self, disruption: Disruption, on: Vec<usize>, lasts: Duration) {
        let names: Vec<&str> = on.iter().map(|place| self.machines[*place].name).collect();
        let at_s = self.begun.elapsed().as_secs_f64();
        let length = if lasts.is_zero() { String::new() } else { format!(" for {lasts:.1?}") };
        println!("{at_s:7.2} {disruption:?} {}{length}", names.join(" "));
        *self.counts.entry(disruption).or_default() += 1;
        let from_s = boot_s();
        let first = &self.machines[on[0]];
        let mut until = Instant::now() + lasts;
        match disruption {
            Disruption::Kill => first.kill(),
            Disruption::Restart => {
                // A daemon that does not serve yet cannot be stopped cleanly.
                if first.daemon().read_ready().is_some() {
                    first.end()
                } else {
                    first.kill()
                }
                until = Instant::now();
            }
            Disruption::Pause => first.daemon().signal(Signal::STOP),
            Disruption::Freeze => first.freeze(),
            Disruption::PowerOff => first.power_off(),
            Disruption::SupervisorKill => first.daemon().kill_supervisor(),
            Disruption::Uncallable => first.host.block_port(PEER_PORT, true),
            _ => {}
        }
        let addr = |place: &usize| self.machines[*place].host.addr;
        let all =
            Vec::from_iter(self.machines.iter().map(|machine| machine.host.addr).chain(self.etcd));
        let wires = disruption.wires(&on.iter().map(addr).collect::<Vec<_>>(), &all);
        self.active.push(Active { disruption, on, until, wires, from_s });
        self.apply_cuts();
    }

    /// Ends the disruptions that expire by this time.
    fn end_expired(&mut self, by: Instant) {
        let is_over = |active: &mut Active| active.until <= by;
        let over: Vec<Active> = self.active.extract_if(.., is_over).collect();
        for ended in over {
            let first = &self.machines[ended.on[0]];
            match ended.disruption {
                Disruption::Kill | Disruption::Restart | Disruption::PowerOff => {
                    first.start();
                    self.restarts += 1;
                }
                Disruption::Pause => first.daemon().signal(Signal::CONT),
                Disruption::Uncallable => first.host.block_port(PEER_PORT, false),
                Disruption::Freeze => {
                    first.thaw();
                    let (from_s, to_s) = (ended.from_s, boot_s());
                    self.incidents.freezes.push(Freeze { node: first.name, from_s, to_s });
                }
                _ => {}
            }
        }
        self.apply_cuts();
    }

    /// Machines without any other disruption; `None` if there are too few.
    fn targets(&self, disruption: Disruption, is_long: bool, rng: &mut Rng) -> Option<Vec<usize>> {
        let busy = self.busy();
        let is_control = |place: &usize| self.machines[*place].is_control();
        // Without a majority the cluster makes no progress, so that should be rare and short.
        let control_is_hit = busy.iter().any(is_control);
        let spare_control = control_is_hit && (is_long || rng.from(0, 4) > 0);
        let is_free = |place: &usize| !(busy.contains(place) || spare_control && is_control(place));
        let mut free: Vec<usize> = (0..self.machines.len()).filter(is_free).collect();
        let worker = |place: &usize| self.machines[*place].is_worker();
        let mut workers: Vec<usize> = free.iter().copied().filter(worker).collect();
        Some(match disruption {
            Disruption::Freeze | Disruption::SupervisorKill => {
                vec![take_random(&mut workers, rng)?]
            }
            Disruption::CutTogether => {
                let leader = self.leader(&busy).filter(|leader| free.contains(leader))?;
                vec![leader, take_random(&mut workers, rng)?]
            }
            Disruption::Uncallable => {
                vec![self.leader(&busy).filter(|leader| free.contains(leader))?]
            }
            Disruption::CutPair | Disruption::CutOneWay => {
                vec![take_random(&mut free, rng)?, take_random(&mut free, rng)?]
            }
            _ => vec![take_random(&mut free, rng)?],
        })
    }

    fn busy(&self) -> BTreeSet<usize> {
        self.active.iter().flat_map(|active| active.on.iter().copied()).collect()
    }

    /// The leader, according to a machine without disruptions.
    fn leader(&self, busy: &BTreeSet<usize>) -> Option<usize> {
        let is_well = |place: &usize| !busy.contains(place) && self.machines[*place].is_control();
        let healthy = (0..self.machines.len()).find(is_well)?;
        let leader = self.machines[healthy].leader()?;
        self.machines.iter().position(|machine| machine.node().as_ref() == Some(&leader))
    }

    fn apply_cuts(&self) {
        let wires = self.active.iter().flat_map(|active| active.wires.iter().copied());
        self.network.cut(wires.collect());
    }
}

/// Removes a random item.
fn take_random(places: &mut Vec<usize>, rng: &mut Rng) -> Option<usize> {
    if places.is_empty() {
        return None;
    }
    Some(places.swap_remove(rng.from(0, places.len() as u64) as usize))
}
