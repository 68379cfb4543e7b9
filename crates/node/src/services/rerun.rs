//! Rerunning a finished run: which elements run again, and which results are carried over.
//!
//! A finished run never changes. A rerun is a new run that refers to the old one and carries over
//! the results of the elements it does not repeat, so that its own result covers all elements. Only
//! history knows those results, so they are looked up here and committed with the new run.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::{AttemptFact, ElementRecord, History, StateSet};
use model::{JobSpec, Outcome, RangeSet, Refused, RunId, TaskPosition, TaskState};
use proto::record;
use query::{HistoryReader, Resolved};

use super::submit::{Origin, Submissions, Submitted};
use crate::cluster::read::StateReader;

/// Maximum length of a chain of reruns that carried over results from one another.
const RERUN_CHAIN_MAX: usize = 1_000;

/// The elements of one task by final state.
#[derive(Debug, Default)]
struct FinalStates(BTreeMap<TaskState, RangeSet>);

/// Repeats runs that have ended.
#[derive(Clone, Copy)]
pub struct Reruns<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) history: &'a HistoryReader,
    pub(crate) submissions: Submissions<'a>,
}

impl Reruns<'_> {
    /// Reruns what `id` selects, or only the elements of it that ended in one of `states`. Returns
    /// once the new run is committed; the same key returns the same run again.
    pub async fn rerun(
        &self,
        id: &str,
        states: &[TaskState],
        actor: String,
        key: &str,
    ) -> Result<Submitted, Refused> {
        let view = self.state.view().await?;
        let resolved = self.history.resolve(&view, id).await?;
        let run = resolved.run;
        if view.state.run_by_idempotency_key(&resolved.spec.owner, key) == Some(run) {
            // This is a retry with a name or `last`, which now resolves to the run created by the
            // first attempt.
            return Ok(Submitted { run, already_existed: true });
        }
        if let Some(number) = resolved.attempt {
            return Err(Refused::Invalid(format!(
                "cannot repeat an attempt alone: without `#{number}` its element is repeated"
            )));
        }
        if resolved.ended.is_none() {
            return Err(Refused::Invalid(format!(
                "run {run} has not ended: wait for it with `windlass wait {run}`, or end it with `windlass cancel {run}`"
            )));
        }
        let results = Results(self.history.unlimited());
        let spec = resolved.spec.clone();
        let repeated = states.to_vec();
        let read = tokio::task::spawn_blocking(move || results.build_rerun(&resolved, &repeated));
        let rerun = read.await.map_err(|error| Refused::Failed(error.to_string()))??;
        if rerun.tasks.iter().all(|task| task.ordinals.is_empty()) {
            let ended = match states {
                [] | TaskState::UNSUCCESSFUL => "failed".to_owned(),
                states => {
                    let names: Vec<_> = states.iter().map(|state| state.name()).collect();
                    format!("ended as {}", names.join(" or "))
                }
            };
            let what = format!("nothing that `{id}` selects {ended}");
            return Err(Refused::Invalid(format!("{what}: there is nothing to repeat")));
        }
        let spec = JobSpec { actor, origin: "rerun".to_owned(), ..JobSpec::clone(&spec) };
        self.submissions.submit_with(spec, key, Origin::Rerun(rerun)).await
    }
}

/// The results of earlier runs. Reading them may take long.
struct Results(Arc<History>);

impl Results {
    /// Determines for each task what is repeated and what is carried over.
    fn build_rerun(
        &self,
        resolved: &Resolved,
        states: &[TaskState],
    ) -> Result<record::Rerun, Refused> {
        let nothing = RangeSet::new();
        let mut tasks = Vec::new();
        for task in 0..resolved.spec.tasks.len() as TaskPosition {
            let selected = resolved.tasks.iter().find(|(at, _)| *at == task);
            let selected = selected.map_or(&nothing, |(_, ordinals)| ordinals);
            let (mut task_rerun, first_failed) =
                self.final_states(resolved, task)?.split(selected, states);
            if let Some(ordinal) = first_failed {
                task_rerun.failure = Some(self.failure(resolved, task, ordinal)?);
            }
            tasks.push(task_rerun);
        }
        Ok(record::Rerun { of: resolved.run.0, tasks })
    }

    /// The final states of all elements of a task.
    fn final_states(
        &self,
        resolved: &Resolved,
        task: TaskPosition,
    ) -> Result<FinalStates, Refused> {
        let mut final_states = FinalStates::default();
        let all = resolved.spec.tasks[task as usize].ordinals(None);
        self.visit_ends(resolved, task, all, |found, state, _| {
            let of_state = final_states.0.entry(state).or_default();
            found.ranges().for_each(|range| of_state.insert_range(range));
        })?;
        Ok(final_states)
    }

    /// The failure of one element that did not succeed.
    fn failure(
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
        self.visit_ends(resolved, task, ordinals, |_, state, entry| match entry {
            Some(ElementRecord::Attempt(attempt)) => {
                failure.exit_code = attempt.outcome.failure_code(state);
                failure.summary = format!("{state}: {}", attempt.outcome.describe());
            }
            Some(ElementRecord::Ended(_, end)) => {
                let summary = format!("{state}: {}", end.because.reason);
                failure.exit_code = query::code_without_attempt(state);
                failure.summary = summary.trim_end_matches([':', ' ']).to_owned();
            }
            Some(ElementRecord::Damaged(_)) | None => {}
        })?;
        Ok(failure)
    }

    /// Calls `visit` with the final state of all elements in `remaining`, and with the record from
    /// history if there is one. Searches the run itself first, then the runs whose results it
    /// carried over.
    fn visit_ends(
        &self,
        resolved: &Resolved,
        task: TaskPosition,
        mut remaining: RangeSet,
        mut visit: impl FnMut(RangeSet, TaskState, Option<&ElementRecord>),
    ) -> Result<(), Refused> {
        let mut run = resolved.run;
        let mut older = resolved.ended.as_ref().and_then(query::rerun_of);
        for _ in 0..RERUN_CHAIN_MAX {
            self.visit_run(run, task, &mut remaining, older.is_none(), &mut visit)?;
            let Some(next) = older.filter(|_| !remaining.is_empty()) else { return Ok(()) };
            let head = query::ended_run(&self.0, next)?.ok_or_else(|| {
                Refused::NotFound(format!(
                    "run {run} carried over results of run {next}, which is no longer in history, so it is unknown what is left to repeat; submit the job again with `windlass run`"
                ))
            })?;
            older = query::rerun_of(&head);
            run = next;
        }
        let count = remaining.len();
        Err(Refused::Failed(format!(
            "history does not contain the results of {count} elements of run {run}"
        )))
    }

    /// Visits the elements in `remaining` that history knows for one run and removes them from it.
    /// With `all`, every element ended in this run, so it is enough to read the unsuccessful ones.
    fn visit_run(
        &self,
        run: RunId,
        task: TaskPosition,
        remaining: &mut RangeSet,
        all: bool,
        visit: &mut impl FnMut(RangeSet, TaskState, Option<&ElementRecord>),
    ) -> Result<(), Refused> {
        let requested = remaining.clone();
        let states = if all { StateSet::UNSUCCESSFUL } else { StateSet::FINAL };
        for entry in self.0.elements(run, task, &requested, states) {
            let (range, state) = match &entry {
                ElementRecord::Attempt(AttemptFact { ordinal, state: Some(state), .. }) => {
                    (*ordinal..=*ordinal, *state)
                }
                ElementRecord::Attempt(_) => continue,
                ElementRecord::Ended(range, end) => (range.clone(), end.state),
                ElementRecord::Damaged(range) => {
                    return Err(Refused::Failed(format!(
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
        if all {
            let rest = std::mem::take(remaining);
            visit(rest, TaskState::Succeeded, None);
        }
        Ok(())
    }
}

impl FinalStates {
    /// Splits the elements into those to repeat, which ended in one of `states` if there are any, and
    /// those to carry over. Also returns the first unsuccessful element that is carried over.
    fn split(self, selected: &RangeSet, states: &[TaskState]) -> (record::RerunTask, Option<u32>) {
        let mut repeated = RangeSet::new();
        let mut carried_over = Vec::new();
        let mut first_failed: Option<u32> = None;
        for (state, mut ordinals) in self.0 {
            if states.is_empty() || states.contains(&state) {
                let mut chosen = RangeSet::new();
                selected.ranges().for_each(|range| chosen.extend_from(&ordinals, range));
                for range in chosen.ranges() {
                    ordinals.remove_range(range.clone());
                    repeated.insert_range(range);
                }
            }
            if state.is_unsuccessful() {
                first_failed = [first_failed, ordinals.first()].into_iter().flatten().min();
            }
            if !ordinals.is_empty() {
                let (state, count) = (state.name().to_owned(), ordinals.len());
                carried_over.push(record::StateCount { state, count });
            }
        }
        let ordinals = proto::ranges(&repeated);
        (record::RerunTask { ordinals, carried_over, failure: None }, first_failed)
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
        let (task, first_failed) = final_states().split(&selected, states);
        let repeated: RangeSet = proto::element_ranges(&task.ordinals).collect();
        let carried_over: Vec<_> =
            task.carried_over.iter().map(|t| format!("{} {}", t.count, t.state)).collect();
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
