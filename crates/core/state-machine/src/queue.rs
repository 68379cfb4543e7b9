//! Tasks with elements that can be placed, grouped by shape.
//!
//! Placement treats all tasks of one shape alike: if there is no room for the first, there is none
//! for the others, and if the one with the shortest timeout may not pass a reservation, none may.
//! The cost of a plan therefore depends on the number of shapes and of placed
//! elements, not on how many elements are waiting.

use std::cmp::Reverse;
use std::ops::Bound;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::{
    Capabilities, Gang, NodeId, Placement, Requirements, Resources, RunId, TaskPosition, TaskSpec,
    UnfitFor,
};
use proto::foreign;

use crate::last_times::{DeclaredTimeout, LastTimes};

/// The properties of a task that matter for placement.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Shape {
    /// The priority, reversed so that the highest sorts first.
    pub priority: Reverse<u32>,
    /// The owner of the run.
    pub owner: Arc<str>,
    /// About how long its earlier attempts have run, in milliseconds; `None` if there were none
    /// that it may learn from.
    pub ran_ms: Option<u64>,
    /// Its timeout, which decides from which attempts its run time is guessed.
    pub timeout: DeclaredTimeout,
    /// The run that has submitted it. A child may pass reservations that other tasks may not.
    pub parent: Option<RunId>,
    /// Whether it is a shell or a notebook, which has no guessed run time.
    pub is_interactive: bool,
    /// The gang, if its elements have to be placed at once.
    pub gang: Option<Gang>,
    /// The task, if it runs on each node: no other is placed like it.
    pub each_node: Option<QueuedTask>,
    /// The resources each element needs.
    pub wants: Resources,
    /// The placement policy.
    pub placement: Placement,
    /// What else each element requires of its node.
    pub requirements: Option<Arc<Requirements>>,
    /// What its node must be able to do.
    pub capabilities: Capabilities,
    /// The nodes on which it keeps failing.
    pub suspects: Option<Arc<Suspects>>,
    /// The directories and the engine that it needs, and that some node cannot provide.
    pub unmet_needs: Vec<UnfitFor>,
    /// Its [`timeout_ms`], if a drain is planned that it must not run into.
    pub exact_timeout_ms: Option<u64>,
    /// Whether a task has submitted it. The extra GPUs of exclusive tasks then do not count against it.
    pub is_from_task: bool,
}

impl Shape {
    /// The shape under which this task is in the queue.
    #[must_use]
    pub(crate) fn in_queue(self, task: QueuedTask) -> Shape {
        Shape { each_node: self.each_node.map(|_| task), ..self }
    }

    /// The shape of the task after these attempts.
    #[must_use]
    pub(crate) fn after(self, times: LastTimes) -> Shape {
        Shape { ran_ms: times.rounded_ms(self.timeout), ..self }
    }

    /// The shape of a task of this job, before any attempt.
    pub fn of(job: &model::JobSpec, spec: &TaskSpec) -> Shape {
        Shape {
            priority: Reverse(spec.priority),
            owner: job.owner.as_str().into(),
            ran_ms: None,
            timeout: DeclaredTimeout::of(spec),
            parent: job.graph.parent.map(|parent| parent.attempt.element.run),
            is_interactive: spec.is_interactive(),
            gang: spec.gang,
            each_node: spec.each_node.as_ref().map(|_| (RunId(0), 0)),
            wants: spec.resources,
            placement: spec.placement,
            requirements: spec.requirements(),
            capabilities: foreign::needs(job, spec),
            suspects: None,
            unmet_needs: Vec::new(),
            exact_timeout_ms: None,
            is_from_task: job.submitting_run().is_some(),
        }
    }

    /// How many elements have to be placed at once.
    pub fn at_once(&self) -> u64 {
        self.gang.map_or(1, |gang| gang.size.into())
    }

    /// Whether it is a gang or a task on each node, and a running task has submitted it.
    pub fn is_distributed_child(&self) -> bool {
        self.parent.is_some() && (self.gang.is_some() || self.each_node.is_some())
    }

    /// Whether the task is a distributed child whose members start together.
    pub fn is_gang_child(&self) -> bool {
        self.parent.is_some() && self.gang.is_some()
    }
}

/// The nodes on which a task keeps failing. Each list is sorted.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Suspects {
    /// All of them. The task prefers other nodes.
    pub failing: Vec<NodeId>,
    /// Those that get no element, because the task works elsewhere.
    pub avoided: Vec<NodeId>,
    /// Those whose pause is over. Each gets a single element.
    pub due_for_trial: Vec<NodeId>,
}

/// A task with elements that can be placed.
pub type QueuedTask = (RunId, TaskPosition);

/// Stands for no timeout, and comes after all others.
pub const NO_TIMEOUT: u64 = u64::MAX;

/// How long an attempt of a task runs at most, in milliseconds.
pub fn timeout_ms(spec: &TaskSpec) -> u64 {
    [spec.timeout_ms, spec.total_timeout_ms]
        .into_iter()
        .filter(|ms| *ms > 0)
        .min()
        .unwrap_or(NO_TIMEOUT)
}

/// The queued tasks of one shape, each with its [`timeout_ms`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueuedTasks {
    by_age: OrdMap<QueuedTask, u64>,
    /// Only those that have one.
    by_timeout: OrdSet<(u64, QueuedTask)>,
}

impl QueuedTasks {
    /// All of them, by the age of their run.
    pub fn by_age(&self) -> &OrdMap<QueuedTask, u64> {
        &self.by_age
    }

    /// The oldest one, or the next after this one.
    pub fn next_by_age(&self, last: Option<QueuedTask>) -> Option<(QueuedTask, u64)> {
        match last {
            None => self.by_age.get_min().copied(),
            Some(last) => self.after(Bound::Excluded(last)).next(),
        }
    }

    /// The one with the shortest timeout, or the next after this one.
    pub fn next_by_timeout(&self, last: Option<(QueuedTask, u64)>) -> Option<(QueuedTask, u64)> {
        let timed = match last {
            None => self.by_timeout.get_min(),
            Some((task, ms)) => {
                self.by_timeout.range((Bound::Excluded((ms, task)), Bound::Unbounded)).next()
            }
        };
        timed.map(|(ms, task)| (*task, *ms)).or_else(|| {
            let from = last
                .filter(|(_, ms)| *ms == NO_TIMEOUT)
                .map_or(Bound::Unbounded, |(task, _)| Bound::Excluded(task));
            self.after(from).find(|(_, ms)| *ms == NO_TIMEOUT)
        })
    }

    fn after(&self, from: Bound<QueuedTask>) -> impl Iterator<Item = (QueuedTask, u64)> {
        self.by_age.range((from, Bound::Unbounded)).map(|(task, ms)| (*task, *ms))
    }
}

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

    /// A shape as it is in the queue, with its tasks.
    pub fn get(&self, shape: &Shape) -> Option<(&Shape, &QueuedTasks)> {
        self.shapes.get_key_value(shape)
    }

    /// All queued tasks, shape by shape.
    pub fn iter(&self) -> impl Iterator<Item = (Shape, RunId, TaskPosition)> + '_ {
        let of_shape = |(shape, tasks): (&Shape, &QueuedTasks)| {
            let shape = shape.clone();
            tasks.by_age.clone().into_iter().map(move |((run, task), _)| (shape.clone(), run, task))
        };
        self.shapes.iter().flat_map(of_shape)
    }

    /// Whether a queued task may run on a node that is drained.
    pub fn has_task_for_drained_nodes(&self) -> bool {
        let mut requirements = self.shapes.keys().filter_map(|shape| shape.requirements.as_ref());
        requirements.any(|requirements| requirements.nodes.allow_drained)
    }

    /// The number of queued tasks.
    pub fn len(&self) -> usize {
        self.shapes.values().map(|tasks| tasks.by_age.len()).sum()
    }

    pub(crate) fn insert(&mut self, shape: Shape, task: QueuedTask, timeout_ms: u64) {
        let tasks = self.shapes.entry(shape).or_default();
        if tasks.by_age.insert(task, timeout_ms).is_none() && timeout_ms != NO_TIMEOUT {
            tasks.by_timeout.insert((timeout_ms, task));
        }
    }

    /// Returns whether the task was queued.
    pub(crate) fn remove(&mut self, shape: &Shape, task: QueuedTask) -> bool {
        let Some(tasks) = self.shapes.get_mut(shape) else { return false };
        let Some(timeout_ms) = tasks.by_age.remove(&task) else { return false };
        tasks.by_timeout.remove(&(timeout_ms, task));
        if tasks.by_age.is_empty() {
            self.shapes.remove(shape);
        }
        true
    }
}
