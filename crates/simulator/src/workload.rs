//! What is simulated: nodes, jobs and policies.

use std::collections::BTreeMap;

use model::{Amounts, Quota, TaskSpec};
use reactor::placement::Backfill;

/// A node.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// Its name, which tasks may ask for.
    pub name: String,
    /// What it has.
    pub capacity: Amounts,
    /// Its labels.
    pub labels: Vec<(String, String)>,
}

/// One task, submitted as a run of its own.
#[derive(Clone, Debug)]
pub struct Job {
    /// Its owner.
    pub owner: String,
    /// When it is submitted, in milliseconds from any origin.
    pub submitted_ms: u64,
    /// The jobs that have to end before it is submitted, by their position.
    pub needs: Vec<usize>,
    /// What it asks for. Its array has an element for each run time, unless it is a gang.
    pub task: TaskSpec,
    /// How long each element runs, in milliseconds. A gang has one time for all members.
    pub run_ms: Vec<u64>,
    /// When each of them has really started; empty if that is not known.
    pub started_ms: Vec<u64>,
}

/// Nodes, and the work that comes to them.
#[derive(Clone, Debug, Default)]
pub struct Workload {
    /// The nodes.
    pub nodes: Vec<Node>,
    /// The jobs. Of those that are submitted at the same time, the first one is the oldest.
    pub jobs: Vec<Job>,
    /// The sizes of locks.
    pub locks: BTreeMap<String, u64>,
}

/// Who goes next.
#[derive(Clone, Debug, Default)]
pub struct Policies {
    /// Which tasks may pass one that does not fit.
    pub backfill: Backfill,
    /// Whether owners take turns.
    pub fair_share: bool,
    /// The half-life of their use, in milliseconds, unless it is the default.
    pub half_life_ms: Option<u64>,
    /// How long an attempt runs before it may be preempted, unless it is the default.
    pub min_run_time_ms: Option<u64>,
    /// The weights of owners.
    pub weights: BTreeMap<String, u32>,
    /// Their quotas. The default one has the empty name.
    pub quotas: BTreeMap<String, Quota>,
}

impl Workload {
    /// The CPUs of all nodes, in thousandths.
    pub fn cpu_milli(&self) -> u64 {
        self.nodes.iter().map(|node| node.capacity.resources.cpu_milli).fold(0, u64::saturating_add)
    }
}

impl Job {
    /// The CPUs of one element, or of all members of a gang, in thousandths.
    pub(crate) fn cpu_milli(&self) -> u64 {
        self.task.resources.cpu_milli.saturating_mul(self.task.at_once())
    }
}
