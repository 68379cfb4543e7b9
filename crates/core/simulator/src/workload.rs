//! What is simulated: nodes, jobs and policies.

use std::collections::BTreeMap;
use std::ops::Range;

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
    /// When it has really had work, in milliseconds, if it has gone since.
    pub stay: Option<Range<u64>>,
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
    /// Who has submitted it, if a task has.
    pub child: Option<Child>,
    /// The CPUs that it has really shared with its parent or its children, in thousandths times milliseconds.
    pub shared_cpu_ms: u64,
    /// The names of the nodes that have gone since it ran on them.
    pub gone_nodes: Vec<String>,
}

/// How a job belongs to the element that has submitted it.
#[derive(Clone, Copy, Debug)]
pub struct Child {
    /// The element that has submitted the job.
    pub parent: ElementPosition,
    /// How long after the start of its parent it is submitted, in milliseconds.
    pub after_ms: u64,
    /// How long its parent went on after its end; `None` if the parent did not wait for it.
    pub tail_ms: Option<u64>,
}

/// Identifies an element in a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ElementPosition {
    /// The position of the element's job in the workload.
    pub job: usize,
    /// The position of the element among the job's run times.
    pub element: usize,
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
    /// Whether a task may pass a reservation by a guess of its run time, unless it is the default.
    pub guesses: Option<bool>,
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
    /// The CPUs of the nodes that are there all the time, in thousandths.
    pub fn cpu_milli(&self) -> u64 {
        let nodes = self.nodes.iter().filter(|node| node.stay.is_none());
        nodes.map(|node| node.capacity.resources.cpu_milli).fold(0, u64::saturating_add)
    }
}

impl Job {
    /// A job with one element that needs nothing else, and of which nothing more is known.
    pub fn new(owner: String, submitted_ms: u64, task: TaskSpec, run_ms: u64) -> Job {
        Job {
            owner,
            submitted_ms,
            needs: Vec::new(),
            task,
            run_ms: vec![run_ms],
            started_ms: Vec::new(),
            child: None,
            shared_cpu_ms: 0,
            gone_nodes: Vec::new(),
        }
    }

    /// When an element has really run, in milliseconds.
    pub(crate) fn real_time(&self, at: usize) -> Range<u64> {
        self.started_ms[at]..self.started_ms[at].saturating_add(self.run_ms[at])
    }

    /// The CPUs of one element, or of all members of a gang, in thousandths.
    pub(crate) fn cpu_milli(&self) -> u64 {
        self.task.resources.cpu_milli.saturating_mul(self.task.at_once())
    }
}
