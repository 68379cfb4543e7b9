//! Refuses a rerun that would spread the results of an array of `sbatch` over two values of `SLURM_ARRAY_JOB_ID`.
//!
//! The rerun cannot keep the old value: scripts pass it to `scancel` and `scontrol`, which would find an ended run.

use model::{Hinted, Refused};

use super::Plan;

const VARIABLE: &str = "SLURM_ARRAY_JOB_ID";

/// The commands that only print the id, or need that of the run which is running.
const HARMLESS: [&str; 6] = ["echo", "printf", "sacct", "scancel", "scontrol", "squeue"];

impl Plan {
    /// Checks that it keeps no result which a script may have stored under the old id of its array.
    pub fn check_array_id(&self) -> Result<(), Refused> {
        let mut tasks = self.spec.tasks.iter().zip(&self.kept_successes);
        let is_split = tasks.any(|(task, kept)| {
            let Some(job) = &task.process.slurm else { return false };
            // The text of `--wrap` is a word of the command.
            let mut texts = task.command.iter().map(String::as_bytes).chain([&job.script[..]]);
            !kept.is_empty() && texts.any(uses_id)
        });
        if !is_split {
            return Ok(());
        }

        let of = self.rerun.of;
        Err(Refused::Conflict(Hinted::new(
            format!(
                "the script uses `{VARIABLE}`, which would be another for the repeated elements than for the kept ones"
            ),
            format!(
                "`windlass rerun {of}` repeats all elements; or write {of} for the variable, and submit the missing ones with `sbatch --array`"
            ),
        )))
    }
}

fn uses_id(script: &[u8]) -> bool {
    let script = String::from_utf8_lossy(script);
    script.lines().any(|line| line.contains(VARIABLE) && !is_harmless(line))
}

/// Whether a line is a comment, or one of [`HARMLESS`] whose output goes nowhere but to the log.
fn is_harmless(line: &str) -> bool {
    let command = line.split_whitespace().next().unwrap_or_default();
    command.starts_with('#')
        || (HARMLESS.contains(&command) && !line.contains(['>', '|', ';', '&']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_that_only_prints_the_id_does_not_use_it() {
        assert!(uses_id(b"#!/bin/sh\nmkdir -p out/$SLURM_ARRAY_JOB_ID"));
        assert!(uses_id(b"echo 1 > out/${SLURM_ARRAY_JOB_ID}/a"));
        assert!(!uses_id(b"# SLURM_ARRAY_JOB_ID\n  echo job $SLURM_ARRAY_JOB_ID\n./work > out"));
        assert!(!uses_id(b"scancel $SLURM_ARRAY_JOB_ID"));
    }
}
