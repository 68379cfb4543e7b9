//! Walks through a Nomad job, and collects what its fields say.

use std::collections::BTreeSet;

use calendar::Zone;
use model::definition::{DstGap, DstOverlap, Overlap, Timing};
use model::job::limits::RETRIES_MAX;
use model::{ArraySpec, OnLost, Retries, ScheduleSpec};

use super::constraint;
use super::docker::Docker;
use super::tables::{BLOCKS, JOB};
use super::tree::{Node, Value};
use super::variables::Variables;
use crate::context::Context;
use crate::fields::{Outcome, refusal, warn};
use crate::go_cron;
use crate::job::{CATCH_UP_LATEST, Draft, kept_name};
use crate::report::{Import, Place};

/// The blocks whose fields are in the table `BLOCKS`.
const DETAILED: [&str; 5] = ["periodic", "config", "resources", "restart", "reschedule"];

/// Nomad measures processors in MHz, and the speed of the node is not known.
const MHZ_PER_PROCESSOR: u64 = 2_000;

pub(super) struct Reader<'a> {
    context: &'a Context<'a>,
    draft: Draft,
    variables: Variables,
    docker: Option<Docker>,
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
    pub(super) fn new(context: &'a Context<'a>, job: &Node) -> Reader<'a> {
        let mut draft = Draft { name: kept_name(&job.label, context), ..Draft::new(context) };
        (draft.task.grace_ms, draft.task.on_lost) = (5_000, OnLost::Requeue);
        Reader {
            context,
            draft,
            variables: Variables::of(job),
            docker: Docker::of(job),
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
        // What a group or a task says overrides the level above, wherever it stands.
        for node in nodes.iter().filter(|node| !is_level(node)).chain(nodes.iter().filter(is_level))
        {
            let (name, place) = (node.name.as_str(), Place::line(node.line));
            if DETAILED.contains(&parent) {
                let path = format!("{parent}.{name}");
                BLOCKS.row(&path).read(import, place, &path, || self.detail(&path, &node.value));
                continue;
            }
            JOB.row(name).read(import, place, name, || self.field(parent, name, &node.value));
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
            ("job", "type") => return Err(refusal("only `batch` jobs can be imported")),
            ("job", "priority") => task.priority = value.number()?,
            ("group", "count") => {
                let last = value
                    .number()?
                    .checked_sub(1)
                    .ok_or_else(|| refusal("is 0, so nothing runs"))?;
                task.array = (last > 0).then_some(ArraySpec { last, ..ArraySpec::SINGLE });
            }
            ("task", "driver") => match value.text()? {
                "raw_exec" | "docker" => {}
                "exec" => {
                    return warn(
                        "the process is not isolated, and does not run as `nobody` unless `user` says so",
                    );
                }
                other => {
                    return Err(refusal(format!(
                        "`{other}` is not supported; only `raw_exec`, `exec` and `docker` are"
                    )));
                }
            },
            ("task", "user") if self.docker.is_some() => {
                task.container.user = value.text()?.to_owned()
            }
            ("task", "user") => {
                self.draft.run_as = self.context.known_user(value.text()?).map_err(refusal)?.name
            }
            ("task", "env") | (_, "meta") => drop(self.variables.pairs(value)?),
            ("task", "kill_timeout") => task.grace_ms = value.duration_ms()?,
            (_, "constraint") => constraint::read(value, &mut task.nodes)?,
            (
                _,
                "job" | "group" | "task" | "periodic" | "config" | "resources" | "namespace"
                | "type" | "priority",
            )
            | (_, "count" | "driver" | "user" | "env" | "kill_timeout") => {
                return Err(refusal("is in the wrong block"));
            }
            _ => {}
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
            "periodic.enabled" if !value.boolean()? => {
                return Err(refusal("the job is disabled, but would run after the import"));
            }
            "periodic.spec_type" if value.text()? != "cron" => {
                return Err(refusal("must be `cron`"));
            }
            "config.command" => self.program = Some(self.word(value.text()?, true)?),
            "config.args" => {
                let words = value.texts()?.into_iter().map(|word| self.word(word, false));
                self.draft.task.command = words.collect::<Outcome<_>>()?;
            }
            "config.image"
            | "config.entrypoint"
            | "config.force_pull"
            | "config.network_mode"
            | "config.volumes" => {
                let docker =
                    self.docker.as_mut().ok_or_else(|| refusal("is for the driver `docker`"))?;
                docker.field(task, &path["config.".len()..], value, &mut self.variables)?;
            }
            "resources.memory_max" => match &mut self.docker {
                Some(docker) => docker.memory_max_bytes = u64::from(value.number()?) << 20,
                None => return warn("is not applied"),
            },
            "config.work_dir" => task.cwd = self.variables.replace(value.text()?)?,
            "resources.cpu" => {
                task.resources.cpu_milli = u64::from(value.number()?) * 1_000 / MHZ_PER_PROCESSOR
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
        for text in texts {
            self.timings.push(go_cron::timing(text)?);
        }
        if texts.iter().any(|text| text.split_ascii_whitespace().count() == 6) {
            return warn(
                "has six fields, of which Nomad reads the last as the year, not the first as seconds",
            );
        }
        Ok(())
    }

    fn word(&mut self, text: &str, is_program: bool) -> Outcome<String> {
        let word = self.variables.replace(text)?;
        let is_relative =
            is_program && self.docker.is_none() && word.contains('/') && !word.starts_with('/');
        if is_relative
            || ["local/", "secrets/", "../alloc/"].iter().any(|start| word.starts_with(start))
        {
            return Err(refusal(format!(
                "`{word}` is in the directory that Nomad makes for a task; write an absolute path"
            )));
        }
        Ok(word)
    }

    pub(super) fn finish(self) -> Result<Draft, &'static str> {
        let Reader { mut draft, zone, overlap, delay_ms, .. } = self;
        if self.timings.is_empty() {
            return Err("has no `periodic` block with an expression");
        }
        let has_work = self.program.is_some() && self.docker.is_none()
            || !draft.task.container.image.is_empty();
        if !has_work || !self.seen.contains("driver") {
            return Err("has no task with a `driver` and a `command`, or for `docker` an `image`");
        }
        draft.task.command.splice(..0, self.program);
        self.docker.into_iter().for_each(|docker| docker.finish(&mut draft.task));
        // Nomad restarts a task on its node, and then as often again on each node that it moves to.
        let attempts =
            self.restarts.saturating_add(1).saturating_mul(self.reschedules.saturating_add(1)) - 1;
        if attempts > 0 {
            let attempts = attempts.min(RETRIES_MAX);
            draft.task.retries =
                Retries { attempts, base_ms: delay_ms, max_ms: delay_ms, ..Retries::default() }
                    .into();
        }
        draft.env = self.variables.values;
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
