//! Jobs that were submitted with Slurm's commands: what their nodes and those commands agree on.

use crate::ids::RunId;

/// What a task of `sbatch` or `srun` has beyond its command. Such a task gets Slurm's variables,
/// and a token for its owner's runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SlurmJob {
    /// The script that stands for the first word of the command; empty if that is a program.
    pub script: Vec<u8>,
    /// The names of the variables in the secret [`ENVIRONMENT`].
    pub exported: Vec<String>,
}

/// The name of the secret with the exported variables, each as `NAME=VALUE` with a NUL after it.
pub const ENVIRONMENT: &str = "WINDLASS_ENVIRONMENT";
/// The maximum size of that secret.
pub const ENVIRONMENT_BYTES_MAX: usize = 1 << 20;
/// The maximum size of a script, as in Slurm.
pub const SCRIPT_BYTES_MAX: usize = 4 << 20;
/// The name of the processes whose descendants are steps.
pub const STEP_PARENT: &str = "srun";
/// Indices of arrays are below this.
pub const INDICES_MAX: u32 = 10_000_000;
/// What `%a` stands for in a job that is no array.
pub const NO_INDEX: u32 = u32::MAX - 1;

/// No run has a number this high. Ids stay below 2^53 for the first 800 million runs, so that `awk`
/// and JavaScript read them exactly.
const ELEMENT_IDS_FROM: u64 = 1_000_000_000_000_000;

/// The one integer that stands for an element of an array.
pub fn element_id(run: RunId, index: u32) -> u64 {
    run.0.saturating_mul(INDICES_MAX.into()).saturating_add(ELEMENT_IDS_FROM + u64::from(index))
}

/// The reverse of [`element_id`]; `None` for the number of a run.
pub fn element_of(id: u64) -> Option<(RunId, u32)> {
    let (both, indices) = (id.checked_sub(ELEMENT_IDS_FROM)?, u64::from(INDICES_MAX));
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
    fn an_environment_cannot_set_the_variables_of_windlass() {
        let found: Vec<_> = exported("A=b=c\0WINDLASS_RUN=1\0=x\0F%%=() {\n}\0").collect();
        assert_eq!(found, [("A", "b=c"), ("F%%", "() {\n}")]);
    }
}
