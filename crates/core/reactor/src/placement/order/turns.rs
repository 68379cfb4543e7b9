//! The order in which a plan looks at the tasks of one priority.
//!
//! Each owner has a line of tasks, the older runs first, and the owner with the lowest load has the
//! next turn. Without fair share there is one line for all. Shapes that could only use room which is
//! kept for another task have a second round, in which each line goes on with its shortest tasks.
//!
//! Locks are no part of the load, so an owner with a low load could keep one from the others for ever.
//! A task that has been passed for a lock once therefore goes before the next task that would pass it.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use state_machine::queue::{QueuedTask, QueuedTasks};
use state_machine::sharing::{Dominant, dominant};
use state_machine::{Demand, Shape};

use crate::placement::order::standing::Standing;
use crate::placement::place::draft::Queued;
use crate::placement::request::Request;

/// A turn places at least this much work, in milliseconds. Short tasks that alternated one by one
/// would each need a pick and an assignment of their own.
const TURN_MS_MIN: u64 = 20;

/// The next task of a shape.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Next {
    /// Its guess and its timeout, if the shortest go first.
    rank: (u64, u64),
    task: QueuedTask,
    timeout_ms: u64,
    /// The position of its shape.
    at: usize,
}

struct Line {
    standing: Option<Standing>,
    next: BinaryHeap<Reverse<Next>>,
    /// The positions of the shapes for the second round.
    later: Vec<usize>,
}

pub(crate) struct Turns<'a> {
    shapes: Vec<(&'a Shape, &'a QueuedTasks)>,
    lines: Vec<Line>,
    /// The lines with tasks, by the bits of their load and by their next task.
    order: BTreeSet<(u64, Next, usize)>,
    /// While the shortest go first, the guess for each shape.
    guesses_ms: Option<Vec<u64>>,
}

/// One task's turn.
#[derive(Clone, Copy)]
pub(crate) struct Turn<'a> {
    pub(crate) queued: Queued<'a>,
    /// How many elements it may place before it is another owner's turn.
    pub(crate) most: u64,
    position: (usize, usize),
}

/// How a shape goes on after a turn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Then {
    /// With the same task.
    Again,
    /// With the next task.
    Next,
    /// With the first task of the next run.
    NextRun,
    /// In the second round.
    Later,
    /// Not at all.
    Done,
}

impl<'a> Turns<'a> {
    /// `shapes` are ordered by owner. `standing` is `None` if owners do not take turns.
    pub(crate) fn new(
        shapes: Vec<(&'a Shape, &'a QueuedTasks)>,
        standing: impl Fn(&str) -> Option<Standing>,
    ) -> Turns<'a> {
        let is_shared =
            shapes.first().map(|first| &first.0.owner) != shapes.last().map(|last| &last.0.owner);
        let mut lines: Vec<Line> = Vec::new();
        for (at, (shape, tasks)) in shapes.iter().enumerate() {
            if at == 0 || lines[0].standing.is_some() && shapes[at - 1].0.owner != shape.owner {
                let standing = is_shared.then(|| standing(&shape.owner)).flatten();
                lines.push(Line { standing, next: BinaryHeap::new(), later: Vec::new() });
            }
            let first = tasks.next_by_age(None).map(|(task, timeout_ms)| Next {
                rank: (0, 0),
                task,
                timeout_ms,
                at,
            });
            let line = lines.len() - 1;
            lines[line].next.extend(first.map(Reverse));
        }
        let mut turns = Turns { shapes, lines, order: BTreeSet::new(), guesses_ms: None };
        (0..turns.lines.len()).for_each(|line| turns.enter(line));
        turns
    }

    /// Takes the next turn of this round, which has to be given back with [`Turns::end`].
    pub(crate) fn next(&mut self, was_passed: impl Fn(QueuedTask) -> bool) -> Option<Turn<'a>> {
        let first = *self.order.first()?;
        let passed = self
            .older_with_lock(first.1.task, self.shapes[first.1.at].0)
            .filter(|(_, next, _)| was_passed(next.task))
            .min_by_key(|(_, next, _)| next.task);
        let (_, Next { task, timeout_ms, at, .. }, line) =
            self.order.take(&passed.unwrap_or(first))?;
        self.lines[line].next.pop();
        let shape = self.shapes[at].0;
        let most = match (&self.lines[line].standing, self.order.first()) {
            _ if passed.is_some() => 1,
            (Some(own), Some((other, ..))) => {
                let until_other = own.elements_until(f64::from_bits(*other), size(shape));
                until_other.max(TURN_MS_MIN / own.usual_ms).max(1)
            }
            _ => u64::MAX,
        };
        Some(Turn { queued: Queued { task, timeout_ms, shape }, most, position: (line, at) })
    }

    /// The tasks that this turn passes for a lock, if it places anything.
    pub(crate) fn passed_by(&self, turn: Turn<'a>) -> impl Iterator<Item = QueuedTask> {
        self.older_with_lock(turn.queued.task, turn.queued.shape).map(|(_, next, _)| next.task)
    }

    /// The lines whose next task is older than this one, and needs one of its locks.
    fn older_with_lock(
        &self,
        task: QueuedTask,
        shape: &'a Shape,
    ) -> impl Iterator<Item = (u64, Next, usize)> {
        let locks = Request::one(shape).locks();
        let lines = (!locks.is_empty()).then_some(&self.order).into_iter().flatten();
        lines.copied().filter(move |(_, next, _)| {
            let other = Request::one(self.shapes[next.at].0).locks();
            next.task < task && locks.iter().any(|(name, _)| other.get(name) > 0)
        })
    }

    /// Ends a turn that has placed `count` elements.
    pub(crate) fn end(&mut self, turn: Turn<'a>, count: u64, then: Then) {
        let (line, at) = turn.position;
        let Queued { task, timeout_ms, shape } = turn.queued;
        let last = if then == Then::NextRun { (task.0, u32::MAX) } else { task };
        let next = match then {
            Then::Again => Some(self.ranked(at, (task, timeout_ms))),
            Then::Next | Then::NextRun => self.after(at, Some((last, timeout_ms))),
            Then::Later | Then::Done => None,
        };
        let own = &mut self.lines[line];
        own.next.extend(next.map(Reverse));
        own.later.extend((then == Then::Later).then_some(at));
        own.standing.iter_mut().for_each(|own| own.place(size(shape), count));
        self.enter(line);
    }

    /// Begins the second round. With a guess for each shape, the shortest tasks go first.
    pub(crate) fn begin_second_round(&mut self, guess_ms: Option<impl Fn(&Shape) -> u64>) {
        self.guesses_ms = guess_ms.map(|guess_ms| {
            let mut all = vec![0; self.shapes.len()];
            self.lines
                .iter()
                .flat_map(|line| &line.later)
                .for_each(|at| all[*at] = guess_ms(self.shapes[*at].0));
            all
        });
        for line in 0..self.lines.len() {
            let later = std::mem::take(&mut self.lines[line].later);
            self.lines[line].next =
                later.into_iter().filter_map(|at| self.after(at, None)).map(Reverse).collect();
            self.enter(line);
        }
    }

    fn after(&self, at: usize, last: Option<(QueuedTask, u64)>) -> Option<Next> {
        let tasks = self.shapes[at].1;
        let next = match self.guesses_ms {
            Some(_) => tasks.next_by_timeout(last),
            None => tasks.next_by_age(last.map(|(task, _)| task)),
        };
        Some(self.ranked(at, next?))
    }

    fn ranked(&self, at: usize, (task, timeout_ms): (QueuedTask, u64)) -> Next {
        let rank =
            self.guesses_ms.as_ref().map_or((0, 0), |all| (all[at].min(timeout_ms), timeout_ms));
        Next { rank, task, timeout_ms, at }
    }

    fn enter(&mut self, at: usize) {
        let line = &self.lines[at];
        let load = line.standing.map_or(0.0, |standing| standing.load());
        self.order.extend(line.next.peek().map(|next| (load.to_bits(), next.0, at)));
    }
}

fn size(shape: &Shape) -> Dominant {
    dominant(shape.wants, Demand::of(shape).counted())
}
