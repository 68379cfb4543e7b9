//! Finds the ticks whose input has changed while their schedule, or its wait, was gone.
//!
//! Only a schedule that waits is told of such a change, and only the ledger outlasts a removal. So the runs are
//! compared when either returns: a tick is out of date if one that it waits for was repeated after it.

use std::collections::{BTreeMap, BTreeSet};

use history::History;
use model::definition::Upstream;
use model::{Hinted, JobDefinition, Refused, TickResult, TickState, instant};
use state_machine::Succession;
use state_machine::jobs::TickSpan;

use super::Ticks;
use super::downstream::Node;
use super::past::LastRuns;
use crate::jobs::FoundJob;
use crate::view::View;

/// The longest chain of schedules that return together through which a change is followed.
const DEPTH_MAX: usize = 64;

/// Refuses a version that brings back a wait for a job whose ticks were repeated without it.
///
/// A wait that the job has never had says nothing about its past.
pub fn check_returning_waits(
    view: &View,
    history: &History,
    later: &JobDefinition,
) -> Result<(), Refused> {
    let before = FoundJob::before(view, later);
    let Some(found) = before.filter(|found| *found.job.owner == *later.job.owner) else {
        return Ok(());
    };
    let returns = |one: &&Upstream| {
        !found.version.upstream.contains(&one.job)
            && found.job.versions.iter().any(|version| version.upstream.contains(&one.job))
    };

    let earlier = &found.definition.schedules;
    let succession = Succession::new(earlier, &later.schedules, view.state.level());
    for (position, spec) in later.schedules.iter().enumerate() {
        let returning = Vec::from_iter(spec.wait_for.iter().filter(returns).cloned());
        if let Some(at) = succession.predecessor(position)
            && !returning.is_empty()
        {
            require_current(&Ticks::new(view, history, &found, at)?, &returning)?;
        }
    }
    Ok(())
}

/// Refuses if a tick counts as succeeded although one that it would wait for was repeated after it.
fn require_current(ticks: &Ticks<'_>, wait_for: &[Upstream]) -> Result<(), Refused> {
    let runs = ticks.last_runs();
    for (found, position) in ticks.awaited_schedules(wait_for) {
        let upstream = Ticks::new(ticks.view, ticks.history, &found, position)?;
        let mut outdated = ticks.overtaken(&runs, &upstream);
        outdated.retain(|at_ms| {
            let result = ticks.states.results.result(*at_ms);
            matches!(result, Some(TickResult::Succeeded | TickResult::Settled))
        });
        let Some((first_ms, last_ms)) = outdated.first().zip(outdated.last()) else { continue };

        let [from, to] = [*first_ms, *last_ms].map(instant::rfc3339_seconds);
        let label = ticks.found.label(ticks.position);
        let awaited = found.label(position);
        return Err(Refused::Conflict(Hinted::new(
            format!(
                "`{label}` would wait for `{awaited}` again, which has run again since the tick of {from} used its data"
            ),
            format!(
                "run `windlass schedule backfill {label} --from {from} --to {to} --downstream` first, and apply when it has ended"
            ),
        )));
    }
    Ok(())
}

impl Ticks<'_> {
    /// The ticks that ran before the schedule was removed, on data that has changed since.
    pub(super) fn stale_on_return(&self) -> BTreeSet<u64> {
        self.stale_from_before(&mut BTreeMap::new(), 0)
    }

    /// The same. `known` has the answers for other schedules, which can be reached in several ways.
    fn stale_from_before(
        &self,
        known: &mut BTreeMap<Node, BTreeSet<u64>>,
        depth: usize,
    ) -> BTreeSet<u64> {
        let node = (self.found.id.clone(), self.position);
        let spec = &self.found.definition.schedules[self.position];
        if let Some(stale) = known.get(&node) {
            return stale.clone();
        }
        if spec.wait_for.is_empty() || self.states.known_after_ms == 0 || depth > DEPTH_MAX {
            return BTreeSet::new();
        }
        let mut runs = self.last_runs();
        runs.retain(|_, last| last.decided_ms < self.schedule.first_applied_ms);
        if runs.is_empty() {
            return BTreeSet::new();
        }

        let mut stale = BTreeSet::new();
        for (found, position) in self.awaited_schedules(&spec.wait_for) {
            let Ok(upstream) = Ticks::new(self.view, self.history, &found, position) else {
                continue;
            };
            stale.extend(self.overtaken(&runs, &upstream));

            let mut stale_upstream = upstream.stale_from_before(known, depth + 1);
            let spans =
                upstream.states.results.iter().filter(|span| span.result == TickResult::Stale);
            stale_upstream.extend(spans.copied().flat_map(TickSpan::ticks));
            stale.extend(self.waiting_for(&upstream, &stale_upstream, self.schedule.until_ms));
        }

        if spec.wait_for.iter().any(|one| one.is_own(&self.found.id, &spec.name)) {
            for ((previous_ms, previous), (at_ms, last)) in runs.iter().zip(runs.iter().skip(1)) {
                if stale.contains(previous_ms) || (previous.is_repeat && previous.run > last.run) {
                    stale.insert(*at_ms);
                }
            }
        }
        stale.retain(|at_ms| runs.contains_key(at_ms));
        known.insert(node, stale.clone());
        stale
    }

    /// Its ticks whose runs are older than the repeat of a tick that they wait for.
    fn overtaken(&self, runs: &LastRuns, upstream: &Ticks<'_>) -> BTreeSet<u64> {
        let mut overtaken = BTreeSet::new();
        for (at_ms, repeat) in upstream.last_runs() {
            // The repair of a failed tick makes the others stale by itself.
            let state = upstream.states.results.result(at_ms).map(TickResult::state);
            if !repeat.is_repeat || state == Some(TickState::Failed) {
                continue;
            }
            let waiting =
                self.waiting_for(upstream, &BTreeSet::from([at_ms]), self.schedule.until_ms);
            let is_older = |ms: &u64| runs.get(ms).is_some_and(|last| last.run < repeat.run);
            overtaken.extend(waiting.into_iter().filter(is_older));
        }
        overtaken
    }

    /// The other schedules that a list names, each as its job and its position.
    fn awaited_schedules(&self, wait_for: &[Upstream]) -> Vec<(FoundJob, usize)> {
        let mut awaited = Vec::new();
        for one in wait_for.iter().filter(|one| !one.is_own(&self.found.id, &self.schedule.name)) {
            let Ok(found) = FoundJob::find(self.view, &one.job, None) else { continue };
            for (position, spec) in found.definition.schedules.iter().enumerate() {
                if one.includes(&spec.name) {
                    awaited.push((found.clone(), position));
                }
            }
        }
        awaited
    }
}
