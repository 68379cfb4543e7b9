//! Random graphs, and their invariants: an element is placed only when its rule holds, ends without an
//! attempt only when the rule cannot hold, and waits only while that is open.
//!
//! This counts the ends of parents from the committed events, from scratch each time.

use std::collections::BTreeSet;

use model::job::graph::{Decision, Tally};
use model::{Element, JobSpec, ParentEnd, Rule, TaskSpec, TaskState};
use state_machine::Event;

use super::oracle::{Oracle, Run};
use super::profile::Profile;
use super::task::{self, Behaviour, OnSigterm};
use super::{MS, SECOND};
use crate::rng::Rng;

/// Longer than any outage, since the other invariants know nothing of this limit.
const FINALLY_TIMEOUT_MS: u64 = 3_000 * 86_400_000;

/// A job with two to six tasks that depend on earlier ones, and perhaps one to clean up.
pub(super) fn draw(rng: &mut Rng, profile: &Profile) -> JobSpec {
    let mut job = JobSpec { tasks: Vec::new(), ..task::draw_job(rng, profile) };
    for at in 0..rng.within(2, 6) {
        let mut task = task::draw_task(rng, profile, at);
        // The other invariants count deadlines from the submission.
        (task.pending_timeout_ms, task.total_timeout_ms) = (0, 0);
        let mut needs = Vec::new();
        for parent in &job.tasks {
            if rng.chance(400) {
                let is_paired = parent.array.is_some() && needs.is_empty() && rng.chance(500);
                task.array = if is_paired { parent.array } else { task.array };
                needs.push(format!("{}{}", parent.name, if is_paired { "[*]" } else { "" }));
            }
        }
        task.graph.needs = needs.into();
        if !task.graph.needs.is_empty() && rng.chance(600) {
            task.graph.rule = *rng.pick(&Rule::ALL).expect("there are rules");
        }
        task.graph.allow_failure = rng.chance(200);
        job.tasks.push(task);
    }
    if rng.chance(400) {
        let command = Behaviour::simple((MS, SECOND), OnSigterm::Dies).command();
        let mut task = TaskSpec { name: "clean".to_owned(), ..TaskSpec::new(command) };
        (task.graph.is_finally, task.resources.cpu_milli) = (true, 0);
        job.tasks.push(task);
        job.graph.finally_timeout_ms = FINALLY_TIMEOUT_MS;
    }
    job.graph.parallel_max = if rng.chance(200) { rng.within(1, 4) as u32 } else { 0 };
    job.graph.start_delay_ms = if rng.chance(150) { rng.within(1, 5_000) } else { 0 };
    job
}

impl Run {
    /// How these elements of the task at this position have ended; `None` until all have.
    fn end(&self, of: Element, task: usize, ordinals: std::ops::Range<u32>) -> Option<ParentEnd> {
        let spec = &self.spec.tasks[task];
        let element =
            |ordinal| Element { task: task as u32, index: spec.indices().index(ordinal), ..of };
        let states: Option<Vec<_>> =
            ordinals.map(|at| self.ended.get(&element(at)).copied()).collect();
        Some(ParentEnd::of(states?.into_iter(), spec.graph.allow_failure))
    }

    /// What the ends so far mean for an element.
    fn decision(&self, element: Element) -> Decision {
        let (tasks, spec) = (&self.spec.tasks, &self.spec.tasks[element.task as usize]);
        let whole = |task: usize| self.end(element, task, 0..tasks[task].indices().count());
        let has_open_tasks = || (0..self.spec.main_tasks()).any(|task| whole(task).is_none());
        if spec.graph.is_finally && (has_open_tasks() || !self.children.is_empty()) {
            return Decision::Wait;
        }
        let ends = spec.graph.parents().filter_map(|(name, is_element_wise)| {
            let parent = tasks.iter().position(|task| task.name == name)?;
            match spec.indices().ordinal(element.index).filter(|_| is_element_wise) {
                Some(ordinal) => self.end(element, parent, ordinal..ordinal + 1),
                None => whole(parent),
            }
        });
        spec.graph
            .rule
            .decide(spec.graph.needs.len() as u32, ends.fold(Tally::default(), Tally::with))
    }

    /// Whether the rule of an element has decided this final state.
    pub(super) fn is_decided(&self, element: Element, state: TaskState) -> bool {
        matches!(
            (self.decision(element), state),
            (Decision::Skip, TaskState::Skipped) | (Decision::Fail, TaskState::UpstreamFailed)
        )
    }
}

impl Oracle {
    /// Returns a description if an element is placed although its rule does not hold.
    pub(super) fn placed_against_rule(&self, element: Element) -> Option<String> {
        let decision = self.runs.get(&element.run)?.decision(element);
        (decision != Decision::Run)
            .then(|| format!("{element:?} is placed, but its rule says {decision:?}"))
    }

    /// Returns a description if an element waits although its rule has an answer, or a run has placed
    /// more than it may.
    pub(super) fn stalled_graph(&self, events: &[Event]) -> Option<String> {
        let changed = events.iter().filter_map(|event| match event {
            Event::AttemptEnded(ended) => Some(ended.attempt.element.run),
            Event::RunCreated { run }
            | Event::Assigned { run, .. }
            | Event::ElementsEnded { run, .. } => Some(*run),
            _ => None,
        });
        for id in changed.collect::<BTreeSet<_>>() {
            let Some(live) = self.state.run(id).filter(|run| run.spec.is_graph()) else { continue };
            let run = self.runs.get(&id)?;
            let placed: usize = live.tasks.iter().map(|task| task.live.len()).sum();
            if (1..placed).contains(&(run.spec.graph.parallel_max as usize)) {
                return Some(format!("run {id} has placed {placed} elements, more than it may"));
            }
            if self.state.time_ms() < live.earliest_start_ms()
                || self.state.run_ahead_of(id).is_some()
            {
                continue;
            }
            for ((of, spec), task) in live.tasks.iter().zip(&run.spec.tasks).zip(0..) {
                if live.awaits_approval(task) {
                    continue;
                }
                let mut blocked = of.blocked.iter().map(|at| Element {
                    run: id,
                    task,
                    index: spec.indices().index(at),
                });
                if let Some(element) =
                    blocked.find(|element| run.decision(*element) != Decision::Wait)
                {
                    return Some(format!("{element:?} waits although its rule has an answer"));
                }
            }
        }
        None
    }

    /// The number of elements that have run after their parents, and of those that a rule has ended.
    pub(super) fn decided_by_rules(&self) -> (u64, u64) {
        let has_parents = |element: &&Element| {
            self.runs
                .get(&element.run)
                .is_some_and(|run| !run.spec.tasks[element.task as usize].graph.needs.is_empty())
        };
        let ends = self.runs.values().flat_map(|run| run.ended.values());
        let not_run =
            ends.filter(|state| matches!(state, TaskState::Skipped | TaskState::UpstreamFailed));
        (self.placed.keys().filter(has_parents).count() as u64, not_run.count() as u64)
    }
}
