//! Injects random disruptions, determined by the seed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Result;
use turmoil::Sim;

use crate::client::client_machine;
use crate::command::HostCommand;
use crate::host::{self, HostSpec, name};
use crate::rng::Rng;

/// The usual maximum latency of a message.
const CALM_MS: u64 = 10;

/// How a host crashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Crash {
    /// The machine fails, and unsynced writes are lost.
    Power,
    /// The process fails. Its files are kept, and its connections are closed.
    Process,
}

/// The direction in which messages are lost.
#[derive(Debug, Clone, Copy)]
enum Direction {
    Both,
    From,
    To,
}

/// Injects disruptions into one world.
pub(crate) struct Disruptor {
    rng: Rng,
    specs: Vec<HostSpec>,
    /// The number of client machines.
    client_machines: u64,
    /// Hosts that are down, and when they restart.
    down: BTreeMap<u64, Duration>,
    next: Duration,
    /// When to heal the network, at the latest.
    heals_at: Option<Duration>,
    /// Host pairs between which messages were lost. Their connections are reset when the network
    /// heals.
    lossy_pairs: BTreeSet<(u64, u64)>,
}

impl Disruptor {
    pub(crate) fn new(seed: u64, specs: Vec<HostSpec>, client_machines: u64) -> Self {
        let rng = Rng::new(seed, 0xf0f0);
        let (down, next) = (BTreeMap::new(), Duration::ZERO);
        Self {
            rng,
            specs,
            client_machines,
            down,
            next,
            heals_at: None,
            lossy_pairs: BTreeSet::new(),
        }
    }

    /// One step of the hostile phase.
    pub(crate) fn tick(&mut self, sim: &mut Sim<'_>) -> Result<()> {
        self.tick_without_disruptions(sim)?;
        let now = sim.elapsed();
        if now >= self.next {
            self.inject(sim)?;
            self.next = now + self.millis(100, 3000);
        }
        Ok(())
    }

    /// One step without new disruptions: hosts restart, and the network heals. This goes on after the
    /// last disruption, because a scheduled power failure may still happen.
    pub(crate) fn tick_without_disruptions(&mut self, sim: &mut Sim<'_>) -> Result<()> {
        self.bring_up(sim);
        self.take_down_what_lost_its_power(sim)?;
        if self.heals_at.is_some_and(|at| at <= sim.elapsed()) {
            self.heal_network(sim);
        }
        Ok(())
    }

    /// Ends all disruptions and restarts all hosts.
    pub(crate) fn heal(&mut self, sim: &mut Sim<'_>) {
        self.heal_network(sim);
        sim.set_max_message_latency(Duration::from_millis(CALM_MS));
        self.down.values_mut().for_each(|at| *at = Duration::ZERO);
    }

    fn inject(&mut self, sim: &mut Sim<'_>) -> Result<()> {
        let shared = self.specs[0].shared.clone();
        shared.update_counts(|counts| counts.disruptions += 1);
        let host = self.victim();
        let kind = self.rng.below(100);
        shared.note("world", format_args!("disruption {kind} at {}", name(host)));
        match kind {
            0..10 => self.crash(sim, host, Crash::Power)?,
            10..17 => self.crash(sim, host, Crash::Process)?,
            17..29 => {
                // The power fails during a write, or between a write and its sync.
                let disk = self.spec(host).storage.borrow().disk().clone();
                disk.cut_after(self.rng.below(12));
            }
            29..36 => {
                let up: Vec<u64> = self.up().collect();
                for host in up {
                    self.crash(sim, host, Crash::Power)?;
                }
            }
            36..46 => self.cut_off(sim, host, Direction::Both),
            46..52 => self.cut_off(sim, host, Direction::From),
            52..58 => self.cut_off(sim, host, Direction::To),
            58..64 => {
                let other = self.other(host);
                self.cut(sim, host, other, Direction::From);
                self.heal_later(sim);
            }
            64..76 => self.hold(sim, host, true),
            76..82 => self.hold(sim, host, false),
            82..86 => (1..=self.count()).for_each(|other| shared.reset(host, other)),
            86..92 => {
                let ms = self.rng.pick(&[CALM_MS, CALM_MS, 50, 150, 400]).unwrap_or(CALM_MS);
                sim.set_max_message_latency(Duration::from_millis(ms));
            }
            92..95 => shared.command(host, HostCommand::Resign),
            95..98 => shared.command(host, HostCommand::Vote(self.voters())),
            _ => self.heal_network(sim),
        }
        Ok(())
    }

    /// Chooses new voters: all hosts, or three of them.
    fn voters(&mut self) -> BTreeSet<u64> {
        let mut voters: BTreeSet<u64> = (1..=self.count()).collect();
        let all = self.rng.percent(40);
        while voters.len() > 3 && !all {
            let one = self.rng.within(1, self.count());
            voters.remove(&one);
        }
        voters
    }

    /// Usually the leader, because that has the largest effect.
    fn victim(&mut self) -> u64 {
        let shared = self.specs[0].shared.clone();
        let leads = |host: &u64| host::leads(&shared, *host);
        let leader = (1..=self.count()).filter(|host| leads(host).is_some()).max_by_key(leads);
        let any = self.rng.within(1, self.count());
        leader.filter(|_| self.rng.percent(60)).unwrap_or(any)
    }

    fn other(&mut self, host: u64) -> u64 {
        let next = self.rng.within(1, self.count() - 1);
        (host - 1 + next) % self.count() + 1
    }

    fn spec(&self, host: u64) -> &HostSpec {
        &self.specs[host as usize - 1]
    }

    fn count(&self) -> u64 {
        self.specs.len() as u64
    }

    fn up(&self) -> impl Iterator<Item = u64> {
        (1..=self.count()).filter(|host| !self.down.contains_key(host))
    }

    /// Cuts a host off from all others. Clients can still reach it.
    fn cut_off(&mut self, sim: &mut Sim<'_>, host: u64, direction: Direction) {
        for other in (1..=self.count()).filter(|other| *other != host) {
            self.cut(sim, host, other, direction);
        }
        self.heal_later(sim);
    }

    /// Drops all messages between two hosts, including those in flight.
    fn cut(&mut self, sim: &mut Sim<'_>, host: u64, other: u64, direction: Direction) {
        match direction {
            Direction::Both => sim.partition(name(host), name(other)),
            Direction::From => sim.partition_oneway(name(host), name(other)),
            Direction::To => sim.partition_oneway(name(other), name(host)),
        }
        self.lossy_pairs.insert((host, other));
    }

    /// Delays all messages of a host and delivers them at once later, as if the host, or only its
    /// network, were paused.
    fn hold(&mut self, sim: &mut Sim<'_>, host: u64, from_clients: bool) {
        for other in (1..=self.count()).filter(|other| *other != host) {
            sim.hold(name(host), name(other));
        }
        for machine in (0..self.client_machines).filter(|_| from_clients) {
            sim.hold(name(host), client_machine(machine));
        }
        self.heal_later(sim);
    }

    fn heal_later(&mut self, sim: &Sim<'_>) {
        let at = sim.elapsed() + self.millis(200, 4000);
        self.heals_at = Some(self.heals_at.map_or(at, |before| before.min(at)));
    }

    fn heal_network(&mut self, sim: &mut Sim<'_>) {
        self.heals_at = None;
        for host in 1..=self.count() {
            for other in host + 1..=self.count() {
                sim.release(name(host), name(other));
            }
            for machine in 0..self.client_machines {
                sim.release(name(host), client_machine(machine));
            }
        }
        for (host, other) in std::mem::take(&mut self.lossy_pairs) {
            self.specs[0].shared.reset(host, other);
        }
    }

    fn crash(&mut self, sim: &mut Sim<'_>, host: u64, crash: Crash) -> Result<()> {
        if self.down.contains_key(&host) {
            return Ok(());
        }
        let spec = self.spec(host).clone();
        spec.shared.update_counts(|counts| counts.crashes += 1);
        spec.shared.note(&name(host), format_args!("crashes: {crash:?}"));
        let disk = spec.storage.borrow().disk().clone();
        if crash == Crash::Power {
            disk.cut();
            // After a power failure, the host does not close its connections.
            for other in (1..=self.count()).filter(|other| *other != host) {
                self.cut(sim, host, other, Direction::Both);
            }
            self.heal_later(sim);
        }
        sim.crash(name(host));
        spec.shared.note(&name(host), format_args!("{} operations", disk.operations()));
        if crash == Crash::Power {
            spec.storage.borrow_mut().lose_power(&mut self.rng)?;
        }
        let up = sim.elapsed() + self.millis(20, 3000);
        self.down.insert(host, up);
        Ok(())
    }

    fn take_down_what_lost_its_power(&mut self, sim: &mut Sim<'_>) -> Result<()> {
        let powered = |host: u64| self.spec(host).storage.borrow().disk().is_powered();
        let lost: Vec<u64> = self.up().filter(|host| !powered(*host)).collect();
        lost.into_iter().try_for_each(|host| self.crash(sim, host, Crash::Power))
    }

    fn bring_up(&mut self, sim: &mut Sim<'_>) {
        let now = sim.elapsed();
        let due: Vec<u64> =
            self.down.iter().filter(|(_, at)| **at <= now).map(|(host, _)| *host).collect();
        for host in due {
            self.down.remove(&host);
            sim.bounce(name(host));
        }
    }

    fn millis(&mut self, from: u64, to: u64) -> Duration {
        Duration::from_millis(self.rng.within(from, to))
    }
}
