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
            let is_listed = queue.tasks.len() < LISTED_MAX
                || queue.tasks.last_key_value().is_some_and(|(last, _)| key < *last);
            if is_listed {
                let listed = WaitingTask {
                    run: id,
                    name: run.spec.name.clone(),
                    task: spec.name.clone(),
                    owner: run.spec.owner.clone(),
                    request: request.clone(),
                    elements: task.waiting(),
                    since_ms,
                };
                queue.tasks.insert(key, listed);
                if queue.tasks.len() > LISTED_MAX {
                    queue.tasks.pop_last();
                }
            }

            queue.add_to_group(request, id, &spec.name, task.waiting(), since_ms);
        }
    }
    queue
}

impl Queue {
    /// Counts the queued elements of a task. The tasks of a run must be added one after another.
    fn add_to_group(
        &mut self,
        request: Request,
        run: RunId,
        task: &str,
        elements: u64,
        since_ms: u64,
    ) {
        if self.groups.len() >= GROUPS_MAX && !self.groups.contains_key(&request) {
            self.is_complete = false;
            return;
        }

        let this_task = || (since_ms, run, task.to_owned());
        let new = || Waiting { elements: 0, runs: 1, oldest: this_task(), last_run: run };
        let group = self.groups.entry(request).or_insert_with(new);
        group.elements += elements;
        if group.last_run != run {
            group.last_run = run;
            group.runs += 1;
        }
        if since_ms < group.oldest.0 {
            group.oldest = this_task();
        }
    }
}
