//! The edges of a job by position, in both directions, and an order in which parents come first.

use std::collections::BTreeMap;

use super::reference::{self, Part};
use super::{TaskGraph, condition};
use crate::ids::TaskPosition;
use crate::job::{JobSpec, TaskSpec};
use crate::ranges::RangeSet;

/// One end of a dependency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Edge {
    /// The task at this end.
    pub task: TaskPosition,
    /// Whether each element depends on one element of the parent.
    pub is_element_wise: bool,
}

/// The graph of a job.
#[derive(Debug, PartialEq, Eq)]
pub struct Topology {
    /// The first task with each name.
    positions: BTreeMap<Box<str>, TaskPosition>,
    parents: Edges,
    children: Edges,
    /// The place of each task in an order in which parents come first.
    ranks: Vec<u32>,
    /// For each task, whether another one refers to its result.
    is_read: Vec<bool>,
}

/// Why a job has no graph.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopologyError {
    /// These tasks need these names, which no task has.
    Unknown(Vec<(TaskPosition, String)>),
    /// Each of these tasks needs the next, and the last one needs the first.
    Cycle(Vec<TaskPosition>),
}

/// The edges of all tasks in one vector.
#[derive(Debug, PartialEq, Eq)]
struct Edges {
    starts: Vec<u32>,
    all: Vec<Edge>,
}

impl Edges {
    fn of(&self, task: TaskPosition) -> &[Edge] {
        &self.all[self.starts[task as usize] as usize..self.starts[task as usize + 1] as usize]
    }

    fn reversed(&self) -> Edges {
        let mut starts = vec![0; self.starts.len()];
        for edge in &self.all {
            starts[edge.task as usize + 1] += 1;
        }
        for at in 1..starts.len() {
            starts[at] += starts[at - 1];
        }
        let mut next = starts.clone();
        let mut all = vec![Edge::default(); self.all.len()];
        for task in 0..self.starts.len() as u32 - 1 {
            for edge in self.of(task) {
                all[next[edge.task as usize] as usize] = Edge { task, ..*edge };
                next[edge.task as usize] += 1;
            }
        }
        Edges { starts, all }
    }
}

impl Topology {
    /// The graph of a job.
    pub fn new(job: &JobSpec) -> Result<Topology, TopologyError> {
        let mut positions = BTreeMap::new();
        for (task, position) in job.tasks.iter().zip(0..) {
            positions.entry(Box::from(task.name.as_str())).or_insert(position);
        }

        let mut parents = Edges { starts: vec![0], all: Vec::new() };
        let mut unknown = Vec::new();
        for (child, position) in job.tasks.iter().zip(0..) {
            for (name, is_element_wise) in child.graph.parents() {
                match positions.get(name) {
                    Some(&task) => parents.all.push(Edge { task, is_element_wise }),
                    None => unknown.push((position, name.to_owned())),
                }
            }
            parents.starts.push(parents.all.len() as u32);
        }
        if !unknown.is_empty() {
            return Err(TopologyError::Unknown(unknown));
        }
        parents.all.shrink_to_fit();

        let children = parents.reversed();
        let ranks = ranks(&parents, &children)?;
        let mut topology = Topology { positions, parents, children, ranks, is_read: Vec::new() };

        let mut is_read = vec![false; job.tasks.len()];
        let readers = job.tasks.iter().filter(|task| task.may_have_references());
        for reference in readers.flat_map(TaskSpec::references) {
            if let Some((task, Part::Result(_))) = topology.resolve(&reference) {
                is_read[task as usize] = true;
            }
        }
        topology.is_read = is_read;

        Ok(topology)
    }

    /// The task with this name.
    pub fn position(&self, name: &str) -> Option<TaskPosition> {
        self.positions.get(name).copied()
    }

    /// The task and the part that a reference such as `fetch.result.path` names.
    pub fn resolve<'a>(&self, reference: &'a str) -> Option<(TaskPosition, Part<'a>)> {
        reference::readings(reference).find_map(|(name, part)| Some((self.position(name)?, part)))
    }

    /// The tasks that a task needs.
    pub fn parents(&self, task: TaskPosition) -> &[Edge] {
        self.parents.of(task)
    }

    /// The tasks that need a task.
    pub fn children(&self, task: TaskPosition) -> &[Edge] {
        self.children.of(task)
    }

    /// A number that is lower than that of each of the task's children.
    pub fn rank(&self, task: TaskPosition) -> u32 {
        self.ranks[task as usize]
    }

    /// All tasks, parents first.
    pub fn in_order(&self) -> Vec<TaskPosition> {
        let mut tasks = vec![0; self.ranks.len()];
        for (rank, task) in self.ranks.iter().zip(0..) {
            tasks[*rank as usize] = task;
        }
        tasks
    }

    /// Whether another task refers to the result of this one.
    pub fn is_read(&self, task: TaskPosition) -> bool {
        self.is_read[task as usize]
    }

    /// Whether another task takes its items from this one.
    pub fn writes_items(&self, job: &JobSpec, task: TaskPosition) -> bool {
        self.fan_outs(job, task).next().is_some()
    }

    /// The tasks that take their items from this one.
    pub fn fan_outs<'a>(
        &'a self,
        job: &'a JobSpec,
        task: TaskPosition,
    ) -> impl Iterator<Item = &'a TaskSpec> {
        let name = &job.tasks[task as usize].name;
        let children = self.children(task).iter().map(|child| &job.tasks[child.task as usize]);
        children
            .filter(move |child| child.graph.each.as_ref().is_some_and(|each| each.task == *name))
    }

    /// A task and all that it needs, directly or not.
    pub fn with_ancestors(&self, task: TaskPosition) -> RangeSet {
        let mut found = RangeSet::new();
        let mut open = vec![task];
        while let Some(task) = open.pop() {
            if found.insert(task) {
                open.extend(self.parents(task).iter().map(|parent| parent.task));
            }
        }
        found
    }

    /// Whether another task depends on the elements of this one individually.
    pub fn is_needed_element_wise(&self, task: TaskPosition) -> bool {
        self.children(task).iter().any(|child| child.is_element_wise)
    }
}

impl TaskSpec {
    /// Whether it has a condition, or a `${` in a text in which references are filled in. Most tasks
    /// have neither.
    pub fn may_have_references(&self) -> bool {
        let texts = self.command.iter().chain(self.env.iter().map(|(_, value)| value));
        // Looking for one byte is several times faster than looking for two.
        let has_opening = |text: &String| text.contains('$') && text.contains("${");
        !self.graph.condition.is_empty() || texts.chain([&self.cwd]).any(has_opening)
    }

    /// The texts in which references to other tasks are filled in.
    pub fn texts(&self) -> impl Iterator<Item = &String> {
        let all = self.command.iter().chain(self.env.iter().map(|(_, value)| value));
        all.chain([&self.cwd]).take_while(|_| self.graph.reads_results())
    }

    /// Adds a variable whose value is text, whatever it looks like.
    pub fn add_variable(&mut self, name: &str, value: &str) {
        let value =
            if self.graph.reads_results() { reference::escape(value) } else { value.to_owned() };
        self.env.push((name.to_owned(), value));
    }

    /// Its references to other tasks, without `${tasks.` and `}`.
    pub fn references(&self) -> impl Iterator<Item = String> {
        let TaskGraph { condition, .. } = &*self.graph;
        let compared = condition::references(condition).filter_map(|of| of.strip_prefix("tasks."));
        self.texts().flat_map(|text| reference::all(text)).chain(compared.map(str::to_owned))
    }
}

/// Orders the tasks as Kahn's algorithm does.
fn ranks(parents: &Edges, children: &Edges) -> Result<Vec<u32>, TopologyError> {
    let tasks = 0..parents.starts.len() as u32 - 1;
    let mut missing: Vec<usize> = tasks.clone().map(|task| parents.of(task).len()).collect();
    let mut order: Vec<u32> = tasks.clone().filter(|task| missing[*task as usize] == 0).collect();

    let mut ranks = vec![0; missing.len()];
    let mut rank = 0;
    while let Some(&task) = order.get(rank) {
        ranks[task as usize] = rank as u32;
        rank += 1;
        for child in children.of(task) {
            missing[child.task as usize] -= 1;
            if missing[child.task as usize] == 0 {
                order.push(child.task);
            }
        }
    }

    let is_left = |task: &u32| missing[*task as usize] > 0;
    let Some(mut task) = tasks.into_iter().find(is_left) else { return Ok(ranks) };

    // Each task that is left has a parent that is left, so following them leads into a cycle.
    let mut path = Vec::new();
    let mut visited = vec![None; missing.len()];
    loop {
        if let Some(at) = visited[task as usize].replace(path.len()) {
            return Err(TopologyError::Cycle(path.split_off(at)));
        }
        path.push(task);
        task = parents.of(task).iter().map(|parent| parent.task).find(is_left).unwrap_or(task);
    }
}
