//! Hands out turns to the tasks of one priority.
//!
//! Each owner has a queue with the oldest run first, and the owner with the lowest load has the next
//! turn. Without fair share, all owners share one queue. For the backfill phase, the queues are
//! refilled with the deferred shapes, normally with the shortest task first.
//!
//! Locks do not count as load, so an owner with a low load could keep a lock from the others forever.
//! A task that was overtaken at a lock once therefore goes before the next task that needs that lock.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use state_machine::queue::{QueuedTask, QueuedTasks};
use state_machine::sharing::{Dominant, dominant};
use state_machine::{Demand, Shape};

use super::standing::Standing;
use crate::placement::request::{QueueEntry, Request};

/// The minimum total run time of the elements that one turn may place. If owners of very short tasks
/// alternated after every element, each element would need its own entry in a command.
const TURN_MS_MIN: u64 = 20;

/// The order in which the tasks of one priority get their turns.
pub(crate) struct Turns<'a> {
    shapes: Vec<(&'a Shape, &'a QueuedTasks)>,
    queues: Vec<OwnerQueue>,
    /// The next task of each non-empty queue. The first entry normally has the next turn.
    heads: BTreeSet<QueueHead>,
    /// The guessed run time of each deferred shape. Set only while the shortest tasks go first.
    guesses_ms: Option<Vec<u64>>,
}

/// One task's chance to place elements.
#[derive(Clone, Copy)]
pub(crate) struct Turn<'a> {
    pub(crate) entry: QueueEntry<'a>,
    /// How many elements the task may place before another owner has a turn.
    pub(crate) elements_max: u64,
    queue_index: usize,
    shape_index: usize,
}

/// Which task of a shape gets the shape's next turn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NextTurn {
    /// The same task has more elements to try.
    SameTask,
    /// The next task of the shape is tried.
    NextTask,
    /// The remaining tasks of the current run are skipped, because the run is at its parallel limit.
    NextRun,
    /// The shape gets no more turns until the backfill phase.
    InBackfill,
    /// The shape gets no more turns in this plan.
    SkipShape,
}

/// The tasks of one owner, or of all owners if fair share is off.
struct OwnerQueue {
    /// The owner's position in fair share, or `None` if this is the only queue.
    standing: Option<Standing>,
    /// The next task of each of the owner's shapes.
    shape_heads: BinaryHeap<Reverse<ShapeHead>>,
    /// The indices of the shapes that wait for the backfill phase.
    deferred_shapes: Vec<usize>,
}

/// The next task of an owner's queue. The order of the fields is the sort order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct QueueHead {
    /// The bits of the owner's load. Non-negative floats sort in the same order as their bits.
    load_bits: u64,
    next: ShapeHead,
    queue_index: usize,
}

/// The next task of a shape. The order of the fields is the sort order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ShapeHead {
    /// The task's estimated run time and timeout while the shortest tasks go first, otherwise zeros.
    run_time_rank: (u64, u64),
    task: QueuedTask,
    timeout_ms: u64,
    shape_index: usize,
}

impl<'a> Turns<'a> {
    /// Puts the shapes, which must be sorted by owner, into queue order.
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

    /// Returns the next turn of the current phase. The caller must pass the turn to
    /// [`Turns::finish`] before asking for another.
    pub(crate) fn next(&mut self, is_owed_a_lock: impl Fn(QueuedTask) -> bool) -> Option<Turn<'a>> {
        let by_load = *self.heads.first()?;
        let owed_a_lock = self
            .older_heads_sharing_a_lock(by_load.next.task, self.shape(by_load.next.shape_index))
            .filter(|head| is_owed_a_lock(head.next.task))
            .min_by_key(|head| head.next.task);

        let QueueHead { next, queue_index, .. } =
            self.heads.take(&owed_a_lock.unwrap_or(by_load))?;
        let popped = self.queues[queue_index].shape_heads.pop();
        debug_assert!(popped == Some(Reverse(next)), "the head of a queue is its first task");

        let ShapeHead { task, timeout_ms, shape_index, .. } = next;
        let shape = self.shape(shape_index);
        let elements_max =
            if owed_a_lock.is_some() { 1 } else { self.fair_turn_size(queue_index, shape) };
        let entry = QueueEntry { task, timeout_ms, shape };
        Some(Turn { entry, elements_max, queue_index, shape_index })
    }

    /// Returns how many elements an owner may place before its load reaches that of the next owner.
    fn fair_turn_size(&self, queue_index: usize, shape: &Shape) -> u64 {
        let Some(standing) = &self.queues[queue_index].standing else { return u64::MAX };
        let Some(next_owner) = self.heads.first() else { return u64::MAX };

        let next_load = f64::from_bits(next_owner.load_bits);
        let until_equal = standing.elements_until(next_load, element_size(shape));
        until_equal.max(TURN_MS_MIN / standing.usual_ms).max(1)
    }

    /// Ends a turn: adds the placed elements to the owner's load, and queues the shape's next task.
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

    /// Refills the queues with the shapes that were deferred to the backfill phase.
    pub(crate) fn begin_backfill(&mut self) {
        debug_assert!(self.heads.is_empty(), "backfill begins after all turns in queue order");
        for queue_index in 0..self.queues.len() {
            for shape_index in std::mem::take(&mut self.queues[queue_index].deferred_shapes) {
                self.push_next_task(queue_index, shape_index, None);
            }
            self.update_head(queue_index);
        }
    }

    /// Returns the older tasks of other owners that lose a lock if this turn places an element.
    pub(crate) fn overtaken_at_lock(&self, turn: Turn<'a>) -> impl Iterator<Item = QueuedTask> {
        self.older_heads_sharing_a_lock(turn.entry.task, turn.entry.shape)
            .map(|head| head.next.task)
    }

    /// Returns the heads of the queues whose next task is older than `task` and needs one of its locks.
    fn older_heads_sharing_a_lock(
        &self,
        task: QueuedTask,
        shape: &'a Shape,
    ) -> impl Iterator<Item = QueueHead> {
        let locks = Request::for_shape(shape).locks();
        // Most tasks need no locks, and their turns should not scan all owners.
        let heads = if locks.is_empty() { Default::default() } else { self.heads.iter() };

        heads.copied().filter(move |head| {
            let other_locks = Request::for_shape(self.shape(head.next.shape_index)).locks();
            head.next.task < task && locks.iter().any(|(name, _)| other_locks.get(name) > 0)
        })
    }

    /// Queues the shape's task that follows `previous`, or its first task if `previous` is `None`.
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

    /// Lets the first task of a queue compete for the next turn, at its owner's current load.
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

/// Returns the CPUs, memory and GPUs of one element of the shape.
fn element_size(shape: &Shape) -> Dominant {
    dominant(shape.wants, Demand::of(shape).counted())
}
