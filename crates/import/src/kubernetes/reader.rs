//! Walks through a CronJob, and collects what its fields say.

use calendar::Zone;
use model::definition::{CatchUp, DstGap, DstOverlap, Overlap, Timing};
use model::job::limits::RETRIES_MAX;
use model::{ArraySpec, Constraint, OnLost, Retries, ScheduleSpec, SecretRef};

use super::container::{self, Container};
use super::tables::{CONTAINER, CRON_JOB, JOB, POD};
use super::value::Value;
use crate::context::Context;
use crate::fields::{Outcome, Table, refusal};
use crate::go_cron;
use crate::job::{CATCH_UP_LATEST, Draft, kept_name};
use crate::report::{Import, Place};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    CronJob,
    Job,
    Pod,
    Container,
}

pub(super) struct Reader<'a> {
    context: &'a Context<'a>,
    draft: Draft,
    container: Container,
    timing: Option<Timing>,
    zone: String,
    overlap: Overlap,
    catch_up: CatchUp,
    backoff_limit: u32,
    completions: Option<u32>,
    parallelism: u32,
}

impl<'a> Reader<'a> {
    /// Reads a CronJob with the defaults of Kubernetes, and notes what becomes of each field.
    pub(super) fn read(
        object: Value<'_>,
        import: &mut Import,
        context: &'a Context<'a>,
    ) -> Result<Draft, &'static str> {
        let mut reader = Reader {
            context,
            draft: Draft::new(context),
            container: Container::default(),
            timing: None,
            zone: "UTC".to_owned(),
            overlap: Overlap::Allow,
            catch_up: CATCH_UP_LATEST,
            backoff_limit: 6,
            completions: None,
            parallelism: 1,
        };
        reader.draft.task.on_lost = OnLost::Requeue;
        reader.walk(import, Level::CronJob, object);
        reader.finish()
    }

    fn walk(&mut self, import: &mut Import, level: Level, object: Value<'_>) {
        let mut fields = object.fields().unwrap_or_default();
        // A container uses the volumes and overrides the user of its pod, and its command uses its variables.
        fields.sort_by_key(|(_, name, _)| ["containers", "command", "args"].contains(name));
        for (line, name, value) in fields {
            let table: &Table = match level {
                Level::CronJob => &CRON_JOB,
                Level::Job => &JOB,
                Level::Pod => &POD,
                Level::Container => &CONTAINER,
            };
            let mut below = None;
            table.row(name).read(import, Place::line(line), name, || {
                below = match (level, name) {
                    (_, "spec") => Some((level, value)),
                    (Level::CronJob, "jobTemplate") => Some((Level::Job, value)),
                    (Level::Job, "template") => Some((Level::Pod, value)),
                    (Level::Pod, "containers") => match value.list()?[..] {
                        [only] => Some((Level::Container, only)),
                        _ => {
                            return Err(refusal(
                                "has more than one; make each a task of a job file",
                            ));
                        }
                    },
                    (Level::CronJob, _) => return self.of_cron_job(name, value),
                    (Level::Job, _) => return self.of_job(name, value),
                    (Level::Pod, _) => return self.of_pod(name, value),
                    (Level::Container, _) => {
                        return self.container.field(&mut self.draft, name, value);
                    }
                };
                below.map_or(Ok(()), |(_, value)| value.fields().map(drop))
            });
            if let Some((level, value)) = below {
                self.walk(import, level, value);
            }
        }
    }

    fn of_cron_job(&mut self, name: &str, value: Value<'_>) -> Outcome {
        match name {
            "metadata" => {
                self.draft.name = kept_name(value.text_of("name")?, self.context);
                if let Some(namespace) = value.get("namespace") {
                    self.draft.namespace = namespace.text()?.to_owned();
                }
            }
            "schedule" => {
                let text = value.text()?.trim();
                if !text.starts_with('@') && text.split_ascii_whitespace().count() != 5 {
                    return Err(refusal(format!(
                        "`{text}` must have five fields; a zone belongs in `timeZone`"
                    )));
                }
                self.timing = Some(go_cron::timing(text)?);
            }
            "timeZone" => {
                let name = value.text()?;
                let zone = Zone::find(name)
                    .ok_or_else(|| refusal(format!("`{name}` is not a time zone")))?;
                self.zone = zone.name().to_owned();
            }
            "concurrencyPolicy" => {
                self.overlap = match value.text()? {
                    "Allow" => Overlap::Allow,
                    // Kubernetes starts the latest tick that it has held back once the job has ended.
                    "Forbid" => Overlap::QueueOne,
                    "Replace" => Overlap::Replace,
                    _ => return Err(refusal("must be `Allow`, `Forbid` or `Replace`")),
                }
            }
            "startingDeadlineSeconds" => self.catch_up.window_ms = value.seconds_in_ms()?,
            "suspend" if value.boolean()? => return Err(refusal(SUSPENDED)),
            _ => {}
        }
        Ok(())
    }

    fn of_job(&mut self, name: &str, value: Value<'_>) -> Outcome {
        match name {
            "backoffLimit" => self.backoff_limit = value.number()?,
            "activeDeadlineSeconds" => self.draft.task.total_timeout_ms = value.seconds_in_ms()?,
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
            "suspend" if value.boolean()? => return Err(refusal(SUSPENDED)),
            _ => {}
        }
        Ok(())
    }

    fn of_pod(&mut self, name: &str, value: Value<'_>) -> Outcome {
        let task = &mut self.draft.task;
        match name {
            "volumes" => return self.container.volumes(value),
            "securityContext" => return self.container.security(value),
            "terminationGracePeriodSeconds" => task.grace_ms = value.seconds_in_ms()?,
            "activeDeadlineSeconds" => task.timeout_ms = value.seconds_in_ms()?,
            "nodeName" => task.nodes.names = vec![value.text()?.to_owned()],
            "nodeSelector" => {
                for (_, key, wanted) in value.fields()? {
                    match (key, wanted.text()?) {
                        ("kubernetes.io/os", "linux") => {}
                        ("kubernetes.io/hostname", node) => {
                            task.nodes.names = vec![node.to_owned()]
                        }
                        (_, wanted) => task
                            .nodes
                            .constraints
                            .push(Constraint::parse(&format!("{key}={wanted}")).map_err(refusal)?),
                    }
                }
            }
            "hostNetwork" if value.boolean()? => task.container.network = "host".to_owned(),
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
        let Reader { mut draft, zone, overlap, catch_up, .. } = self;
        let timing = self.timing.ok_or("has no `schedule`")?;
        if draft.task.container.image.is_empty() || draft.name.is_empty() {
            return Err("needs a name, and a container with an `image`");
        }
        container::finish(self.container, &mut draft.task);
        let count = self.completions.unwrap_or(self.parallelism);
        let parallel_max = if self.parallelism < count { self.parallelism } else { 0 };
        draft.task.array =
            (count > 1).then_some(ArraySpec { last: count - 1, parallel_max, ..ArraySpec::SINGLE });
        if self.backoff_limit > 0 {
            let attempts = self.backoff_limit.min(RETRIES_MAX);
            let (base_ms, factor_milli, max_ms) = (10_000, 2_000, 360_000);
            draft.task.retries =
                Retries { attempts, base_ms, factor_milli, max_ms, ..Retries::default() }.into();
        }
        let changes_clocks = zone != "UTC";
        draft.schedules = vec![ScheduleSpec {
            zone,
            dst_gap: changes_clocks.then_some(DstGap::Skip),
            dst_overlap: changes_clocks.then_some(DstOverlap::Both),
            overlap,
            catch_up,
            ..ScheduleSpec::new(timing)
        }];
        Ok(draft)
    }
}

const SUSPENDED: &str = "the job is suspended, but would run after the import";
