//! Walks through a Nomad job, and collects what its fields say.

use std::collections::BTreeSet;

use calendar::Zone;
use model::definition::{DstGap, DstOverlap, Overlap, Timing};
use model::job::limits::RETRIES_MAX;
use model::{ArraySpec, EachNode, OnLost, Retries, ScheduleSpec};

use super::docker::Docker;
use super::tables::{BLOCKS, JOB};
use super::tree::{Node, Value};
use super::variables::Variables;
use super::{constraint, directory, template};
use crate::context::Context;
use crate::fields::SANDBOXING;
use crate::go_cron::{self, Dialect};
use crate::job::{CATCH_UP_LATEST, Draft, kept_name};
use crate::outcome::{Outcome, all, refusal, warn};
use crate::report::{Import, Place};

/// The blocks whose fields are in the table `BLOCKS`.
const DETAILED: [&str; 5] = ["periodic", "config", "resources", "restart", "reschedule"];

/// Nomad measures CPUs in MHz, and the speed of the node is not known.
const MHZ_PER_CPU: u64 = 2_000;

pub(super) struct Reader<'a> {
    context: &'a Context<'a>,
    draft: Draft,
    variables: Variables<'a>,
    docker: Option<Docker<'a>>,
    /// Whether a template has made a file that is not only for variables.
    has_files: bool,
    /// Whether the driver is `exec`, whose root is the directory of the task.
    is_isolated: bool,
    /// Which of `job`, `group`, `task` and `driver` have occurred.
    seen: BTreeSet<String>,
    timings: Vec<Timing>,
    zone: String,
    overlap: Overlap,
    program: Option<String>,
    restarts: u32,
    reschedules: u32,
    delay_ms: u64,
}

impl<'a> Reader<'a> {
    /// A reader with Nomad's defaults for batch jobs.
    pub(super) fn new(context: &'a Context<'a>, job: &'a Node) -> Reader<'a> {
        let mut draft = Draft { name: kept_name(&job.label, context), ..Draft::new(context) };
        draft.task.grace_ms = 5_000;
        draft.task.on_lost = OnLost::Requeue;
        let docker = Docker::of(job, context);
        Reader {
            context,
            draft,
            variables: Variables::of(job, docker.is_some(), context),
            docker,
            has_files: false,
            is_isolated: false,
            seen: BTreeSet::new(),
            timings: Vec::new(),
            zone: "UTC".to_owned(),
            overlap: Overlap::Allow,
            program: None,
            restarts: 3,
            reschedules: 1,
            delay_ms: 15_000,
        }
    }

    /// Reads the contents of the block `parent`, or of the file if that is empty.
    pub(super) fn walk(&mut self, import: &mut Import, parent: &str, nodes: &[Node]) {
        let is_level = |node: &&Node| ["job", "group", "task"].contains(&node.name.as_str());
        // What a group or a task says overrides the level above, wherever it stands. Scripts
        // and the command use the variables that templates set.
        let mut nodes = Vec::from_iter(nodes);
        let choices = &self.context.choices;
        let is_file = |node: &Node| node.name == "template" && node.value.get("env").is_none();
        nodes.sort_by_key(|node| (is_level(node), node.name == "config", is_file(node)));
        for node in nodes {
            let name = node.name.as_str();
            let place = Place::line(node.line);
            if DETAILED.contains(&parent) {
                let path = format!("{parent}.{name}");
                BLOCKS.row(&path).read(import, choices, place, &path, || {
                    let outcome = self.detail(&path, &node.value);
                    self.variables.with_remarks(outcome)
                });
                continue;
            }
            JOB.row(name).read(import, choices, place, name, || {
                let outcome = self.field(parent, name, &node.value);
                self.variables.with_remarks(outcome)
            });
            if is_level(&node) || DETAILED.contains(&name) {
                self.walk(import, name, node.value.nodes().unwrap_or_default());
            }
        }
    }

    fn field(&mut self, parent: &str, name: &str, value: &Value) -> Outcome {
        let is_first = self.seen.insert(name.to_owned());
        let task = &mut self.draft.task;
        match (parent, name) {
            (_, "job" | "group" | "task") if !is_first => {
                return Err(refusal(format!(
                    "there is more than one {name}; import each as a job of its own"
                )));
            }
            ("", "job") | ("job", "group" | "task" | "periodic") | ("group", "task") => {
                _ = value.nodes()?
            }
            ("task", "config" | "resources") | (_, "restart" | "reschedule") => {
                _ = value.nodes()?
            }

            ("job", "id") => self.draft.name = kept_name(value.text()?, self.context),
            ("job", "namespace") => self.draft.namespace = value.text()?.to_owned(),
            ("job", "type") if value.text()? == "batch" => {}
            // Nomad passes over a node that is down, and moves nothing to another one.
            ("job", "type") if value.text()? == "sysbatch" => {
                task.each_node =
                    Some(Box::new(EachNode { allow_absent: true, ..EachNode::default() }));
            }
            ("job", "type") => {
                return Err(refusal("only `batch` and `sysbatch` jobs can be imported"));
            }
            ("job", "priority") => task.priority = value.number()?,

            ("group", "count") => {
                let last = value
                    .number()?
                    .checked_sub(1)
                    .ok_or_else(|| refusal("is 0, so nothing runs"))?;
                task.array = (last > 0).then_some(ArraySpec { last, ..ArraySpec::SINGLE });
            }
            ("task", "driver" | "user" | "env" | "kill_timeout" | "template" | "volume_mount")
            | (_, "meta") => return self.of_task(name, value),
            (_, "constraint") => constraint::read(value, &mut task.nodes, &self.context.choices)?,

            (
                _,
                "job" | "group" | "task" | "periodic" | "config" | "resources" | "namespace"
                | "type" | "priority",
            )
            | (
                _,
                "count" | "driver" | "user" | "env" | "kill_timeout" | "template" | "volume_mount",
            ) => {
                return Err(refusal("is in the wrong block"));
            }
            _ => {}
        }
        Ok(())
    }

    fn of_task(&mut self, name: &str, value: &Value) -> Outcome {
        let Draft { task, namespace, .. } = &mut self.draft;
        match (name, &self.docker) {
            ("driver", _) => match value.text()? {
                "raw_exec" | "docker" => {}
                "exec" => {
                    self.is_isolated = true;
                    if self.draft.run_as.is_empty() {
                        self.draft.run_as = "nobody".to_owned();
                    }
                    let why = "the process would see all files of its node, and have no `/local`";
                    return self.context.choices.unless_ignored(SANDBOXING, why);
                }
                other => {
                    return Err(refusal(format!(
                        "`{other}` is not supported; only `raw_exec`, `exec` and `docker` are"
                    )));
                }
            },
            ("user", Some(_)) => task.container.user = value.text()?.to_owned(),
            ("user", None) => {
                self.draft.run_as = value.text()?.to_owned();
                return self.context.check_user(value.text()?);
            }
            ("kill_timeout", _) => task.grace_ms = value.duration_ms()?,
            ("template", _) => {
                let (is_file, warnings) =
                    template::read(value, &mut self.draft, &mut self.variables, self.context)?;
                self.has_files |= is_file;
                return warnings;
            }
            ("volume_mount", Some(docker)) => return docker.volume_mount(task, namespace, value),
            ("volume_mount", None) => {
                let why = "a process sees the files of its node, and nothing is mounted for it";
                return self.context.choices.unless_ignored(name, why);
            }
            _ => return self.variables.outcome_of(value),
        }
        Ok(())
    }

    fn detail(&mut self, path: &str, value: &Value) -> Outcome {
        let task = &mut self.draft.task;
        match path {
            "periodic.cron" => self.add_timings(&[value.text()?])?,
            "periodic.crons" => self.add_timings(&value.texts()?)?,
            "periodic.time_zone" => {
                let name =
                    if value.text()? == "Local" { &self.context.zone } else { value.text()? };
                let zone = Zone::find(name)
                    .ok_or_else(|| refusal(format!("`{name}` is not a time zone")))?;
                self.zone = zone.name().to_owned();
            }
            "periodic.prohibit_overlap" if value.boolean()? => self.overlap = Overlap::Skip,
            "periodic.enabled" => self.draft.is_paused = !value.boolean()?,
            "periodic.spec_type" if value.text()? != "cron" => {
                return Err(refusal("must be `cron`"));
            }

            "config.command" => self.program = Some(self.word(value.text()?)?),
            "config.args" => {
                let words = value.texts()?.into_iter().map(|word| self.word(word));
                self.draft.task.command = words.collect::<Outcome<_>>()?;
            }
            "config.image"
            | "config.entrypoint"
            | "config.force_pull"
            | "config.network_mode"
            | "config.mount"
            | "config.mounts"
            | "config.volumes" => {
                let docker =
                    self.docker.as_mut().ok_or_else(|| refusal("is for the driver `docker`"))?;
                docker.field(task, &path["config.".len()..], value, &mut self.variables)?;
            }
            "config.privileged" if value.boolean()? => {
                return self.context.choices.unless_ignored(path, "is not supported");
            }
            "config.work_dir" => self.draft.task.cwd = self.word(value.text()?)?,

            "resources.memory_max" => match &mut self.docker {
                Some(docker) => docker.memory_max_bytes = u64::from(value.number()?) << 20,
                None => return warn("is not applied"),
            },
            "resources.cpu" => {
                task.resources.cpu_milli = u64::from(value.number()?) * 1_000 / MHZ_PER_CPU
            }
            "resources.cores" => task.resources.cpu_milli = u64::from(value.number()?) * 1_000,
            "resources.memory" => task.resources.memory_bytes = u64::from(value.number()?) << 20,

            "restart.attempts" => self.restarts = value.number()?,
            "restart.delay" => self.delay_ms = value.duration_ms()?,
            "reschedule.attempts" => self.reschedules = value.number()?,
            "restart.mode" if value.text()? != "fail" => {
                return warn("a run fails after its last retry, instead of going on for ever");
            }
            "reschedule.unlimited" if value.boolean()? => {
                return warn("a run fails after its last retry, instead of going on for ever");
            }
            _ => {}
        }
        Ok(())
    }

    fn add_timings(&mut self, texts: &[&str]) -> Outcome {
        all(texts.iter().map(|text| {
            let (timing, warnings) = go_cron::timing(text, Dialect::Nomad)?;
            self.timings.push(timing);
            warnings
        }))
    }

    fn word(&mut self, text: &str) -> Outcome<String> {
        let word = self.variables.replace(text)?;
        let in_root = ["/local/", "/secrets/", "/alloc/"].iter().any(|it| word.starts_with(it));
        Ok(match word.strip_prefix("../alloc/") {
            Some(below) if self.docker.is_none() => format!("{}/alloc/{below}", directory::TOP),
            _ if in_root && self.is_isolated => format!("{}{word}", directory::TOP),
            _ => word,
        })
    }

    pub(super) fn finish(self) -> Result<Draft, String> {
        let Reader { mut draft, zone, overlap, delay_ms, .. } = self;
        if self.timings.is_empty() {
            return Err("has no `periodic` block with an expression".to_owned());
        }
        let has_work = self.program.is_some() && self.docker.is_none()
            || !draft.task.container.image.is_empty();
        if !has_work || !self.seen.contains("driver") {
            let text = "has no task with a `driver` and a `command`, or for `docker` an `image`";
            return Err(text.to_owned());
        }

        draft.task.command.splice(..0, self.program);
        let names_directories = self.variables.names_directories;
        draft.env = self.variables.values;
        match self.docker {
            Some(docker) => {
                docker.finish(&mut draft.task);
                directory::for_container(&mut draft, names_directories || self.has_files);
            }
            None => directory::for_process(&mut draft, names_directories)?,
        }

        // Nomad restarts a task on its node, and then as often again on each node that it moves to.
        let moves = if draft.task.each_node.is_some() { 0 } else { self.reschedules };
        let attempts = self.restarts.saturating_add(1).saturating_mul(moves.saturating_add(1)) - 1;
        if attempts > 0 {
            let attempts = attempts.min(RETRIES_MAX);
            draft.task.retries =
                Retries { attempts, base_ms: delay_ms, max_ms: delay_ms, ..Retries::default() }
                    .into();
        }

        let changes_clocks = zone != "UTC";
        let schedule = |timing| ScheduleSpec {
            zone: zone.clone(),
            dst_gap: changes_clocks.then_some(DstGap::Skip),
            dst_overlap: changes_clocks.then_some(DstOverlap::Both),
            overlap,
            catch_up: CATCH_UP_LATEST,
            ..ScheduleSpec::new(timing)
        };
        draft.schedules = self.timings.into_iter().map(schedule).collect();
        Ok(draft)
    }
}
