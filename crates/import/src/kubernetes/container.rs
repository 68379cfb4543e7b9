//! Reads the container of a CronJob, with the volumes and the user that it has from its pod.

use std::collections::BTreeMap;

use model::job::limits::COMMAND_BYTES_MAX;
use model::{Counted, Pull, SecretRef, TaskSpec, Volume};

use super::value::Value;
use crate::fields::{Outcome, refusal, warn};
use crate::job::{Draft, name_part, pull_by_tag};

/// What is only complete after several fields.
#[derive(Default)]
pub(super) struct Container {
    /// The path of each volume on the node; `None` for one that is only an empty directory.
    volumes: BTreeMap<String, Option<String>>,
    user: Option<u32>,
    group: Option<u32>,
    pull: Option<Pull>,
    command: Vec<String>,
    args: Vec<String>,
    inserted_bytes: usize,
}

impl Container {
    pub(super) fn field(&mut self, draft: &mut Draft, name: &str, value: Value<'_>) -> Outcome {
        let task = &mut draft.task;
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
                let words = value.list()?.into_iter().map(|word| self.expand(word.text()?, draft));
                let words = words.collect::<Outcome<_>>()?;
                *(if name == "command" { &mut self.command } else { &mut self.args }) = words;
            }
            "env" => return self.variables(draft, value),
            "workingDir" => task.cwd = value.text()?.to_owned(),
            "resources" => return resources(task, value),
            "volumeMounts" => return self.mounts(task, value),
            "securityContext" => return self.security(value),
            _ => {}
        }
        Ok(())
    }

    /// Replaces `$(NAME)` by the value of a known variable, and `$$` by `$`.
    fn expand(&mut self, text: &str, draft: &Draft) -> Outcome<String> {
        let (mut expanded, mut rest) = (String::new(), text);
        while let Some((before, after)) = rest.split_once('$') {
            let named = after.strip_prefix('(').and_then(|after| after.split_once(')'));
            let is_secret =
                |name: &str| draft.task.named_secrets.iter().any(|(own, _)| own == name);
            let value;
            (value, rest) = match named {
                Some((name, _)) if is_secret(name) => {
                    return Err(refusal(format!(
                        "the secret `{name}` cannot become part of another text; let a shell read it"
                    )));
                }
                Some((name, after)) if draft.env.contains_key(name) => {
                    (draft.env[name].as_str(), after)
                }
                _ => ("$", after.strip_prefix('$').unwrap_or(after)),
            };
            self.inserted_bytes += value.len();
            if self.inserted_bytes > COMMAND_BYTES_MAX {
                return Err(refusal("is larger than 1 MiB with the values of its variables"));
            }
            expanded.extend([before, value]);
        }
        Ok(expanded + rest)
    }

    fn variables(&mut self, draft: &mut Draft, all: Value<'_>) -> Outcome {
        for variable in all.list()? {
            let name = variable.text_of("name")?.to_owned();
            match variable.get("valueFrom").map(|source| source.get("secretKeyRef")) {
                None => {
                    let value =
                        self.expand(variable.get("value").map_or(Ok(""), Value::text)?, draft)?;
                    draft.env.insert(name, value);
                }
                Some(Some(key)) => {
                    let secret =
                        name_part(&format!("{}.{}", key.text_of("name")?, key.text_of("key")?));
                    draft.task.named_secrets.push((name, SecretRef::new(&secret)));
                }
                Some(None) => {
                    return Err(refusal(format!(
                        "only Kubernetes knows the value of `{name}`; write it out"
                    )));
                }
            }
        }
        match draft
            .task
            .named_secrets
            .iter()
            .map(|(_, secret)| secret.name.as_str())
            .collect::<Vec<_>>()
        {
            names if names.is_empty() => Ok(()),
            names => warn(format!(
                "needs secrets, which `windlass secret set` stores: `{}`",
                names.join("`, `")
            )),
        }
    }

    pub(super) fn volumes(&mut self, all: Value<'_>) -> Outcome {
        for volume in all.list()? {
            let name = volume.text_of("name")?;
            let path = volume.get("hostPath").map(|host| host.text_of("path")).transpose()?;
            if path.is_none() && volume.get("emptyDir").is_none() {
                return Err(refusal(format!(
                    "only Kubernetes can provide `{name}`; put its files on the nodes, as a `hostPath`"
                )));
            }
            self.volumes.insert(name.to_owned(), path.map(str::to_owned));
        }
        Ok(())
    }

    fn mounts(&self, task: &mut TaskSpec, all: Value<'_>) -> Outcome {
        let mut outcome = Ok(());
        for mount in all.list()? {
            let (name, target) = (mount.text_of("name")?, mount.text_of("mountPath")?.to_owned());
            let known = ["name", "mountPath", "readOnly", "subPath"];
            if let Some((_, other, _)) =
                mount.fields()?.into_iter().find(|(_, field, _)| !known.contains(field))
            {
                return Err(refusal(format!("`{other}` is not supported")));
            }
            match self
                .volumes
                .get(name)
                .ok_or_else(|| refusal(format!("`{name}` is not a volume that was taken")))?
            {
                None => {
                    outcome = warn(format!(
                        "nothing is mounted on `{target}`: the container has only what its image has there"
                    ))
                }
                Some(path) => {
                    let below = mount.get("subPath").map(Value::text).transpose()?;
                    let source = below.map_or(path.clone(), |below| format!("{path}/{below}"));
                    let read_only = mount.get("readOnly").map_or(Ok(false), Value::boolean)?;
                    task.container.volumes.push(Volume { source, target, read_only });
                }
            }
        }
        if outcome.is_ok() && self.user.is_none() {
            return warn(
                "unless `runAsUser` is set, the container runs as the job's user and not as the image's",
            );
        }
        outcome
    }

    pub(super) fn security(&mut self, context: Value<'_>) -> Outcome {
        let mut others = Vec::new();
        for (_, name, value) in context.fields()? {
            match name {
                "runAsUser" => self.user = Some(value.number()?),
                "runAsGroup" => self.group = Some(value.number()?),
                "privileged" if value.boolean()? => {
                    return Err(refusal("privileged containers are not supported"));
                }
                "privileged" => {}
                _ => others.push(name),
            }
        }
        if others.is_empty() {
            Ok(())
        } else {
            warn(format!("is taken without `{}`", others.join("`, `")))
        }
    }
}

fn resources(task: &mut TaskSpec, value: Value<'_>) -> Outcome {
    let mut outcome = Ok(());
    // What has only a limit reserves as much, so the requests come last.
    for (kind, is_limit) in [("limits", true), ("requests", false)] {
        for (_, name, amount) in value.get(kind).map_or(Ok(Vec::new()), Value::fields)? {
            let (reserved, limit, parts) = match name {
                "cpu" => (&mut task.resources.cpu_milli, &mut task.limits.cpu_milli, 1000.0),
                "memory" => (&mut task.resources.memory_bytes, &mut task.limits.memory_bytes, 1.0),
                "nvidia.com/gpu" | "amd.com/gpu" => {
                    task.counted = Counted::from_iter([(
                        model::gpus::NAME.to_owned(),
                        amount.quantity(1000.0)?,
                    )]);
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
            *limit = if is_limit { *reserved } else { *limit };
        }
    }
    outcome
}

pub(super) fn finish(container: Container, task: &mut TaskSpec) {
    let Container { command, args, user, group, pull, .. } = container;
    // A `command` replaces the entry point, and `args` alone are passed to it.
    task.container.entrypoint = (!command.is_empty()).then(String::new);
    task.command = [command, args].concat();
    task.container.pull = pull.unwrap_or_else(|| pull_by_tag(&task.container.image));
    task.container.user = match (user, group) {
        (Some(user), Some(group)) => format!("{user}:{group}"),
        (user, _) => user.map(|user| user.to_string()).unwrap_or_default(),
    };
}
