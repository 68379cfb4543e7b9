//! Secret environment variables.

use std::fmt;

use super::limits::MASKED_SECRET_BYTES_MIN;
use super::slurm::ENVIRONMENT;
use super::{JobSpec, TaskSpec, task_field};

/// An environment variable whose value is never stored in plain text.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secret {
    /// The variable's name.
    pub name: String,
    /// The key that the value is sealed with; 0 if it is still in plain text, as submitted.
    pub key: u32,
    /// The value, sealed unless `key` is 0.
    pub value: Vec<u8>,
}

impl Secret {
    /// The one secret with many variables. The task's own variables take precedence over them.
    pub fn environment<'a>(variables: impl Iterator<Item = (&'a str, &'a str)>) -> Secret {
        let value: String = variables.flat_map(|(name, value)| [name, "=", value, "\0"]).collect();
        Secret { name: ENVIRONMENT.to_owned(), key: 0, value: value.into() }
    }

    /// Whether a value is long enough to be replaced in output.
    pub fn can_be_masked(value: &[u8]) -> bool {
        value.trim_ascii().len() >= MASKED_SECRET_BYTES_MIN
    }
}

/// Refers to a named secret of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecretRef {
    /// The name of the secret.
    pub name: String,
    /// Its owner when the job was accepted. A later secret of the same name and another owner is
    /// not used, because nobody has checked that the job may read it.
    pub owner: String,
}

impl SecretRef {
    /// A reference that no node has checked yet.
    pub fn new(name: &str) -> SecretRef {
        SecretRef { name: name.to_owned(), owner: String::new() }
    }
}

impl JobSpec {
    /// The named secrets that its tasks use, each with the field that names it.
    pub fn named_secrets(&mut self) -> Vec<(String, &mut SecretRef)> {
        let main = self.main_tasks();
        of_tasks(&mut self.tasks, main)
    }

    /// The named secrets that its tasks use, also to pull their images.
    pub fn used_secrets(&self) -> impl Iterator<Item = &SecretRef> {
        self.tasks.iter().flat_map(|task| {
            let of_variables = task.named_secrets.iter().map(|(_, secret)| secret);
            of_variables.chain(&task.container.registry_secret)
        })
    }
}

pub(super) fn of_tasks(tasks: &mut [TaskSpec], main: usize) -> Vec<(String, &mut SecretRef)> {
    let mut secrets = Vec::new();
    for (at, task) in tasks.iter_mut().enumerate() {
        for (_, secret) in &mut task.named_secrets {
            secrets.push((format!("{}.named_secrets", task_field(at, main)), secret));
        }
        if task.container.registry_secret.is_some() {
            let field = format!("{}.container.registry_secret", task_field(at, main));
            secrets.extend(task.container.registry_secret.as_mut().map(|secret| (field, secret)));
        }
    }
    secrets
}

/// Omits the value, because the debug output of a job may end up anywhere.
impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secret").field("name", &self.name).field("key", &self.key).finish()
    }
}
