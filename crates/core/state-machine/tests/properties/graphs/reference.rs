//! A naive model of a graph, which applies the documented rules from scratch after every step.
//!
//! It shares no code with the state machine. It learns only how attempts have ended, and what was asked for.

use model::{Rule, TaskState};

/// A task of a random graph. Its parents come before it.
#[derive(Clone, Debug)]
pub(super) struct Task {
    /// Each parent, and whether it is needed element by element.
    pub(super) parents: Vec<(usize, bool)>,
    pub(super) rule: Rule,
    pub(super) elements: usize,
    pub(super) allow_failure: bool,
    pub(super) is_finally: bool,
    pub(super) needs_approval: bool,
    /// It is skipped unless this parent has succeeded.
    pub(super) only_after: Option<usize>,
    pub(super) retries: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Waiting,
    /// It is queued, or on a node.
    Released,
    Ended(TaskState),
}

#[derive(Clone, Debug)]
pub(super) struct Reference {
    pub(super) tasks: Vec<Task>,
    pub(super) stages: Vec<Vec<Stage>>,
    pub(super) approved: Vec<bool>,
}

pub(super) fn is_failure(state: TaskState) -> bool {
    state != TaskState::Succeeded && state != TaskState::Skipped
}

impl Reference {
    pub(super) fn new(tasks: Vec<Task>) -> Reference {
        let stages = tasks.iter().map(|task| vec![Stage::Waiting; task.elements]).collect();
        Reference { approved: vec![false; tasks.len()], tasks, stages }
    }

    /// The final states of a task, or of one of its elements; `None` until all have one.
    pub(super) fn ends(&self, task: usize, only: Option<usize>) -> Option<Vec<TaskState>> {
        let stages = &self.stages[task];
        let state =
            |stage: &Stage| if let Stage::Ended(state) = stage { Some(*state) } else { None };
        only.map_or(&stages[..], |at| &stages[at..=at]).iter().map(state).collect()
    }

    /// Ends the waiting elements of the tasks that `is_named` selects.
    pub(super) fn cancel(&mut self, is_named: impl Fn(usize, &Task, usize) -> bool) {
        for (task, stages) in self.stages.iter_mut().enumerate() {
            for (at, stage) in stages.iter_mut().enumerate() {
                if *stage == Stage::Waiting && is_named(task, &self.tasks[task], at) {
                    *stage = Stage::Ended(TaskState::Canceled);
                }
            }
        }
    }

    /// Decides all that can be decided.
    pub(super) fn evaluate(&mut self) {
        for task in 0..self.tasks.len() {
            for at in 0..self.tasks[task].elements {
                let is_held_up = self.tasks[task].needs_approval && !self.approved[task];
                match (self.stages[task][at], self.decide(task, at)) {
                    (Stage::Waiting, Stage::Released) if is_held_up => {}
                    (Stage::Waiting, stage) => self.stages[task][at] = stage,
                    _ => {}
                }
            }
        }
    }

    fn decide(&self, task: usize, at: usize) -> Stage {
        let of = &self.tasks[task];
        let mut main = (0..self.tasks.len()).filter(|task| !self.tasks[*task].is_finally);
        if of.is_finally && main.any(|task| self.ends(task, None).is_none()) {
            return Stage::Waiting;
        }
        match (self.by_rule(of, at), of.only_after.map(|parent| self.ends(parent, None))) {
            (Stage::Released, Some(None)) => Stage::Waiting,
            (Stage::Released, Some(Some(ends)))
                if ends.iter().copied().any(is_failure)
                    || !ends.contains(&TaskState::Succeeded) =>
            {
                Stage::Ended(TaskState::Skipped)
            }
            (stage, _) => stage,
        }
    }

    fn by_rule(&self, task: &Task, at: usize) -> Stage {
        // How many parents are open, count as a success, have failed, and have failed without leave.
        let (mut open, mut good, mut failed, mut fatal) = (0, 0, 0, 0);
        for &(parent, is_element_wise) in &task.parents {
            let Some(ends) = self.ends(parent, is_element_wise.then_some(at)) else {
                open += 1;
                continue;
            };
            let has_failed = ends.iter().copied().any(is_failure);
            let is_allowed = self.tasks[parent].allow_failure;
            failed += usize::from(has_failed);
            fatal += usize::from(has_failed && !is_allowed);
            good += usize::from(if has_failed {
                is_allowed
            } else {
                ends.contains(&TaskState::Succeeded)
            });
        }
        let all = task.parents.len();
        let (holds, may_hold) = match task.rule {
            Rule::AllSuccess => (good == all, good + open == all),
            Rule::AllDone | Rule::Always => (open == 0, true),
            Rule::AllFailed => (failed == all, failed + open == all),
            Rule::AnySuccess => (good > 0, open > 0),
            Rule::AnyFailed => (failed > 0, open > 0),
            Rule::NoneFailed => (open + fatal == 0, fatal == 0),
        };
        let asks_for_success =
            matches!(task.rule, Rule::AllSuccess | Rule::AnySuccess | Rule::NoneFailed);
        match (holds, may_hold) {
            (true, _) => Stage::Released,
            (_, true) => Stage::Waiting,
            _ if asks_for_success && fatal > 0 => Stage::Ended(TaskState::UpstreamFailed),
            _ => Stage::Ended(TaskState::Skipped),
        }
    }

    /// The graph of a rerun from this task: it, everything that depends on it and `finally` wait again.
    pub(super) fn rerun_from(&self, first: usize) -> Reference {
        let mut again = Reference::new(self.tasks.clone());
        let mut is_repeated = Vec::new();
        for (at, task) in self.tasks.iter().enumerate() {
            let follows = task.parents.iter().any(|(parent, _)| is_repeated[*parent]);
            is_repeated.push(at == first || follows || task.is_finally);
            if !is_repeated[at] {
                again.stages[at].clone_from(&self.stages[at]);
            }
        }
        again
    }
}
