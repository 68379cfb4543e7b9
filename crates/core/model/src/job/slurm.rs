//! Jobs that were submitted with Slurm's commands: what their nodes and those commands agree on.

use super::{ArraySpec, JobSpec, TaskSpec};
use crate::ids::RunId;

/// What a task of `sbatch` or `srun` has beyond its command. Such a task gets Slurm's variables,
/// and a token for its owner's runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SlurmJob {
    /// The script that stands for the first word of the command; empty if that is a program.
    pub script: Vec<u8>,
    /// The names of the variables in the secret [`ENVIRONMENT`].
    pub exported: Vec<String>,
    /// Whether the numbers after that of its run are the ids of its elements. The node that takes it sets this.
    pub numbers_elements: bool,
    /// Whether it has `--exclusive`. Each attempt then also gets the idle GPUs of its node.
    pub exclusive: bool,
}

/// The name of the secret with the exported variables, each as `NAME=VALUE` with a NUL after it.
pub const ENVIRONMENT: &str = "WINDLASS_ENVIRONMENT";
/// The maximum size of that secret.
pub const ENVIRONMENT_BYTES_MAX: usize = 1 << 20;
/// The maximum size of a script, as in Slurm.
pub const SCRIPT_BYTES_MAX: usize = 4 << 20;
/// The name of the processes whose descendants are steps.
pub const STEP_PARENT: &str = "srun";
/// The command that starts a step from outside of its job, once it runs inside of the job's attempt.
pub const JOIN_COMMAND: [&str; 2] = ["/proc/self/exe", "__join_job"];
/// The variable that tells that command the id of the attempt's main process.
pub const MAIN_PID: &str = "WINDLASS_MAIN_PID";
/// The variable with the first letter of `--open-mode`, if that was given.
pub const OPEN_MODE: &str = "SLURM_OPEN_MODE";
/// The variable with which a rerun keeps the id of the array that it repairs.
pub const KEPT_ARRAY_ID: &str = "SLURM_KEPT_ARRAY_ID";
/// The variable with the dependencies of a job, as they were given to `sbatch`.
const DEPENDENCY: &str = "SLURM_JOB_DEPENDENCY";
/// Indices of arrays are below this.
pub const INDICES_MAX: u32 = 10_000_000;
/// What `%a` stands for in a job that is no array.
pub const NO_INDEX: u32 = u32::MAX - 1;

/// No run has a number this high. Ids stay below 2^53 for the first 800 million runs, so that `awk`
/// and JavaScript read them exactly.
const ELEMENT_IDS_FROM: u64 = 1_000_000_000_000_000;

/// The ids of the elements of an array, which follow the number of its run. They serve as seeds and for ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ElementNumbers {
    /// The run.
    pub run: RunId,
    /// The range of its indices.
    pub bounds: ArraySpec,
}

impl ElementNumbers {
    /// `None` if they might not be below 2^32.
    pub fn new(run: RunId, bounds: ArraySpec) -> Option<ElementNumbers> {
        (run.0 < u64::from(u32::MAX - INDICES_MAX)).then_some(ElementNumbers { run, bounds })
    }

    /// Those of a run of this job, if it has any.
    pub fn of(run: RunId, job: &JobSpec) -> Option<ElementNumbers> {
        let [task] = &job.tasks[..] else { return None };
        task.process.slurm.as_ref().filter(|slurm| slurm.numbers_elements)?;
        ElementNumbers::new(run, task.indices().bounds())
    }

    /// The id of an element.
    pub fn id(self, index: u32) -> u64 {
        self.run.0
            + 1
            + u64::from(index.saturating_sub(self.bounds.first) / self.bounds.step.max(1))
    }

    /// The highest one.
    pub fn last(self) -> u64 {
        self.id(self.bounds.last)
    }

    /// The reverse of [`ElementNumbers::id`].
    pub fn index(self, id: u64) -> Option<u32> {
        (self.run.0 < id && id <= self.last())
            .then(|| self.bounds.index((id - self.run.0 - 1) as u32))
    }
}

impl TaskSpec {
    /// Whether its attempts get the idle GPUs of their nodes, in addition to those that it requests.
    pub fn takes_idle_gpus(&self) -> bool {
        self.process.slurm.as_ref().is_some_and(|job| job.exclusive)
    }

    /// What `SLURM_ARRAY_JOB_ID` and `%A` stand for, if that is not the number of its own run.
    pub fn kept_array_id(&self) -> Option<u64> {
        self.process.slurm.as_ref()?;
        let (_, id) = self.env.iter().find(|(name, _)| name == KEPT_ARRAY_ID)?;
        id.parse().ok()
    }
}

impl JobSpec {
    /// Replaces the runs that it waits for, and drops the variable that describes the former ones.
    pub fn set_after(&mut self, after: Vec<super::graph::After>) {
        self.graph.after = after;
        for task in self.tasks.iter_mut().filter(|task| task.process.slurm.is_some()) {
            task.env.retain(|(name, _)| name != DEPENDENCY);
        }
    }

    /// The value of one of its labels. Slurm's commands record the name of a job and some flags there.
    pub fn label(&self, key: &str) -> Option<&str> {
        self.labels.iter().find(|(own, _)| own == key).map(|(_, value)| value.as_str())
    }

    /// The run whose task has submitted this job: its parent, or a job of `sbatch`, which has no children.
    pub fn submitting_run(&self) -> Option<RunId> {
        match self.graph.parent {
            Some(parent) => Some(parent.attempt.element.run),
            None => self.actor.strip_prefix("run:")?.parse().ok().map(RunId),
        }
    }

    /// Lets an array of `sbatch` have [`ElementNumbers`]; returns whether it is one.
    pub fn number_elements(&mut self) -> bool {
        let [task] = &mut self.tasks[..] else { return false };
        let is_array = task.array.is_some()
            && task.gang.is_none()
            && task.indices().bounds().last < INDICES_MAX;
        if !is_array || task.process.slurm.is_none() {
            return false;
        }
        if let Some(slurm) = &mut task.process.slurm {
            slurm.numbers_elements = true;
        }
        true
    }
}

/// The one integer that stands for an element of any other array.
pub fn element_id(run: RunId, index: u32) -> u64 {
    run.0.saturating_mul(INDICES_MAX.into()).saturating_add(ELEMENT_IDS_FROM + u64::from(index))
}

/// The reverse of [`element_id`]; `None` for the number of a run.
pub fn element_of(id: u64) -> Option<(RunId, u32)> {
    let both = id.checked_sub(ELEMENT_IDS_FROM)?;
    let indices = u64::from(INDICES_MAX);
    Some((RunId(both / indices), (both % indices) as u32))
}

/// The variables in the value of [`ENVIRONMENT`]. Those of Windlass are never taken from there.
pub fn exported(environment: &str) -> impl Iterator<Item = (&str, &str)> {
    let variables = environment.split('\0').filter_map(|variable| variable.split_once('='));
    variables.filter(|(name, _)| !name.is_empty() && !name.starts_with("WINDLASS_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_of_an_element_has_its_run_and_its_index() {
        assert_eq!(element_id(RunId(26), 7), 1_000_000_260_000_007);
        for (run, index) in [(1, 0), (1, INDICES_MAX - 1), (1 << 40, 5)] {
            assert_eq!(element_of(element_id(RunId(run), index)), Some((RunId(run), index)));
        }
        assert_eq!(element_of(1 << 40), None);
    }

    #[test]
    fn the_numbers_after_a_run_are_the_ids_of_its_elements_while_they_fit() {
        let bounds = ArraySpec { first: 10, last: 30, step: 10, parallel_max: 0 };
        let numbers = ElementNumbers::new(RunId(26), bounds).unwrap();
        assert_eq!([10, 20, 30].map(|index| numbers.id(index)), [27, 28, 29]);
        assert_eq!([26, 27, 29, 30].map(|id| numbers.index(id)), [None, Some(10), Some(30), None]);
        assert_eq!(ElementNumbers::new(RunId(1 << 32), bounds), None);
    }

    #[test]
    fn an_environment_cannot_set_the_variables_of_windlass() {
        let found: Vec<_> = exported("A=b=c\0WINDLASS_RUN=1\0=x\0F%%=() {\n}\0").collect();
        assert_eq!(found, [("A", "b=c"), ("F%%", "() {\n}")]);
    }
}
