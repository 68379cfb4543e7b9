//! Walks through a CronJob, and collects what its fields say.

use std::collections::BTreeSet;

use model::job::graph::TaskGraph;
use model::job::limits::RETRIES_MAX;
use model::{ArraySpec, Constraint, OnLost, Retries, SecretRef, TaskSpec};

use super::container::Container;
use super::mounts::Volumes;
use super::pod::{Identity, Pod};
use super::schedule::Schedule;
use super::sources::Sources;
use super::tables::{CONTAINER, CRON_JOB, JOB, POD};
use super::value::Value;
use crate::choices::Flag;
use crate::context::Context;
use crate::job::{Draft, kept_name};
use crate::outcome::{Outcome, all, refusal, warn};
use crate::report::{Import, Place, Verdict};

/// The fields that are read after all others, in this order, because each uses those before it.
const LAST: [&str; 9] = [
    "spec",
    "startingDeadlineSeconds",
    "initContainers",
    "containers",
    "envFrom",
    "env",
    "command",
    "args",
    "volumeMounts",
];

/// The maximum number of containers in a list.
const CONTAINERS_MAX: usize = 32;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    CronJob,
    Job,
    Pod,
}

pub(super) struct Reader<'a> {
    /// Its task has what holds for all containers.
    draft: Draft,
    schedule: Schedule,
    pod: Pod<'a>,
    volumes: Volumes<'a>,
    /// The init containers, and then the main one.
    tasks: Vec<TaskSpec>,
    backoff_limit: u32,
    deadline_ms: u64,
    completions: Option<u32>,
    parallelism: u32,
}

impl<'a> Reader<'a> {
    /// Adds the job of a CronJob to an empty import, and a note on each of its fields.
    pub(super) fn read(
        object: Value<'a>,
        place: Place,
        sources: &'a Sources,
        import: &mut Import,
        context: &'a Context<'a>,
    ) {
        let identity = Identity::default();
        let mut reader = Reader {
            draft: Draft::new(context),
            schedule: Schedule::new(),
            pod: Pod { context, sources, name: String::new(), given_namespace: "", identity },
            volumes: Volumes::default(),
            tasks: Vec::new(),
            backoff_limit: 6,
            deadline_ms: 0,
            completions: None,
            parallelism: 1,
        };
        reader.draft.task.on_lost = OnLost::Requeue;
        reader.walk(import, Level::CronJob, object);
        match reader.finish() {
            _ if import.has_refusal() => {}
            Ok(draft) => drop(draft.finish(import, place.line, context)),
            Err(problem) => import.note(place, "job", Verdict::Refused, problem),
        }
    }

    fn walk(&mut self, import: &mut Import, level: Level, object: Value<'a>) {
        let choices = &self.pod.context.choices;
        let table = match level {
            Level::CronJob => &CRON_JOB,
            Level::Job => &JOB,
            Level::Pod => &POD,
        };
        if level == Level::Pod {
            self.count_mounts(object);
        }

        for (line, name, value) in in_order(object) {
            let mut below = None;
            let mut containers = Vec::new();
            table.row(name).read(import, choices, Place::line(line), name, || {
                below = match (level, name) {
                    (_, "spec") => Some(level),
                    (Level::CronJob, "jobTemplate") => Some(Level::Job),
                    (Level::Job, "template") => Some(Level::Pod),
                    (Level::Pod, "containers" | "initContainers") => {
                        return self.choose(name == "containers", value, &mut containers);
                    }
                    (Level::CronJob, _) => return self.of_cron_job(name, value),
                    (Level::Job, _) => return self.of_job(name, value),
                    (Level::Pod, _) => return self.of_pod(name, value),
                };
                value.fields().map(drop)
            });

            if let Some(level) = below {
                self.walk(import, level, value);
            }
            for container in containers {
                self.container(import, name == "containers", container);
            }
        }
    }

    /// Counts the containers that mount each volume.
    fn count_mounts(&mut self, pod: Value<'a>) {
        let lists = ["initContainers", "containers"].map(|name| pod.get(name)?.list().ok());
        for name in lists.into_iter().flatten().flatten().flat_map(mounted) {
            *self.volumes.mounts_left.entry(name).or_default() += 1;
        }
    }

    /// Chooses the containers of a list that become tasks: none of them may run beside another one.
    fn choose(&mut self, is_main: bool, list: Value<'a>, chosen: &mut Vec<Value<'a>>) -> Outcome {
        let choices = &self.pod.context.choices;
        let list = list.list()?;
        if list.len() > CONTAINERS_MAX {
            return Err(refusal("has more than 32 containers"));
        }
        all(list.into_iter().map(|container| {
            container.fields()?;
            let name = container.text_or("name", "")?;
            let field = format!("containers.{name}");
            let is_beside = if is_main {
                !chosen.is_empty()
            } else {
                container.text_or("restartPolicy", "")? == "Always"
            };
            if !is_beside && choices.get(Flag::Ignore, &field).is_none() {
                chosen.push(container);
                return Ok(());
            }
            self.count_as_read(container);
            let why = format!("`{name}` runs beside another container, which tasks cannot");
            choices.unless_ignored(&field, why)
        }))
    }

    fn count_as_read(&mut self, container: Value<'a>) {
        for name in mounted(container) {
            self.volumes.mounts_left.entry(name).and_modify(|left| *left = left.saturating_sub(1));
        }
    }

    fn container(&mut self, import: &mut Import, is_main: bool, object: Value<'a>) {
        self.count_as_read(object);
        let mut task = self.draft.task.clone();
        if !is_main {
            task.name = match object.text_or("name", "").unwrap_or_default() {
                "" | "main" => format!("init-{}", self.tasks.len() + 1),
                name => kept_name(name, self.pod.context),
            };
        }
        if let Some(before) = self.tasks.last() {
            task.graph.needs = vec![&before.name].into();
        }
        let mut container = Container::new(task, &self.pod);
        let choices = &self.pod.context.choices;
        for (line, name, value) in in_order(object) {
            CONTAINER.row(name).read(import, choices, Place::line(line), name, || {
                container.field(name, value, &self.pod, &mut self.volumes)
            });
        }
        self.tasks.push(container.finish());
    }

    fn of_cron_job(&mut self, name: &str, value: Value<'a>) -> Outcome {
        match name {
            "metadata" => {
                self.pod.name = kept_name(value.text_of("name")?, self.pod.context);
                self.pod.given_namespace = value.text_or("namespace", "")?;
            }
            "suspend" => self.draft.is_paused |= value.boolean()?,
            _ => return self.schedule.field(name, value, self.pod.context.now_ms),
        }
        Ok(())
    }

    fn of_job(&mut self, name: &str, value: Value<'_>) -> Outcome {
        match name {
            "backoffLimit" => self.backoff_limit = value.number()?,
            "activeDeadlineSeconds" => self.deadline_ms = value.seconds_in_ms()?,
            "completions" | "parallelism" if value.number()? == 0 => {
                return Err(refusal("is 0, so nothing runs"));
            }
            "completions" => self.completions = Some(value.number()?),
            "parallelism" => self.parallelism = value.number()?,
            "completionMode" if value.text()? != "NonIndexed" => {
                return Err(refusal(
                    "an element finds its index in WINDLASS_INDEX; write a job file with an `array`",
                ));
            }
            "suspend" => self.draft.is_paused |= value.boolean()?,
            _ => {}
        }
        Ok(())
    }

    fn of_pod(&mut self, name: &str, value: Value<'a>) -> Outcome {
        let task = &mut self.draft.task;
        let context = self.pod.context;
        match name {
            "volumes" => {
                for volume in value.list()? {
                    self.volumes.given.insert(volume.text_of("name")?, volume);
                }
            }
            "securityContext" => return self.pod.identity.read(value, context),
            "terminationGracePeriodSeconds" => task.grace_ms = value.seconds_in_ms()?,
            "activeDeadlineSeconds" => task.timeout_ms = value.seconds_in_ms()?,
            "nodeName" => task.nodes.names = vec![value.text()?.to_owned()],
            "nodeSelector" => {
                let labels = value.entries()?.into_iter();
                return all(labels.map(|(key, wanted)| select(task, key, wanted)));
            }
            "affinity" if requires_nodes(value) => {
                let why =
                    "the job would run on nodes that it must not; use `nodeSelector` or `--on`";
                return context.choices.unless_ignored(name, why);
            }
            "hostNetwork" if value.boolean()? => task.container.network = "host".to_owned(),
            "hostPID" | "hostIPC" if value.boolean()? => {
                let why = "changes the isolation, and is not supported";
                return context.choices.unless_ignored(name, why);
            }
            "imagePullSecrets" => {
                let first =
                    value.list()?.first().map(|secret| secret.text_of("name")).transpose()?;
                task.container.registry_secret = first.map(SecretRef::new);
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(self) -> Result<Draft, &'static str> {
        let Reader { mut draft, mut tasks, pod, .. } = self;
        draft.schedules = vec![self.schedule.spec().ok_or("has no `schedule`")?];

        let count = self.completions.unwrap_or(self.parallelism);
        let parallel_max = if self.parallelism < count { self.parallelism } else { 0 };
        for task in &mut tasks {
            if count > 1 {
                task.array = Some(ArraySpec { last: count - 1, parallel_max, ..ArraySpec::SINGLE });
            }
            if count > 1 && !task.graph.needs.is_empty() {
                let each = |name| format!("{name}{}", TaskGraph::ELEMENT_WISE);
                task.graph.needs = task.graph.needs.iter().map(each).collect::<Vec<_>>().into();
            }
            if self.backoff_limit > 0 {
                task.retries = Retries {
                    attempts: self.backoff_limit.min(RETRIES_MAX),
                    base_ms: 10_000,
                    factor_milli: 2_000,
                    max_ms: 360_000,
                    ..Retries::default()
                }
                .into();
            }
        }

        let has_images = tasks.iter().all(|task| !task.container.image.is_empty());
        let main = tasks.pop().filter(|last| last.name == draft.task.name);
        draft.task = match main {
            Some(main) if has_images && !pod.name.is_empty() => main,
            _ => return Err("needs a name, and a container with an `image`"),
        };
        draft.task.total_timeout_ms = self.deadline_ms;

        Ok(Draft {
            namespace: pod.namespace().to_owned(),
            name: pod.name,
            before: tasks,
            files: self.volumes.files,
            ..draft
        })
    }
}

fn in_order(object: Value<'_>) -> Vec<(u32, &str, Value<'_>)> {
    let mut fields = object.fields().unwrap_or_default();
    fields.sort_by_key(|(_, name, _)| LAST.iter().position(|last| last == name));
    fields
}

/// The names of the volumes that a container mounts.
fn mounted(container: Value<'_>) -> BTreeSet<&str> {
    let mounts = container.get("volumeMounts").and_then(|mounts| mounts.list().ok());
    mounts.into_iter().flatten().filter_map(|mount| mount.text_of("name").ok()).collect()
}

/// Whether an `affinity` has more than preferences.
fn requires_nodes(affinity: Value<'_>) -> bool {
    let kinds = affinity.entries().unwrap_or_default();
    kinds
        .iter()
        .any(|(_, kind)| kind.get("requiredDuringSchedulingIgnoredDuringExecution").is_some())
}

/// Reads a label of `nodeSelector`.
fn select(task: &mut TaskSpec, key: &str, wanted: Value<'_>) -> Outcome {
    match (key, wanted.text()?) {
        ("kubernetes.io/os" | "beta.kubernetes.io/os", "linux") => {}
        ("kubernetes.io/hostname", node) => task.nodes.names = vec![node.to_owned()],
        (_, wanted) => {
            let constraint = format!("{key}={wanted}");
            task.nodes.constraints.push(Constraint::parse(&constraint).map_err(refusal)?);
            return warn(format!(
                "becomes the constraint `{constraint}`; give the nodes the labels that they had in Kubernetes"
            ));
        }
    }
    Ok(())
}
