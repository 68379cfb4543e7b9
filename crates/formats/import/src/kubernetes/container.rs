//! Reads a container of a CronJob, which becomes a task.

use model::{Counted, Pull, TaskSpec, Volume};

use super::mounts::Volumes;
use super::pod::{Identity, Pod};
use super::value::Value;
use super::variables::Variables;
use crate::job::pull_by_tag;
use crate::outcome::{Outcome, all, refusal, warn};

/// A task, and what is only complete after several fields.
pub(super) struct Container {
    task: TaskSpec,
    variables: Variables,
    identity: Identity,
    pull: Option<Pull>,
    command: Vec<String>,
    args: Vec<String>,
}

impl Container {
    /// `task` has what the pod says for all its containers.
    pub(super) fn new(task: TaskSpec, pod: &Pod<'_>) -> Container {
        Container {
            task,
            variables: Variables::default(),
            identity: pod.identity,
            pull: None,
            command: Vec::new(),
            args: Vec::new(),
        }
    }

    pub(super) fn field(
        &mut self,
        name: &str,
        value: Value<'_>,
        pod: &Pod<'_>,
        volumes: &mut Volumes<'_>,
    ) -> Outcome {
        let task = &mut self.task;
        match name {
            "image" => task.container.image = value.text()?.to_owned(),
            "imagePullPolicy" => {
                self.pull = Some(match value.text()? {
                    "Always" => Pull::Always,
                    "IfNotPresent" => Pull::Missing,
                    "Never" => Pull::Never,
                    _ => return Err(refusal("must be `Always`, `IfNotPresent` or `Never`")),
                });
            }
            "command" | "args" => {
                let words = value.list()?.into_iter();
                let words = words.map(|word| self.variables.word(word.text()?, pod));
                let words = words.collect::<Outcome<_>>()?;
                if name == "command" {
                    self.command = words;
                } else {
                    self.args = words;
                }
            }
            "env" | "envFrom" => return self.variables.read(name, value, pod),
            "workingDir" => task.cwd = value.text()?.to_owned(),
            "resources" => return resources(task, value),
            "volumeMounts" => return self.mounts(value.list()?, pod, volumes),
            "securityContext" => return self.identity.read(value, pod.context),
            _ => {}
        }
        Ok(())
    }

    fn mounts(
        &mut self,
        items: Vec<Value<'_>>,
        pod: &Pod<'_>,
        volumes: &mut Volumes<'_>,
    ) -> Outcome {
        if items.len() > model::Container::VOLUMES_MAX {
            return Err(refusal("a container has at most 32 volumes"));
        }
        let mount = |item| volumes.mount(item, &mut self.task, &self.variables, pod);
        let outcome = all(items.into_iter().map(mount));
        if self.identity.user.is_none() && self.task.container.volumes.iter().any(Volume::is_path) {
            let text = "unless `runAsUser` is set, the container runs as the job's user and not as the image's";
            return all([outcome, warn(text)]);
        }
        outcome
    }

    pub(super) fn finish(self) -> TaskSpec {
        let Container { mut task, variables, identity, pull, command, args } = self;
        variables.finish(&mut task);
        // A `command` replaces the entry point, and `args` alone are passed to it.
        task.container.entrypoint = (!command.is_empty()).then(String::new);
        task.command = [command, args].concat();
        task.container.pull = pull.unwrap_or_else(|| pull_by_tag(&task.container.image));
        task.container.user = match (identity.user, identity.group) {
            (Some(user), Some(group)) => format!("{user}:{group}"),
            (user, _) => user.map(|user| user.to_string()).unwrap_or_default(),
        };
        task
    }
}

fn resources(task: &mut TaskSpec, value: Value<'_>) -> Outcome {
    let mut outcome = Ok(());
    // A resource with only a limit reserves that much, so the requests are read last.
    for (kind, is_limit) in [("limits", true), ("requests", false)] {
        for (_, name, amount) in value.get(kind).map_or(Ok(Vec::new()), Value::fields)? {
            let (reserved, limit, parts) = match name {
                "cpu" => (&mut task.resources.cpu_milli, &mut task.limits.cpu_milli, 1000.0),
                "memory" => (&mut task.resources.memory_bytes, &mut task.limits.memory_bytes, 1.0),
                "nvidia.com/gpu" | "amd.com/gpu" => {
                    let gpu_milli = amount.quantity(1000.0)?;
                    task.counted = Counted::from_iter([(model::gpus::NAME.to_owned(), gpu_milli)]);
                    continue;
                }
                "ephemeral-storage" => {
                    outcome = warn("is taken without `ephemeral-storage`");
                    continue;
                }
                _ => {
                    return Err(refusal(format!(
                        "`{name}` is not known; use a counted resource in a job file"
                    )));
                }
            };

            *reserved = amount.quantity(parts)?;
            if is_limit {
                *limit = *reserved;
            }
        }
    }
    outcome
}
