//! Reads the fields that only Nomad's driver `docker` has.

use model::{Pull, TaskSpec, Volume};

use super::directory;
use super::tree::{Node, Value};
use super::variables::{Variables, children};
use crate::context::Context;
use crate::job::pull_by_tag;
use crate::outcome::{Outcome, all, refusal, warn};
use crate::volumes;

/// What is only complete after several fields.
pub(super) struct Docker<'a> {
    context: &'a Context<'a>,
    /// The volumes of the group.
    volumes: Vec<&'a Node>,
    entrypoint: Vec<String>,
    pub(super) memory_max_bytes: u64,
}

impl<'a> Docker<'a> {
    /// `None` unless the job's task has this driver.
    pub(super) fn of(job: &'a Node, context: &'a Context<'a>) -> Option<Docker<'a>> {
        let group = children(job, "group").next().unwrap_or(job);
        let driver = group.value.get("task")?.get("driver")?.text().ok()?;
        // In JSON they are in one more block.
        let inner = |block: &'a Node| block.value.nodes().unwrap_or_default().iter().chain([block]);
        let volumes = children(group, "volume").flat_map(inner).collect();
        let docker = Docker { context, volumes, entrypoint: Vec::new(), memory_max_bytes: 0 };
        (driver == "docker").then_some(docker)
    }

    pub(super) fn field(
        &mut self,
        task: &mut TaskSpec,
        name: &str,
        value: &Value,
        variables: &mut Variables<'_>,
    ) -> Outcome {
        let container = &mut *task.container;
        match name {
            "image" => {
                let image = variables.replace(value.text()?)?;
                container.image = image.trim_start_matches("https://").to_owned();
            }
            "entrypoint" => {
                let words = value.texts()?.into_iter().map(|word| variables.replace(word));
                self.entrypoint = words.collect::<Outcome<_>>()?;
            }
            "force_pull" if value.boolean()? => container.pull = Pull::Always,
            "network_mode" => container.network = value.text()?.to_owned(),
            "volumes" => {
                return all(value.texts()?.into_iter().map(|text| {
                    bind(task, Volume::parse(&variables.replace(text)?).map_err(refusal)?)
                }));
            }
            "mount" | "mounts" => {
                let blocks = match value {
                    Value::List(blocks) => blocks,
                    block => std::slice::from_ref(block),
                };
                return all(blocks.iter().map(|block| self.mount(task, block, variables)));
            }
            _ => {}
        }
        Ok(())
    }

    fn mount(&self, task: &mut TaskSpec, block: &Value, variables: &mut Variables<'_>) -> Outcome {
        let known = ["type", "source", "target", "readonly"];
        let others = block.nodes()?.iter().filter(|node| !known.contains(&node.name.as_str()));
        let others = all(others.map(|node| warn(format!("is taken without `{}`", node.name))));
        let mut text = |name| variables.replace(block.get(name).map_or(Ok(""), Value::text)?);
        let kind = text("type")?;
        let source = text("source")?;
        let target = text("target")?;
        let read_only = block.get("readonly").map_or(Ok(false), Value::boolean)?;
        let outcome = match kind.as_str() {
            "bind" => bind(task, Volume { source, target, read_only }),
            "volume" | "" if !source.is_empty() => {
                let chosen = volumes::chosen(&[&source], "", self.context);
                let source = chosen.unwrap_or(source);
                add(task, Volume { source, target, read_only })
            }
            _ => warn(format!(
                "nothing is mounted on `{target}`: the container has only what its image has there"
            )),
        };
        all([outcome, others])
    }

    /// Reads a block `volume_mount`.
    pub(super) fn volume_mount(
        &self,
        task: &mut TaskSpec,
        namespace: &str,
        block: &Value,
    ) -> Outcome {
        let text =
            |name| block.get(name).ok_or_else(|| refusal(format!("needs a `{name}`")))?.text();
        let name = text("volume")?;
        let target = text("destination")?;
        let volume = self.volumes.iter().find(|volume| volume.label == name);
        let volume =
            &volume.ok_or_else(|| refusal(format!("the group has no volume `{name}`")))?.value;
        let claim = volume.get("source").map_or(Ok(name), Value::text)?;
        let is_read_only = |block: &Value| block.get("read_only").map_or(Ok(false), Value::boolean);
        let read_only = is_read_only(block)? || is_read_only(volume)?;
        let (source, warning) = match volumes::chosen(&[claim, name], "", self.context) {
            Some(source) => (source, Ok(())),
            None => volumes::for_claim(namespace, claim, "", self.context),
        };
        let target = format!("/{}", target.trim_start_matches('/'));
        all([warning, add(task, Volume { source, target, read_only })])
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

/// Mounts a path of the node, or one that is relative to the directory of the task.
fn bind(task: &mut TaskSpec, volume: Volume) -> Outcome {
    if volume.is_path() {
        return add(task, volume);
    }
    let source = volumes::part(&directory::within(&volume.source)?);
    add(task, Volume { source, ..volume })
}

fn add(task: &mut TaskSpec, volume: Volume) -> Outcome {
    let is_path = volume.is_path();
    task.container.volumes.push(volume);
    if is_path {
        return warn(
            "paths of the node must exist, and unless `user` is set, the container runs as the job's user and not as the image's",
        );
    }
    Ok(())
}
