//! Tasks with elements that can be placed, grouped by shape.
//!
//! Placement treats all tasks of one shape alike: if there is no room for the first, there is none
//! for the others. The cost of a plan therefore depends on the number of shapes and of placed
//! elements, not on how many elements are waiting.

use std::cmp::Reverse;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::{
    Capabilities, Gang, Placement, Requirements, Resources, RunId, TaskPosition, TaskSpec,
};

/// The properties of a task that matter for placement.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Shape {
    /// The priority, reversed so that the highest sorts first.
    pub priority: Reverse<u32>,
    /// The owner of the run.
    pub owner: Arc<str>,
    /// How long an attempt runs at most, in milliseconds; `None` if it has no timeout.
    pub timeout_ms: Option<u64>,
    /// The gang, if its elements have to be placed at once.
    pub gang: Option<Gang>,
    /// The resources each element needs.
    pub wants: Resources,
    /// The placement policy.
    pub placement: Placement,
    /// What else each element requires of its node.
    pub requirements: Option<Arc<Requirements>>,
    /// What its node must be able to do.
    pub capabilities: Capabilities,
}

impl Shape {
    /// The shape of a task of this job.
    pub fn of(job: &model::JobSpec, spec: &TaskSpec) -> Shape {
        let timeouts = [spec.timeout_ms, spec.total_timeout_ms].into_iter();
        Shape {
            priority: Reverse(spec.priority),
            owner: job.owner.as_str().into(),
            timeout_ms: timeouts.filter(|ms| *ms > 0).min(),
            gang: spec.gang,
            wants: spec.resources,
            placement: spec.placement,
            requirements: spec.requirements(),
            capabilities: Capabilities::needed_by(job, spec),
        }
    }

    /// How many elements have to be placed at once.
    pub fn at_once(&self) -> u64 {
        self.gang.map_or(1, |gang| gang.size.into())
    }
}

/// A task with elements that can be placed.
pub type QueuedTask = (RunId, TaskPosition);

/// The queued tasks of one shape, ordered by the age of their run.
pub type QueuedTasks = OrdSet<QueuedTask>;

/// The queued tasks by shape, and by the age of their run within a shape.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Queue {
    shapes: OrdMap<Shape, QueuedTasks>,
}

impl Queue {
    /// Whether no task is queued.
    pub fn is_empty(&self) -> bool {
        self.shapes.is_empty()
    }

    /// The shapes with their tasks, highest priority first.
    pub fn shapes(&self) -> impl DoubleEndedIterator<Item = (&Shape, &QueuedTasks)> {
        self.shapes.iter()
    }

    /// All queued tasks, shape by shape.
    pub fn iter(&self) -> impl Iterator<Item = (Shape, RunId, TaskPosition)> + '_ {
        let of_shape = |(shape, tasks): (&Shape, &QueuedTasks)| {
            let shape = shape.clone();
            tasks.clone().into_iter().map(move |(run, task)| (shape.clone(), run, task))
        };
        self.shapes.iter().flat_map(of_shape)
    }

    /// The number of queued tasks.
    pub fn len(&self) -> usize {
        self.shapes.values().map(OrdSet::len).sum()
    }

    pub(crate) fn insert(&mut self, shape: Shape, task: QueuedTask) {
        self.shapes.entry(shape).or_default().insert(task);
    }

    pub(crate) fn remove(&mut self, shape: Shape, task: QueuedTask) {
        if let Some(tasks) = self.shapes.get_mut(&shape) {
            tasks.remove(&task);
            if tasks.is_empty() {
                self.shapes.remove(&shape);
            }
        }
    }
}
