//! How a job of `sbatch` or `srun` differs from other tasks on its way to a node.

use model::job::slurm::ENVIRONMENT;

use crate::job::{Slurm, Task, Variable};
use crate::session::TaskToken;

impl Task {
    /// Whether it may call its node, and so needs the way there.
    pub fn calls_node(&self) -> bool {
        let has_children = self.graph.as_ref().is_some_and(|graph| graph.children);
        has_children || self.gang.is_some() || self.slurm().is_some()
    }

    /// Whether it is a gang whose programs learn of the members from Windlass. Under Slurm they read its variables,
    /// and would take those of one member for all its tasks.
    pub fn is_plain_gang(&self) -> bool {
        self.gang.is_some() && self.slurm().is_none()
    }

    /// Whether it has this variable from where it was submitted.
    pub fn exports(&self, name: &str) -> bool {
        self.slurm().is_some_and(|job| job.exported.iter().any(|exported| exported == name))
    }

    /// Its token, with only what that is for.
    pub fn token_scope(&self) -> TaskToken {
        TaskToken {
            is_for_gang: self.is_plain_gang(),
            is_for_slurm: self.slurm().is_some(),
            ..TaskToken::default()
        }
    }

    /// Gives it another command, without the script, the terminal, the files for output and the environment of its own.
    pub fn replace_command(&mut self, command: Vec<String>) {
        self.command = command;
        if let Some(process) = &mut self.process {
            process.raw_words.clear();
            process.expected_files.clear();
            (process.output, process.error, process.slurm, process.terminal) = Default::default();
        }
        self.secrets.retain(|secret| secret.name != ENVIRONMENT);
    }

    /// Tells an exclusive job how many GPUs it has received on each of its nodes.
    pub fn tell_gpu_counts(&mut self, counts: &[u64]) {
        if let Some(first @ 1..) = counts.first().copied() {
            self.set_variable("SLURM_GPUS_ON_NODE", first.to_string());
        }
        if counts.iter().any(|count| *count != counts[0]) {
            let list: Vec<String> = counts.iter().map(u64::to_string).collect();
            self.set_variable("SLURM_GPUS_BY_NODE", list.join(","));
        }
    }

    fn set_variable(&mut self, name: &str, value: String) {
        self.env.retain(|variable| variable.name != name);
        self.env.push(Variable { name: name.to_owned(), value });
    }

    fn slurm(&self) -> Option<&Slurm> {
        self.process.as_ref()?.slurm.as_ref()
    }
}
