//! Reads the fields that only Nomad's driver `docker` has.

use model::{Pull, TaskSpec, Volume};

use super::tree::{Node, Value};
use super::variables::Variables;
use crate::fields::{Outcome, refusal, warn};
use crate::job::pull_by_tag;

/// What is only complete after several fields.
#[derive(Default)]
pub(super) struct Docker {
    entrypoint: Vec<String>,
    pub(super) memory_max_bytes: u64,
}

impl Docker {
    /// `None` unless the job's task has this driver.
    pub(super) fn of(job: &Node) -> Option<Docker> {
        let group = job.value.get("group").unwrap_or(&job.value);
        let driver = group.get("task")?.get("driver")?.text().ok()?;
        (driver == "docker").then(Docker::default)
    }

    pub(super) fn field(
        &mut self,
        task: &mut TaskSpec,
        name: &str,
        value: &Value,
        variables: &mut Variables,
    ) -> Outcome {
        let container = &mut *task.container;
        match name {
            "image" => {
                let image = variables.replace(value.text()?)?;
                container.image = image.trim_start_matches("https://").to_owned();
            }
            "entrypoint" => {
                self.entrypoint = value
                    .texts()?
                    .into_iter()
                    .map(|word| variables.replace(word))
                    .collect::<Outcome<_>>()?;
            }
            "force_pull" if value.boolean()? => container.pull = Pull::Always,
            "network_mode" => container.network = value.text()?.to_owned(),
            "volumes" => {
                for text in value.texts()? {
                    let volume = Volume::parse(&variables.replace(text)?).map_err(refusal)?;
                    if !volume.is_path() {
                        return Err(refusal(format!(
                            "`{text}` is in the directory that Nomad makes for a task; write an absolute path"
                        )));
                    }
                    container.volumes.push(volume);
                }
                return warn(
                    "unless `user` is set, the container runs as the job's user and not as the image's",
                );
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn finish(self, task: &mut TaskSpec) {
        if !self.entrypoint.is_empty() {
            task.container.entrypoint = Some(String::new());
            task.command.splice(..0, self.entrypoint);
        }
        if task.container.pull != Pull::Always {
            task.container.pull = pull_by_tag(&task.container.image);
        }
        task.limits.memory_bytes = self.memory_max_bytes.max(task.resources.memory_bytes);
    }
}
