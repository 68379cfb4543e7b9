//! Decides the order in which the tasks of one priority get a *turn*: a chance to place elements.
//!
//! Each owner has a queue with the oldest run first. The owner with the lowest *load* (recent usage
//! divided by weight) goes next. Without fair share, all owners share one queue. Tasks that were
//! put off get another turn in the backfill phase, normally the shortest first.
//!
//! Locks cause one exception to this order. If a younger task takes a lock ahead of an older task,
//! the older task gets that lock next. Locks do not count as usage, so an owner with a low load
//! could otherwise keep a lock from the others forever.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use state_machine::queue::{QueuedTask, QueuedTasks};
use state_machine::sharing::{Dominant, dominant};
use state_machine::{Demand, Shape};

use super::standing::Standing;
use crate::placement::request::{QueueEntry, Request};

/// In one turn, an owner may always place as many elements as usually run for this long in total.
/// For example, an owner whose attempts take 2 ms may place 10.
///
/// Without this minimum, owners of very short tasks would alternate after every element. Each
/// element would then need its own entry in a `Place` command.
const TURN_MS_MIN: u64 = 20;

/// The order in which the tasks of one priority get their turns.
pub(crate) struct Turns<'a> {
    shapes: Vec<(&'a Shape, &'a QueuedTasks)>,
    queues: Vec<OwnerQueue>,
    /// The next task of each non-empty queue, the owner with the lowest load first.
    heads: BTreeSet<QueueHead>,
    /// The guessed run time for each entry of `shapes`. It is 0 for shapes that were not put off
    /// until the backfill phase. The field is `None` until `order_by_run_time` is called.
    guesses_ms: Option<Vec<u64>>,
}

/// One task's chance to place elements.
#[derive(Clone, Copy)]
pub(crate) struct Turn<'a> {
    pub(crate) entry: QueueEntry<'a>,
    /// The most elements that the task may place in this turn.
    pub(crate) elements_max: u64,
    queue_index: usize,
    shape_index: usize,
}

/// Says which task of a shape the planner tries next, after one of them has had its turn. A *shape*
/// groups queued tasks with the same owner, priority and requirements, and similar run times and timeouts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NextTurn {
    /// The task that just had its turn is tried again, because it has more elements.
    SameTask,
    /// The planner moves on to the next queued task with the same shape.
    NextTask,
    /// The planner moves on to the next run with a task of the same shape. The current run has
    /// reached its parallel limit.
    NextRun,
    /// All tasks with the current task's shape are put off until the backfill phase.
    InBackfill,
    /// All tasks with the current task's shape are skipped for the rest of this plan.
    SkipShape,
}

/// The tasks of one owner, or of all owners if fair share is off.
struct OwnerQueue {
    /// The owner's usage and weight for fair share. `None` if this is the only queue.
    standing: Option<Standing>,
    /// The next task of each shape in this queue.
    shape_heads: BinaryHeap<Reverse<ShapeHead>>,
    /// The shapes that wait for the backfill phase, as indices into `Turns::shapes`.
    deferred_shapes: Vec<usize>,
}

/// The next task of an owner's queue. The order of the fields is the sort order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct QueueHead {
    /// The owner's load (`Standing::load`), stored as the bits of the float. Loads are never
    /// negative, so the bits sort in the same order as the loads.
    load_bits: u64,
    next: ShapeHead,
    queue_index: usize,
}

/// The next task to try among the tasks of one shape. The order of the fields is the sort order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ShapeHead {
    /// The task's estimated run time and its timeout, used to sort the shortest task first. Both
    /// are 0 while tasks are sorted by age.
    run_time_rank: (u64, u64),
    task: QueuedTask,
    timeout_ms: u64,
    shape_index: usize,
}

impl<'a> Turns<'a> {
    /// Builds the owners' queues. `shapes` must be sorted by owner.
    pub(crate) fn new(
        shapes: Vec<(&'a Shape, &'a QueuedTasks)>,
        fair_share: bool,
        standing_of: impl Fn(&str) -> Standing,
    ) -> Turns<'a> {
        debug_assert!(shapes.is_sorted_by_key(|(shape, _)| &shape.owner), "shapes sort by owner");
        let first_owner = shapes.first().map(|(shape, _)| &shape.owner);
        let last_owner = shapes.last().map(|(shape, _)| &shape.owner);
        let has_queue_per_owner = fair_share && first_owner != last_owner;

        let mut turns =
            Turns { shapes, queues: Vec::new(), heads: BTreeSet::new(), guesses_ms: None };
        for index in 0..turns.shapes.len() {
            let owner = &turns.shape(index).owner;
            if index == 0 || (has_queue_per_owner && *owner != turns.shape(index - 1).owner) {
                turns.queues.push(OwnerQueue {
                    standing: has_queue_per_owner.then(|| standing_of(owner)),
                    shape_heads: BinaryHeap::new(),
                    deferred_shapes: Vec::new(),
                });
            }
            turns.push_next_task(turns.queues.len() - 1, index, None);
        }

        for queue_index in 0..turns.queues.len() {
            turns.update_head(queue_index);
        }
        turns
    }

    /// Returns the next task that may place elements. The caller must pass the result to
    /// [`Turns::finish`] before asking for another.
    pub(crate) fn next(
        &mut self,
        is_overtaken_at_lock: impl Fn(QueuedTask) -> bool,
    ) -> Option<Turn<'a>> {
        let by_load = *self.heads.first()?;
        let overtaken = self
            .older_heads_sharing_a_lock(by_load.next.task, self.shape(by_load.next.shape_index))
            .filter(|head| is_overtaken_at_lock(head.next.task))
            .min_by_key(|head| head.next.task);

        let QueueHead { next, queue_index, .. } = self.heads.take(&overtaken.unwrap_or(by_load))?;
        let popped = self.queues[queue_index].shape_heads.pop();
        debug_assert!(popped == Some(Reverse(next)), "the head of a queue is its first task");

        let ShapeHead { task, timeout_ms, shape_index, .. } = next;
        let shape = self.shape(shape_index);
        let elements_max =
            if overtaken.is_some() { 1 } else { self.fair_turn_size(queue_index, shape) };
        let entry = QueueEntry { task, timeout_ms, shape };
        Some(Turn { entry, elements_max, queue_index, shape_index })
    }

    /// Returns how many elements the queue's owner may place in this turn. The turn normally ends
    /// when the owner's load has caught up with that of the next owner.
    fn fair_turn_size(&self, queue_index: usize, shape: &Shape) -> u64 {
        let Some(standing) = &self.queues[queue_index].standing else { return u64::MAX };
        let Some(next_owner) = self.heads.first() else { return u64::MAX };

        let next_load = f64::from_bits(next_owner.load_bits);
        let until_equal = standing.elements_until(next_load, element_size(shape));
        until_equal.max(TURN_MS_MIN / standing.usual_ms).max(1)
    }

    /// Ends a task's turn: adds its placed elements to the owner's usage, and queues the task to
    /// try next.
    pub(crate) fn finish(&mut self, turn: Turn<'a>, placed: u64, next: NextTurn) {
        let Turn { entry, queue_index, shape_index, .. } = turn;
        match next {
            NextTurn::SameTask => {
                self.push_task(queue_index, shape_index, entry.task, entry.timeout_ms)
            }
            NextTurn::NextTask => self.push_next_task(queue_index, shape_index, Some(entry)),
            NextTurn::NextRun => {
                let (run_id, _) = entry.task;
                let end_of_run = QueueEntry { task: (run_id, u32::MAX), ..entry };
                self.push_next_task(queue_index, shape_index, Some(end_of_run));
            }
            NextTurn::InBackfill => self.queues[queue_index].deferred_shapes.push(shape_index),
            NextTurn::SkipShape => {}
        }

        if let Some(standing) = &mut self.queues[queue_index].standing {
            standing.add_placed(element_size(entry.shape), placed);
        }
        self.update_head(queue_index);
    }

    /// Makes each owner's shortest task go first in the backfill phase, instead of the oldest.
    pub(crate) fn order_by_run_time(&mut self, guess_ms: impl Fn(&Shape) -> u64) {
        let mut guesses_ms = vec![0; self.shapes.len()];
        for &index in self.queues.iter().flat_map(|queue| &queue.deferred_shapes) {
            guesses_ms[index] = guess_ms(self.shape(index));
        }
        self.guesses_ms = Some(guesses_ms);
    }

    /// Refills the queues with the tasks that were put off until the backfill phase.
    pub(crate) fn begin_backfill(&mut self) {
        debug_assert!(self.heads.is_empty(), "backfill begins after all turns in queue order");
        for queue_index in 0..self.queues.len() {
            for shape_index in std::mem::take(&mut self.queues[queue_index].deferred_shapes) {
                self.push_next_task(queue_index, shape_index, None);
            }
            self.update_head(queue_index);
        }
    }

    /// Returns the tasks that the task in `turn` would overtake by starting: older tasks that need
    /// one of its locks. Checks only the other owners' next tasks, one per owner.
    pub(crate) fn overtaken_at_lock(&self, turn: Turn<'a>) -> impl Iterator<Item = QueuedTask> {
        self.older_heads_sharing_a_lock(turn.entry.task, turn.entry.shape)
            .map(|head| head.next.task)
    }

    /// Returns the tasks that are older than `task` and need one of its locks. Only the next task
    /// of each owner is checked.
    fn older_heads_sharing_a_lock(
        &self,
        task: QueuedTask,
        shape: &'a Shape,
    ) -> impl Iterator<Item = QueueHead> {
        let locks = Request::for_shape(shape).locks();
        // Skip the search through all owners if the task needs no locks, which is the common case.
        let heads = if locks.is_empty() { Default::default() } else { self.heads.iter() };

        heads.copied().filter(move |head| {
            let other_locks = Request::for_shape(self.shape(head.next.shape_index)).locks();
            head.next.task < task && locks.iter().any(|(name, _)| other_locks.get(name) > 0)
        })
    }

    /// Queues the task that follows `previous` among the tasks of the shape at `shape_index`. If
    /// `previous` is `None`, queues the first task of that shape.
    fn push_next_task(
        &mut self,
        queue_index: usize,
        shape_index: usize,
        previous: Option<QueueEntry<'_>>,
    ) {
        let (_, tasks) = self.shapes[shape_index];
        let next = if self.guesses_ms.is_some() {
            tasks.next_by_timeout(previous.map(|entry| (entry.task, entry.timeout_ms)))
        } else {
            tasks.next_by_age(previous.map(|entry| entry.task))
        };

        if let Some((task, timeout_ms)) = next {
            self.push_task(queue_index, shape_index, task, timeout_ms);
        }
    }

    fn push_task(
        &mut self,
        queue_index: usize,
        shape_index: usize,
        task: QueuedTask,
        timeout_ms: u64,
    ) {
        let run_time_rank = match &self.guesses_ms {
            Some(guesses_ms) => (guesses_ms[shape_index].min(timeout_ms), timeout_ms),
            None => (0, 0),
        };
        let head = ShapeHead { run_time_rank, task, timeout_ms, shape_index };
        self.queues[queue_index].shape_heads.push(Reverse(head));
    }

    /// Adds the first task of the queue at `queue_index` to `heads`, so that it can get a turn. Its
    /// position there depends on the owner's current load.
    fn update_head(&mut self, queue_index: usize) {
        let queue = &self.queues[queue_index];
        let Some(&Reverse(next)) = queue.shape_heads.peek() else { return };

        let load = queue.standing.map_or(0.0, |standing| standing.load());
        debug_assert!(load >= 0.0, "only non-negative loads sort like their bits");
        self.heads.insert(QueueHead { load_bits: load.to_bits(), next, queue_index });
    }

    fn shape(&self, index: usize) -> &'a Shape {
        self.shapes[index].0
    }
}

/// Returns the CPUs, memory and GPUs that one element with this `shape` needs.
fn element_size(shape: &Shape) -> Dominant {
    dominant(shape.wants, Demand::of(shape).counted())
}
