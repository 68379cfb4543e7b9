//! Estimates typical times from history: how long an element runs, and how fast the queue moves.

use history::{AttemptFact, ElementRecord, RunFilter, RunHead, StateSet};
use model::{RangeSet, RunId, TaskPosition, TaskState};
use proto::api::Usual;

use super::context::Context;
use crate::facts::command;

/// Number of earlier runs searched for similar ones.
const RUNS_MAX: usize = 500;
/// Number of similar runs whose attempts are examined.
const SIMILAR_MAX: usize = 20;
/// Number of elements examined per run.
const ELEMENTS_MAX: u32 = 16;
/// The period over which the speed of the queue is measured, in milliseconds.
const RECENT_MS: u64 = 600_000;
/// With fewer finished runs in that period there is no estimate.
const RECENT_MIN: usize = 3;

impl Context<'_> {
    /// Typical times for elements of a task with `ahead` elements to be placed before it. `None` if
    /// history contains nothing relevant.
    pub(super) fn usual(&self, task: TaskPosition, ahead: Option<u64>) -> Option<Usual> {
        let name = &self.resolved.spec.name;
        let own_command = command(&self.resolved.spec);
        let filter =
            RunFilter { name: (!name.is_empty()).then(|| name.clone()), ..RunFilter::default() };
        let heads = self.history.list(&filter, RunId(u64::MAX), RUNS_MAX).heads;
        let is_similar = |head: &&RunHead| {
            let profile = &head.profile;
            profile.counts.len() > task as usize
                && (!name.is_empty() || profile.command == own_command)
        };
        let mut run_times: Vec<u64> = (heads.iter().filter(is_similar).take(SIMILAR_MAX))
            .flat_map(|head| self.run_times(head.run, task))
            .collect();
        run_times.sort_unstable();
        let run_ms = run_times.get(run_times.len() / 2).copied().unwrap_or(0);
        let wait_ms = ahead.and_then(|ahead| self.wait_ms(ahead));
        let usual = Usual { attempts: run_times.len() as u64, run_ms, wait_ms };
        (usual.attempts > 0 || usual.wait_ms.is_some()).then_some(usual)
    }

    /// The run times of the first elements of an earlier run.
    fn run_times(&self, run: RunId, task: TaskPosition) -> Vec<u64> {
        let first = RangeSet::from_iter([0..=ELEMENTS_MAX - 1]);
        let succeeded: StateSet = [TaskState::Succeeded].into_iter().collect();
        let ran = |fact: &AttemptFact| {
            let outcome = &fact.outcome;
            (outcome.started_us > 0 && fact.state == Some(TaskState::Succeeded))
                .then(|| outcome.ended_us.saturating_sub(outcome.started_us) / 1000)
        };
        let records = self.history.elements(run, task, &first, succeeded);
        let ran = records.filter_map(|records| match records {
            ElementRecord::Attempt(fact) => ran(&fact),
            _ => None,
        });
        ran.take(ELEMENTS_MAX as usize).collect()
    }

    /// The time that `ahead` elements take at the rate at which elements ended recently.
    fn wait_ms(&self, ahead: u64) -> Option<u64> {
        let now_ms = self.conditions.now_ms;
        let heads = self.history.list(&RunFilter::default(), RunId(u64::MAX), RUNS_MAX).heads;
        let recent: Vec<_> =
            heads.iter().filter(|head| head.ended_ms.saturating_add(RECENT_MS) > now_ms).collect();
        if recent.len() < RECENT_MIN {
            return None;
        }
        let first_ms = recent.iter().map(|head| head.ended_ms).min()?;
        let ended: u64 = recent.iter().map(|head| head.profile.elements).sum();
        let span_ms = now_ms.saturating_sub(first_ms).max(1);
        let wait = u128::from(ahead) * u128::from(span_ms) / u128::from(ended.max(1));
        u64::try_from(wait).ok()
    }
}
