//! What waits for a node, by what it asks for.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use model::job::Constraint;
use model::{Counted, Resources, RunId};

use crate::view::View;

/// Tasks that are examined, those of the oldest runs first.
const TASKS_MAX: usize = 250_000;
const GROUPS_MAX: usize = 100;
/// Tasks that are listed one by one.
const LISTED_MAX: usize = 200;

/// What an element asks for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Request {
    /// Whether its run is held.
    pub is_held: bool,
    /// Its priority.
    pub priority: Reverse<u32>,
    /// CPUs and memory.
    pub resources: Resources,
    /// Other resources.
    pub counted: Counted,
    /// The size of its gang.
    pub gang: Option<u32>,
    /// The locks that it takes.
    pub locks: Counted,
    /// The nodes that may run it; empty for any.
    pub nodes: Vec<String>,
    /// What their labels must meet.
    pub constraints: Vec<Constraint>,
}

/// The queued elements with the same request.
#[derive(Clone, Debug)]
pub struct Waiting {
    /// Their number.
    pub elements: u64,
    /// The number of their runs.
    pub runs: u64,
    /// Since when the oldest has waited, Unix milliseconds, and its run and task.
    pub oldest: (u64, RunId, String),
    last_run: RunId,
}

/// The queued elements of one task.
#[derive(Clone, Debug)]
pub struct WaitingTask {
    /// Its run.
    pub run: RunId,
    /// The name of its job; may be empty.
    pub name: String,
    /// Its own name.
    pub task: String,
    /// The owner of the run.
    pub owner: String,
    /// What each element asks for.
    pub request: Request,
    /// Their number.
    pub elements: u64,
    /// Since when they have waited, Unix milliseconds.
    pub since_ms: u64,
}

/// The queue.
#[derive(Clone, Debug, Default)]
pub struct Queue {
    /// The highest priority first, and what is held last.
    pub groups: BTreeMap<Request, Waiting>,
    /// Whether it has everything that is queued.
    pub is_complete: bool,
    /// The first tasks in the same order, and then the oldest first.
    pub tasks: BTreeMap<(bool, Reverse<u32>, RunId, usize), WaitingTask>,
}

/// Groups the queued elements.
pub fn queue(view: &View) -> Queue {
    let mut queue = Queue { is_complete: true, ..Queue::default() };
    let mut examined = 0;
    for (id, run) in view.state.runs().iter() {
        if examined >= TASKS_MAX {
            return Queue { is_complete: false, ..queue };
        }
        examined += run.spec.tasks.len();
        let tasks = run.spec.tasks.iter().zip(run.tasks.iter());
        for (at, (spec, task)) in tasks.enumerate().filter(|(_, (_, task))| task.waiting() > 0) {
            let request = Request {
                is_held: run.held.is_some(),
                priority: Reverse(spec.priority),
                resources: spec.resources,
                counted: spec.counted.clone(),
                gang: spec.gang.map(|gang| gang.size),
                locks: spec.locks.clone(),
                nodes: spec.nodes.names.clone(),
                constraints: spec.nodes.constraints.clone(),
            };
            let since_ms = task.ready_ms.unwrap_or(run.submitted_ms);
            let key = (request.is_held, request.priority, id, at);
            if queue.tasks.len() < LISTED_MAX
                || queue.tasks.last_key_value().is_some_and(|(last, _)| key < *last)
            {
                let name = run.spec.name.clone();
                let owner = run.spec.owner.clone();
                let elements = task.waiting();
                let task = spec.name.clone();
                let request = request.clone();
                queue.tasks.insert(
                    key,
                    WaitingTask { run: id, name, task, owner, request, elements, since_ms },
                );
                if queue.tasks.len() > LISTED_MAX {
                    queue.tasks.pop_last();
                }
            }
            if queue.groups.len() >= GROUPS_MAX && !queue.groups.contains_key(&request) {
                queue.is_complete = false;
                continue;
            }
            let own = || (since_ms, id, spec.name.clone());
            let new = || Waiting { elements: 0, runs: 1, oldest: own(), last_run: id };
            let group = queue.groups.entry(request).or_insert_with(new);
            group.elements += task.waiting();
            group.runs += u64::from(std::mem::replace(&mut group.last_run, id) != id);
            if since_ms < group.oldest.0 {
                group.oldest = own();
            }
        }
    }
    queue
}
