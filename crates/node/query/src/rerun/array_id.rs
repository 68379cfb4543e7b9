//! Lets a rerun that repairs an array of `sbatch` keep its `SLURM_ARRAY_JOB_ID` and `%A`, as a requeued element does
//! in Slurm.
//!
//! With another id, the results would lie in two places, and their reader would take what the failed elements have
//! left. A refusal cannot prevent that, since any program that the script calls may use the id.
//! A rerun of everything starts anew, and must never overwrite the results under the old id.

use model::job::slurm::KEPT_ARRAY_ID;
use model::{JobSpec, RangeSet, RunId, TaskSpec, TaskState};

/// Gives `new` the id of the arrays of `old`, the job of run `of`, if only some elements or `states` are repeated.
pub(super) fn carry_over(
    of: RunId,
    old: &JobSpec,
    new: &mut JobSpec,
    repeated: &[RangeSet],
    states: &[TaskState],
) {
    let is_whole = |(task, ordinals): (&TaskSpec, &RangeSet)| *ordinals == task.ordinals(None);
    let starts_anew = states.is_empty() && new.tasks.iter().zip(repeated).all(is_whole);
    let id = old.tasks.iter().find_map(TaskSpec::kept_array_id).unwrap_or(of.0);

    for task in new.tasks.iter_mut().filter(|task| task.process.slurm.is_some()) {
        task.env.retain(|(name, _)| name != KEPT_ARRAY_ID);
        if !starts_anew && task.array.is_some() && task.gang.is_none() {
            task.add_variable(KEPT_ARRAY_ID, &id.to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    use model::job::slurm::SlurmJob;
    use model::{ArraySpec, level};

    use super::*;

    fn rerun(of: u64, old: &JobSpec, last_ordinal: u32, states: &[TaskState]) -> JobSpec {
        let mut new = old.clone();
        let repeated = [RangeSet::from_iter([0..=last_ordinal])];
        carry_over(RunId(of), old, &mut new, &repeated, states);
        new
    }

    #[test]
    fn repairs_keep_the_first_id_and_a_rerun_of_everything_has_its_own() {
        let mut task = TaskSpec::new(vec!["true".into()]);
        task.array = ArraySpec::parse("1-2").ok();
        task.process.slurm = Some(SlurmJob::default());
        let first = JobSpec { tasks: vec![task], ..JobSpec::default() };

        let partial = rerun(1, &first, 0, &[]);
        assert_eq!(partial.tasks[0].kept_array_id(), Some(1));
        assert!(partial.level() > level::PREVIOUS, "an older node would ignore the id");

        assert_eq!(rerun(4, &partial, 1, TaskState::UNSUCCESSFUL), partial);
        assert_eq!(rerun(4, &partial, 1, &[]), first);
    }
}
