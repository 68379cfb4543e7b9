//! Finds the turns at a lock that go against the order of fair share: those of tasks that have been passed.

use std::collections::BTreeMap;

use model::{Counted, TaskPosition};
use state_machine::queue::QueuedTask;
use state_machine::{Shape, State};

use super::answer::Reason;
use super::context::Context;
use super::locks;

/// The oldest queued task of each owner, at one priority.
pub(super) struct NextTasks<'a> {
    state: &'a State,
    by_owner: BTreeMap<&'a str, (QueuedTask, &'a Shape)>,
}

impl<'a> NextTasks<'a> {
    pub(super) fn new(state: &'a State, priority: u32) -> NextTasks<'a> {
        let mut by_owner = BTreeMap::new();
        for (shape, tasks) in state.queue().shapes().filter(|(of, _)| of.priority.0 == priority) {
            let Some((task, _)) = tasks.next_by_age(None) else { continue };
            let next = by_owner.entry(&*shape.owner).or_insert((task, shape));
            if task < next.0 {
                *next = (task, shape);
            }
        }
        NextTasks { state, by_owner }
    }

    /// The other owners that wait, except those that have to let this task have a lock first.
    pub(super) fn rivals(&self, owner: &str, task: QueuedTask) -> impl Iterator<Item = &'a str> {
        let was_overtaken_at_lock = self.state.sharing().was_overtaken_at_lock(task);
        let passed =
            self.by_owner.get(owner).filter(|(next, _)| was_overtaken_at_lock && *next == task);
        let rivals = self.by_owner.iter().filter(move |(other, (next, shape))| {
            let yields = passed.is_some_and(|(_, passed_shape)| {
                task < *next && common_lock(passed_shape, locks_of(shape)).is_some()
            });
            **other != owner && !yields
        });
        rivals.map(|(other, _)| *other)
    }
}

impl Context<'_> {
    /// The reason for a task that must leave a lock to an older task of another owner, because that
    /// task has been overtaken before.
    pub(super) fn behind_passed_task(&self, task: TaskPosition) -> Option<Reason> {
        let state = &self.view.state;
        if !state.sharing().settings().fair_share {
            return None;
        }

        let spec = self.spec(task);
        let this_task = (self.resolved.run, task);
        let can_ever_start = |(run, at): QueuedTask| {
            state.run(run).is_some_and(|run| {
                let spec = &run.spec.tasks[at as usize];
                let fits = |(name, amount): (&str, u64)| {
                    amount.saturating_mul(spec.at_once()) <= state.locks().size(name)
                };
                spec.locks.iter().all(fits) && !self.is_in_nobodys_way(&run.spec, spec)
            })
        };

        let ((first, _), lock) = NextTasks::new(state, spec.priority)
            .by_owner
            .into_iter()
            .filter(|(owner, (next, _))| *owner != self.resolved.spec.owner && *next < this_task)
            .filter(|(_, (next, _))| {
                state.sharing().was_overtaken_at_lock(*next) && can_ever_start(*next)
            })
            .filter_map(|(_, (next, shape))| Some((next, common_lock(shape, &spec.locks)?)))
            .min()?;
        Some(locks::reason(state, spec, lock, Some(first)))
    }
}

fn locks_of(shape: &Shape) -> &Counted {
    static NONE: Counted = Counted::NONE;
    shape.requirements.as_ref().map_or(&NONE, |requirements| &requirements.locks)
}

fn common_lock<'a>(shape: &'a Shape, locks: &Counted) -> Option<&'a str> {
    locks_of(shape).iter().map(|(name, _)| name).find(|name| locks.get(name) > 0)
}
