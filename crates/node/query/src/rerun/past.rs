//! Reads from history how the elements of a run have ended, also those that it carried over.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use history::{AttemptFact, ElementRecord, History, Lookup, StateSet};
use model::{Missing, Outcome, RangeSet, Refused, RunId, TaskPosition, TaskState};
use prost::Message;
use proto::record;
use state_machine::{Run, TaskResults};

use crate::Resolved;

/// Maximum length of a chain of reruns that carried over results from one another.
const RERUN_CHAIN_MAX: usize = 1_000;

/// The elements of one task by final state.
#[derive(Debug, Default)]
pub(crate) struct FinalStates(BTreeMap<TaskState, RangeSet>);

/// The results of earlier runs. Reading them may take long.
pub(crate) struct Past<'a> {
    history: &'a History,
    kept: OnceCell<record::EndedResults>,
}

/// Elements whose records were in a run that history no longer has.
pub(super) struct Gone {
    run: RunId,
    ordinals: RangeSet,
}

impl Gone {
    /// The refusal of a rerun of `run` that cannot do without them.
    pub(super) fn refusal(&self, run: RunId) -> Refused {
        Refused::not_found(
            Missing::Run,
            format!(
                "run {run} carried over results of run {}, which is no longer in history, so it is unknown what is left to repeat; submit the job again with `windlass run`",
                self.run
            ),
        )
    }
}

/// A run, and the one whose results it has carried over.
#[derive(Clone, Copy)]
struct Chain {
    run: RunId,
    older: Option<RunId>,
}

fn chain_of(resolved: &Resolved) -> Chain {
    Chain { run: resolved.run, older: resolved.ended.as_ref().and_then(crate::rerun_of) }
}

impl Past<'_> {
    /// The past of a single run.
    pub(crate) fn new(history: &History) -> Past<'_> {
        Past { history, kept: OnceCell::new() }
    }

    /// The final states of all elements of a task.
    pub(crate) fn final_states(
        &self,
        resolved: &Resolved,
        task: TaskPosition,
    ) -> Result<FinalStates, Refused> {
        let mut final_states = FinalStates::default();
        let all = resolved.spec.tasks[task as usize].ordinals(None);
        let counts =
            resolved.ended.as_ref().and_then(|head| head.profile.counts.get(task as usize));
        if let Some([(state, _)]) = counts.map(Vec::as_slice) {
            return Ok(FinalStates([(*state, all)].into()));
        }
        let gone = self.visit_ends(chain_of(resolved), task, all, false, |found, state, _| {
            final_states.add(state, &found);
        })?;
        let Some(gone) = gone else { return Ok(final_states) };
        // The counts of the run tell how the others have ended, if they have all ended alike.
        let found = |state| final_states.0.get(state).map_or(0, RangeSet::len);
        let open = counts.into_iter().flatten().filter(|(state, count)| found(state) < *count);
        let [(state, _)] = open.copied().collect::<Vec<_>>()[..] else {
            return Err(gone.refusal(resolved.run));
        };
        final_states.add(state, &gone.ordinals);
        Ok(final_states)
    }

    /// The final states of those elements of a task that have ended in a run which is still in the state.
    pub(crate) fn final_states_so_far(
        &self,
        id: RunId,
        run: &Run,
        task: TaskPosition,
    ) -> Result<FinalStates, Refused> {
        let all = run.spec.tasks[task as usize].ordinals(None);
        let ended = run.tasks[task as usize].ended_among(&all);
        let mut final_states = FinalStates::default();
        let chain = Chain { run: id, older: run.rerun_of };
        let gone = self.visit_ends(chain, task, ended, false, |found, state, _| {
            final_states.add(state, &found);
        })?;
        gone.map_or(Ok(final_states), |gone| Err(gone.refusal(id)))
    }

    /// What other tasks needed of a task of a rerun, as it was kept when the rerun ended; `None` if
    /// an older version has ended it.
    pub(super) fn kept_results(
        &self,
        resolved: &Resolved,
        task: TaskPosition,
    ) -> Option<TaskResults> {
        let kept = self.kept.get_or_init(|| match self.history.job(resolved.run) {
            Lookup::Found(bytes) => record::EndedResults::decode(&*bytes).unwrap_or_default(),
            Lookup::NotFound | Lookup::Damaged => record::EndedResults::default(),
        });
        let of_task = || kept.tasks.get(&task).cloned().unwrap_or_default();
        TaskResults::from_message(&kept.is_kept.then(of_task)?).ok()
    }

    /// The failure of one element that did not succeed.
    pub(super) fn failure(
        &self,
        resolved: &Resolved,
        task: TaskPosition,
        ordinal: u32,
    ) -> Result<record::Failure, Refused> {
        let mut failure = record::Failure {
            ordinal,
            exit_code: Outcome::CANCELED_EXIT_CODE,
            summary: String::new(),
        };

        let ordinals = RangeSet::from_iter([ordinal..=ordinal]);
        let gone = self.visit_ends(
            chain_of(resolved),
            task,
            ordinals,
            false,
            |_, state, entry| match entry {
                Some(ElementRecord::Attempt(attempt)) => {
                    failure.exit_code = attempt.outcome.failure_code(state);
                    failure.summary = format!("{state}: {}", attempt.outcome.describe());
                }
                Some(ElementRecord::Ended(_, end)) => {
                    let summary = format!("{state}: {}", end.because.reason);
                    failure.exit_code = crate::code_without_attempt(state);
                    failure.summary = summary.trim_end_matches([':', ' ']).to_owned();
                }
                Some(ElementRecord::Damaged(_)) | None => {}
            },
        )?;

        if let Some(Gone { run, .. }) = gone {
            failure.exit_code = 1;
            failure.summary =
                format!("did not succeed in run {run}, which is no longer in history");
        }
        Ok(failure)
    }

    /// Calls `visit` with the last attempt of each of these elements that had one.
    pub(super) fn visit_last_attempts(
        &self,
        resolved: &Resolved,
        task: TaskPosition,
        elements: &FinalStates,
        mut visit: impl FnMut(&AttemptFact),
    ) -> Result<Option<Gone>, Refused> {
        let ordinals = elements.0.values().flat_map(RangeSet::ranges).collect();
        self.visit_ends(chain_of(resolved), task, ordinals, true, |_, _, entry| {
            if let Some(ElementRecord::Attempt(attempt)) = entry {
                visit(attempt);
            }
        })
    }

    /// The last checkpoint of each of these elements that has one, in the run in which it has ended.
    pub(super) fn last_checkpoints(
        &self,
        resolved: &Resolved,
        task: TaskPosition,
        mut remaining: RangeSet,
    ) -> Result<BTreeMap<u32, proto::job::Artifacts>, Refused> {
        let mut checkpoints = BTreeMap::new();
        let Chain { mut run, mut older } = chain_of(resolved);
        for _ in 0..RERUN_CHAIN_MAX {
            if remaining.is_empty() {
                break;
            }
            for entry in self.history.elements(run, task, &remaining, StateSet::ANY) {
                if let ElementRecord::Attempt(attempt) = entry
                    && let Some(stored) = attempt.outcome.results.checkpoint.as_deref()
                {
                    checkpoints.insert(attempt.ordinal, proto::job::Artifacts::from(*stored));
                }
            }
            self.visit_run(run, task, &mut remaining, false, &mut |_, _, _| {})?;

            let Some(next) = older else { break };
            let Some(head) = crate::ended_run(self.history, next)? else { break };
            older = crate::rerun_of(&head);
            run = next;
        }
        Ok(checkpoints)
    }

    /// Calls `visit` with the final state of all elements in `remaining`, and with the record from
    /// history if there is one; for successes only on request. Searches the run itself first, then the runs whose results it
    /// carried over.
    fn visit_ends(
        &self,
        chain: Chain,
        task: TaskPosition,
        mut remaining: RangeSet,
        with_successes: bool,
        mut visit: impl FnMut(RangeSet, TaskState, Option<&ElementRecord>),
    ) -> Result<Option<Gone>, Refused> {
        let Chain { mut run, mut older } = chain;
        for _ in 0..RERUN_CHAIN_MAX {
            let skips_successes = older.is_none() && !with_successes;
            self.visit_run(run, task, &mut remaining, skips_successes, &mut visit)?;
            if remaining.is_empty() {
                return Ok(None);
            }

            let Some(next) = older else { return Ok(None) };
            let Some(head) = crate::ended_run(self.history, next)? else {
                return Ok(Some(Gone { run: next, ordinals: remaining }));
            };
            older = crate::rerun_of(&head);
            run = next;
        }

        let count = remaining.len();
        Err(Refused::failed(format!(
            "history does not contain the results of {count} elements of run {run}"
        )))
    }

    /// Visits the elements in `remaining` that history knows for one run and removes them from it.
    /// `skips_successes` requires that all of them ended in this run: only the unsuccessful ones
    /// are read.
    fn visit_run(
        &self,
        run: RunId,
        task: TaskPosition,
        remaining: &mut RangeSet,
        skips_successes: bool,
        visit: &mut impl FnMut(RangeSet, TaskState, Option<&ElementRecord>),
    ) -> Result<(), Refused> {
        let requested = remaining.clone();
        let states = if skips_successes { StateSet::NOT_SUCCEEDED } else { StateSet::FINAL };
        for entry in self.history.elements(run, task, &requested, states) {
            let (range, state) = match &entry {
                ElementRecord::Attempt(AttemptFact { ordinal, state: Some(state), .. }) => {
                    (*ordinal..=*ordinal, *state)
                }
                ElementRecord::Attempt(_) => continue,
                ElementRecord::Ended(range, end) => (range.clone(), end.state),
                ElementRecord::Damaged(range) => {
                    return Err(Refused::failed(format!(
                        "the history of elements {}-{} of run {run} is damaged, so it is unknown what is left to repeat; submit the job again with `windlass run`",
                        range.start(),
                        range.end()
                    )));
                }
            };

            let mut found = RangeSet::new();
            found.extend_from(remaining, range.clone());
            remaining.remove_range(range);
            if !found.is_empty() {
                visit(found, state, Some(&entry));
            }
        }

        if skips_successes {
            let rest = std::mem::take(remaining);
            visit(rest, TaskState::Succeeded, None);
        }
        Ok(())
    }
}

impl FinalStates {
    fn add(&mut self, state: TaskState, ordinals: &RangeSet) {
        let of_state = self.0.entry(state).or_default();
        ordinals.ranges().for_each(|range| of_state.insert_range(range));
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (TaskState, &RangeSet)> {
        self.0.iter().map(|(state, ordinals)| (*state, ordinals))
    }

    /// Those of the selected elements that ended in one of `states`, if there are any.
    pub(crate) fn choose(&self, selected: &RangeSet, states: &[TaskState]) -> RangeSet {
        let mut chosen = RangeSet::new();
        for (_, ordinals) in
            self.iter().filter(|(state, _)| states.is_empty() || states.contains(state))
        {
            selected.ranges().for_each(|range| chosen.extend_from(ordinals, range));
        }
        chosen
    }

    /// All other elements.
    pub(super) fn without(mut self, repeated: &RangeSet) -> FinalStates {
        self.0.retain(|_, ordinals| {
            repeated.ranges().for_each(|range| ordinals.remove_range(range));
            !ordinals.is_empty()
        });
        self
    }

    pub(super) fn contains(&self, ordinal: u32) -> bool {
        self.0.values().any(|ordinals| ordinals.contains(ordinal))
    }

    /// The lowest ordinal of an element that has failed in any way.
    pub(super) fn first_failure(&self) -> Option<u32> {
        self.iter()
            .filter(|(state, _)| state.is_unsuccessful())
            .filter_map(|(_, ordinals)| ordinals.first())
            .min()
    }

    pub(super) fn counts(&self) -> Vec<record::StateCount> {
        let count = |(state, ordinals): (TaskState, &RangeSet)| record::StateCount {
            state: state.to_string(),
            count: ordinals.len(),
        };
        self.iter().map(count).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn final_states() -> FinalStates {
        let states = [
            (TaskState::Succeeded, RangeSet::from_iter([0..=3, 6..=9])),
            (TaskState::Failed, RangeSet::from_iter([4..=4])),
            (TaskState::Canceled, RangeSet::from_iter([5..=5])),
        ];
        FinalStates(states.into())
    }

    fn check(selected: RangeSet, states: &[TaskState], expected: (&str, &str, Option<u32>)) {
        let repeated = final_states().choose(&selected, states);
        let carried = final_states().without(&repeated);
        let first_failed = carried.first_failure();
        let carried_over: Vec<_> =
            carried.counts().iter().map(|t| format!("{} {}", t.count, t.state)).collect();
        assert_eq!(
            (repeated.to_string().as_str(), carried_over.join(", ").as_str(), first_failed),
            expected
        );
    }

    #[test]
    fn elements_not_repeated_are_carried_over() {
        let all = || RangeSet::from_iter([0..=9]);
        let failed = TaskState::UNSUCCESSFUL;
        check(all(), &[], ("0-9", "", None));
        check(all(), failed, ("4-5", "8 succeeded", None));
        check(all(), &[TaskState::Canceled], ("5", "8 succeeded, 1 failed", Some(4)));
        let some = || RangeSet::from_iter([2..=4]);
        check(some(), &[], ("2-4", "6 succeeded, 1 canceled", Some(5)));
        check(some(), failed, ("4", "8 succeeded, 1 canceled", Some(5)));
        let none = RangeSet::from_iter([0..=1]);
        check(none, failed, ("", "8 succeeded, 1 failed, 1 canceled", Some(4)));
    }
}
