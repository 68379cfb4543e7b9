//! The order in which a plan looks at the tasks of one priority.
//!
//! Each owner has a line of tasks, the older runs first, and the owner with the lowest load has the
//! next turn. Without fair share there is one line for all. Behind a task that does not fit, each line
//! goes on with its shortest tasks.

use std::collections::BTreeSet;
use std::ops::Bound;

use machine::queue::{QueuedTask, QueuedTasks};
use machine::sharing::{Dominant, dominant};
use machine::{Demand, Shape};

use super::standing::Standing;

/// A turn places at least this much work, in milliseconds. Short tasks that alternated one by one
/// would each need a pick and an assignment of their own.
const TURN_MS_MIN: u64 = 20;

/// The next task of a shape: its timeout if the shortest go first, the task, and the shape's position.
type Next = (u64, QueuedTask, usize);

struct Line {
    standing: Option<Standing>,
    next: BTreeSet<Next>,
}

pub(super) struct Turns<'a> {
    shapes: Vec<(&'a Shape, &'a QueuedTasks)>,
    lines: Vec<Line>,
    /// The lines with tasks, by the bits of their load and by their next task.
    order: BTreeSet<(u64, Next, usize)>,
    is_shortest_first: bool,
}

/// One task's turn.
#[derive(Clone, Copy)]
pub(super) struct Turn<'a> {
    pub(super) shape: &'a Shape,
    pub(super) task: QueuedTask,
    /// All tasks of the shape.
    pub(super) tasks: &'a QueuedTasks,
    /// How many elements it may place before it is another owner's turn.
    pub(super) most: u64,
    position: (usize, usize),
}

/// How a shape goes on after a turn.
pub(super) enum Then {
    /// With the same task.
    Again,
    /// With the first task behind this one.
    Behind(QueuedTask),
    /// Not at all.
    Done,
}

impl<'a> Turns<'a> {
    /// `shapes` are ordered by owner. `standing` is `None` if owners do not take turns.
    pub(super) fn new(
        shapes: Vec<(&'a Shape, &'a QueuedTasks)>,
        standing: impl Fn(&str) -> Option<Standing>,
    ) -> Turns<'a> {
        let is_shared =
            shapes.first().map(|first| &first.0.owner) != shapes.last().map(|last| &last.0.owner);
        let mut lines: Vec<Line> = Vec::new();
        for (at, (shape, tasks)) in shapes.iter().enumerate() {
            if at == 0 || lines[0].standing.is_some() && shapes[at - 1].0.owner != shape.owner {
                let standing = is_shared.then(|| standing(&shape.owner)).flatten();
                lines.push(Line { standing, next: BTreeSet::new() });
            }
            let line = lines.len() - 1;
            lines[line].next.extend(tasks.get_min().map(|task| (0, *task, at)));
        }
        let mut turns = Turns { shapes, lines, order: BTreeSet::new(), is_shortest_first: false };
        (0..turns.lines.len()).for_each(|line| turns.enter(line));
        turns
    }

    /// Takes the next turn, which has to be given back with [`Turns::end`].
    pub(super) fn next(&mut self) -> Option<Turn<'a>> {
        let (_, (_, task, at), line) = self.order.pop_first()?;
        self.lines[line].next.pop_first();
        let (shape, tasks) = self.shapes[at];
        let most = match (&self.lines[line].standing, self.order.first()) {
            (Some(own), Some((other, ..))) => {
                let until_other = own.elements_until(f64::from_bits(*other), size(shape));
                until_other.max(TURN_MS_MIN / own.usual_ms).max(1)
            }
            _ => u64::MAX,
        };
        Some(Turn { shape, task, tasks, most, position: (line, at) })
    }

    /// Ends a turn that has placed `count` elements.
    pub(super) fn end(&mut self, turn: Turn<'a>, count: u64, then: Then) {
        let (line, at) = turn.position;
        let next = match then {
            Then::Again => Some(&turn.task),
            Then::Behind(last) => {
                turn.tasks.range((Bound::Excluded(last), Bound::Unbounded)).next()
            }
            Then::Done => None,
        };
        let next = next.map(|task| (self.rank(at), *task, at));
        self.lines[line].next.extend(next);
        self.lines[line].standing.iter_mut().for_each(|own| own.place(size(turn.shape), count));
        self.enter(line);
    }

    /// From now on, the tasks with the shortest timeouts go first in each line.
    pub(super) fn shortest_first(&mut self) {
        if std::mem::replace(&mut self.is_shortest_first, true) {
            return;
        }
        self.order.clear();
        for line in 0..self.lines.len() {
            let next =
                self.lines[line].next.iter().map(|(_, task, at)| (self.rank(*at), *task, *at));
            self.lines[line].next = next.collect();
            self.enter(line);
        }
    }

    /// Tasks with locks stay in the order of their runs, in which they get them.
    fn rank(&self, at: usize) -> u64 {
        let shape = self.shapes[at].0;
        let has_locks = shape.requirements.as_ref().is_some_and(|wanted| !wanted.locks.is_empty());
        let timeout_ms = shape.timeout_ms.filter(|_| !has_locks).unwrap_or(u64::MAX);
        if self.is_shortest_first { timeout_ms } else { 0 }
    }

    fn enter(&mut self, at: usize) {
        let line = &self.lines[at];
        let load = line.standing.map_or(0.0, |standing| standing.load());
        self.order.extend(line.next.first().map(|next| (load.to_bits(), *next, at)));
    }
}

fn size(shape: &Shape) -> Dominant {
    dominant(shape.wants, Demand::of(shape).counted())
}
