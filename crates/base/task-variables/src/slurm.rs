//! Those of Slurm's variables that only the node of a job knows, and those that Windlass adds to them.

use std::collections::BTreeMap;

use crate::Variable;

/// A copy of the job's `SLURM_*`, without that prefix and separated by [`SEPARATOR`]. Snakemake removes the originals
/// before it calls `srun`.
pub const ALLOCATION: &str = "WINDLASS_ALLOCATION";
/// Separates the entries of [`ALLOCATION`].
pub const SEPARATOR: char = '\x1f';
/// The path of the file in which the steps of an attempt note what they use.
pub const STEPS: &str = "WINDLASS_STEPS";
/// The variables that name the GPUs of an attempt, each with the name of a copy. Steps get their GPUs
/// from the copy, because a script may change the original.
pub const GPU_COPIES: [(&str, &str); 3] = [
    (crate::gpus::IDS, "WINDLASS_ALLOCATION_GPU"),
    ("CUDA_VISIBLE_DEVICES", "WINDLASS_ALLOCATION_CUDA"),
    ("ROCR_VISIBLE_DEVICES", "WINDLASS_ALLOCATION_ROCR"),
];

/// The soft limits of the shell that has submitted a job. The job does not see it.
pub const LIMITS: &str = "SLURM_RLIMITS";

/// An attempt of a job of `sbatch` or `srun`.
pub struct Attempt<'a> {
    /// What Slurm's commands call its job.
    pub job_id: u64,
    /// The id of its array and its index, if it is an element of one.
    pub element: Option<(u64, u32)>,
    /// Its number, from 1.
    pub number: u32,
    /// Its user.
    pub user: &'a str,
    /// Its nodes, separated by commas.
    pub nodes: &'a str,
    /// The ids of its user, of its group and of its process.
    pub ids: [u32; 3],
    /// Its GPUs on its first node, separated by commas.
    pub gpus: &'a str,
}

impl Attempt<'_> {
    /// Its variables, given those that it has so far.
    pub fn variables(&self, given: impl Iterator<Item = Variable>) -> Vec<Variable> {
        let given = given
            .filter_map(|(name, value)| Some((name.strip_prefix("SLURM_")?.to_owned(), value)));
        let own = [
            ("JOB_ID", Some(self.job_id.to_string())),
            ("JOBID", Some(self.job_id.to_string())),
            ("JOB_USER", Some(self.user.to_owned())),
            ("JOB_UID", Some(self.ids[0].to_string())),
            ("JOB_GID", Some(self.ids[1].to_string())),
            ("TASK_PID", Some(self.ids[2].to_string())),
            ("JOB_GPUS", (!self.gpus.is_empty()).then(|| self.gpus.to_owned())),
            ("JOB_NODELIST", Some(self.nodes.to_owned())),
            ("NODELIST", Some(self.nodes.to_owned())),
            ("ARRAY_JOB_ID", self.element.map(|(run, _)| run.to_string())),
            ("ARRAY_TASK_ID", self.element.map(|(_, index)| index.to_string())),
            ("RESTART_COUNT", (self.number > 1).then(|| (self.number - 1).to_string())),
        ];
        let mut all: BTreeMap<_, _> = given.collect();
        all.extend(own.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))));
        all.retain(|_, value| !value.contains(SEPARATOR));
        let copy = all.iter().map(|(name, value)| format!("{name}={value}{SEPARATOR}")).collect();
        let first = self.nodes.split(',').next().unwrap_or_default();
        let more =
            [("SLURMD_NODENAME".to_owned(), first.to_owned()), (ALLOCATION.to_owned(), copy)];
        all.into_iter().map(|(name, value)| (format!("SLURM_{name}"), value)).chain(more).collect()
    }
}
