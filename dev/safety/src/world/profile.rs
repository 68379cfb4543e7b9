//! The profile of a world: which disruptions occur and how often. Each seed has its own, so that some
//! worlds fail constantly, while others run long enough for rare sequences of events.

use super::{MS, SECOND};
use crate::rng::Rng;

/// The parameters that are chosen before anything happens.
#[derive(Clone, Debug)]
pub(super) struct Profile {
    /// The number of control parts.
    pub(super) controls: usize,
    /// The number of nodes.
    pub(super) nodes: usize,
    /// Sessions lose, duplicate and reorder single messages.
    pub(super) loses_messages: bool,
    /// Sessions are replaced when the disruptions end. Always the case if messages are lost.
    pub(super) reopen: bool,
    /// The lease of nodes.
    pub(super) lease_ms: u64,
    /// The first maximum for extensions; 0 in a world without any.
    pub(super) outlast_max_ms: u64,
    /// The first node runs the only voter, so it has no lease.
    pub(super) sole_voter: bool,
    /// Most disruptions cut off nodes, and control parts rarely crash, so that leases expire.
    pub(super) isolates_nodes: bool,
    /// The mean time between two disruptions.
    pub(super) chaos_every_us: u64,
    /// The mean time between two actions of clients.
    pub(super) act_every_us: u64,
    /// How often a control part crashes around a write, per thousand writes.
    pub(super) crashes_at_write: u64,
    /// How often a process crashes between two effects, per thousand events.
    pub(super) torn: u64,
    /// How many proposals fail, per thousand.
    pub(super) fail: u64,
    /// The longest delay of a message in a session.
    pub(super) link_us: u64,
    /// The longest duration of a write to the journal.
    pub(super) write_us: u64,
    /// The longest time from the write of an entry to its delivery.
    pub(super) deliver_us: u64,
    /// The longest time for making a plan.
    pub(super) plan_us: u64,
    /// How often a snapshot is taken, per thousand entries.
    pub(super) snapshot: u64,
    /// How many starts fail because of a temporary shortage, per thousand.
    pub(super) start_failures: u64,
    /// Tasks reserve many different amounts.
    pub(super) shapes: bool,
    /// Backoffs and deadlines are longer than the hostile phase.
    pub(super) slow: bool,
    /// Ends with a steady stream of small tasks and one big task.
    pub(super) stream: bool,
    /// Most disruptions isolate the leader together with some of the nodes.
    pub(super) splits: bool,
    /// There are control parts of two versions.
    pub(super) upgrades: bool,
    /// The cluster loses part of its journal and continues in another incarnation.
    pub(super) forgets: bool,
    /// Jobs with schedules are registered, and tasks need locks.
    pub(super) schedules: bool,
    /// Half of the jobs are graphs.
    pub(super) graphs: bool,
    /// Every second node is a processor, and some jobs name a user.
    pub(super) processors: bool,
    /// There are several owners with weights and quotas, preemption and gangs.
    pub(super) sharing: bool,
    /// Machines are cloned with their data directories.
    pub(super) clones: bool,
    pub(super) features: FeatureSet,
}

/// The features that combine with any kind of world.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FeatureSet {
    pub(super) gpus: bool,
    pub(super) checkpoints: bool,
    pub(super) children: bool,
    pub(super) polls: bool,
    /// Clients hold, move, requeue and signal tasks, and change their priority and timeout.
    pub(super) verbs: bool,
    /// Health commands fail, and supervisors hang.
    pub(super) health: bool,
    /// One node fails all its tasks.
    pub(super) broken_node: bool,
    pub(super) pools: bool,
    /// Tasks have images, of which nodes find different versions.
    pub(super) images: bool,
}

impl FeatureSet {
    fn draw(rng: &mut Rng, profile: &Profile) -> FeatureSet {
        // The model tells clones and processors by their position among the nodes, and lets no
        // machine join a later incarnation.
        let may_add_nodes = !profile.clones && !profile.processors && !profile.forgets;
        FeatureSet {
            gpus: rng.chance(500),
            checkpoints: rng.chance(600),
            children: rng.chance(500),
            polls: rng.chance(500),
            verbs: rng.chance(700),
            health: rng.chance(500),
            broken_node: rng.chance(300),
            pools: may_add_nodes && rng.chance(600),
            images: !profile.processors && rng.fork().chance(500),
        }
    }
}

impl Profile {
    pub(super) fn draw(rng: &mut Rng) -> Profile {
        let mut profile = Profile::draw_disruptions(rng);
        // Drawn from a copy of the generator, so that it does not change the other parameters of
        // existing seeds.
        let mut copy = rng.clone();
        profile.forgets = copy.chance(200);
        profile.schedules = copy.chance(250);
        if profile.schedules {
            profile.forgets |= copy.chance(200);
            // Ticks are at least a second apart, so the hostile phase has to last for many of them.
            profile.act_every_us = profile.act_every_us.max(200 * MS);
        }
        if profile.forgets && !profile.isolates_nodes {
            profile.lease_ms /= 5; // Lets a recovery end within the hostile phase.
        }
        if profile.controls > 1 && !profile.forgets && rng.clone().below(4) == 3 {
            profile.split();
        }
        profile.upgrades = profile.controls > 1
            && !profile.forgets
            && !profile.splits
            && rng.clone().below(4) == 2;
        // The older version has no graphs.
        profile.graphs = !profile.upgrades && !profile.schedules && copy.chance(200);
        // Nothing stops the jobs on a processor when the cluster loses data, and the older version
        // places too much there.
        profile.processors =
            profile.nodes > 1 && !profile.forgets && !profile.upgrades && copy.chance(300);
        let has_others =
            profile.upgrades || profile.schedules || profile.graphs || profile.processors;
        profile.sharing = !has_others && copy.chance(500);
        // A clone is admitted only where leases expire.
        let loses_nodes = profile.isolates_nodes || profile.splits;
        profile.clones = !profile.processors
            && !profile.forgets
            && copy.chance(if loses_nodes { 600 } else { 100 });
        if copy.chance(500) {
            profile.features = FeatureSet::draw(&mut copy, &profile);
        }
        if loses_nodes && copy.chance(400) {
            profile.outlast_max_ms = copy.within(6_000, 12_000);
            // Otherwise heartbeats use up the steps before an extension has expired.
            profile.nodes = profile.nodes.min(3);
            profile.lease_ms = profile.lease_ms.max(2_000);
            // Attempts need a few quiet seconds to get an extension.
            profile.chaos_every_us = 3 * SECOND;
            profile.act_every_us = 2 * SECOND;
        }
        profile
    }

    /// Makes hosts and nodes run long enough for a leader to be deposed and for leases to expire.
    fn split(&mut self) {
        self.splits = true;
        (self.isolates_nodes, self.loses_messages, self.crashes_at_write, self.torn) =
            (false, false, 0, 0);
        self.nodes = self.nodes.max(2);
        self.lease_ms = 1_000;
        self.chaos_every_us = 2 * SECOND;
        self.act_every_us = 500 * MS;
    }

    fn draw_disruptions(rng: &mut Rng) -> Profile {
        let mut of = |choices: &[u64]| *rng.pick(choices).expect("there are choices");
        let loses_messages = of(&[0, 0, 1]) == 1;
        let isolates_nodes = of(&[0, 0, 1]) == 1;
        let controls = of(&[1, 1, 3, 3, 5]) as usize;
        Profile {
            controls,
            nodes: of(&[1, 1, 1, 2, 2, 2, 3, 4, 4, 12]) as usize,
            loses_messages,
            reopen: loses_messages || of(&[0, 1]) == 1,
            lease_ms: if isolates_nodes {
                of(&[1_000, 2_000, 4_000])
            } else {
                of(&[10_000, 30_000])
            },
            isolates_nodes,
            sole_voter: controls == 1 && of(&[0, 1]) == 1,
            chaos_every_us: of(&[200 * MS, 500 * MS, SECOND, 3 * SECOND, 10 * SECOND]),
            act_every_us: of(&[50 * MS, 200 * MS, 500 * MS]),
            crashes_at_write: if isolates_nodes { of(&[0, 0, 1]) } else { of(&[0, 3, 10, 40]) },
            torn: if isolates_nodes { of(&[0, 0, 1]) } else { of(&[0, 1, 3]) },
            fail: of(&[0, 10, 60]),
            link_us: of(&[MS, 20 * MS, 300 * MS]),
            write_us: of(&[MS, 10 * MS, 100 * MS]),
            deliver_us: of(&[MS, 5 * MS, 5 * MS, SECOND]),
            plan_us: of(&[MS, 30 * MS, SECOND]),
            snapshot: of(&[0, 20, 60, 200]),
            start_failures: of(&[0, 0, 30, 200]),
            shapes: of(&[0, 0, 1]) == 1,
            slow: of(&[0, 1]) == 1,
            stream: of(&[0, 0, 0, 0, 0, 1]) == 1,
            splits: false,
            upgrades: false,
            forgets: false,
            schedules: false,
            graphs: false,
            processors: false,
            sharing: false,
            clones: false,
            outlast_max_ms: 0,
            features: FeatureSet::default(),
        }
    }
}
