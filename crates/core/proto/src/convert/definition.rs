//! Conversions of job definitions, and of the entries of a ledger.

use std::str::FromStr;

use model::definition::{CatchUp, Deadline, Overlap, ParamSpec, ParamType, Timing, Upstream};
use model::{JobDefinition, JobSpec, Moment, RunId, ScheduleId, ScheduleSpec, TickRecord};
use prost::Message;

use super::jobs::{pairs, public_job, variables};
use super::{InvalidField, required};
use crate::job;

/// A definition as it is stored in the journal and in the state.
pub fn encode_definition(definition: &JobDefinition) -> Vec<u8> {
    job::Definition::from(definition).encode_to_vec()
}

/// The reverse of [`encode_definition`].
pub fn decode_definition(bytes: &[u8]) -> Result<JobDefinition, InvalidField> {
    job::Definition::decode(bytes).map_err(|_| InvalidField("definition"))?.try_into()
}

/// A definition without its job, and the encoding of that, for [`super::split_job`].
pub fn split_definition(bytes: &[u8]) -> Result<(JobDefinition, Vec<u8>), InvalidField> {
    #[derive(Message)]
    struct Definition {
        /// A message may come in several parts, which are merged.
        #[prost(bytes = "vec", repeated, tag = "1")]
        job: Vec<Vec<u8>>,
        #[prost(message, repeated, tag = "2")]
        params: Vec<job::Param>,
        #[prost(message, repeated, tag = "3")]
        schedules: Vec<job::Schedule>,
        #[prost(message, optional, tag = "4")]
        webhook: Option<job::IncomingWebhook>,
        #[prost(message, optional, tag = "5")]
        watch: Option<job::Watch>,
        #[prost(string, tag = "7")]
        renamed_from: String,
        #[prost(bool, tag = "8")]
        skips_default_receivers: bool,
        #[prost(string, repeated, tag = "9")]
        overridden_variables: Vec<String>,
    }
    let Definition {
        job,
        params,
        schedules,
        webhook,
        watch,
        renamed_from,
        skips_default_receivers,
        overridden_variables,
    } = Definition::decode(bytes).map_err(|_| InvalidField("definition"))?;
    let rest = job::Definition {
        job: job.first().map(|_| Default::default()),
        params,
        schedules,
        webhook,
        watch,
        source: String::new(),
        renamed_from,
        skips_default_receivers,
        overridden_variables,
    };
    Ok((rest.try_into()?, job.concat()))
}

/// How many tasks an encoded definition has. Unlike decoding them, this takes no memory.
pub fn count_tasks(definition: &[u8]) -> Result<usize, InvalidField> {
    #[derive(Message)]
    struct Definition {
        #[prost(message, required, tag = "1")]
        job: Job,
    }
    #[derive(Message)]
    struct Job {
        #[prost(message, repeated, tag = "7")]
        tasks: Vec<()>,
    }
    let definition = Definition::decode(definition).map_err(|_| InvalidField("definition"))?;
    Ok(definition.job.tasks.len())
}

/// A definition as clients see it: without the values of its secrets, but with its URLs.
pub fn public_definition(definition: &JobDefinition) -> job::Definition {
    let alerts = definition.job.alerts.iter().map(Into::into).collect();
    with_job(definition, job::Job { alerts, ..public_job(&definition.job) })
}

fn with_job(definition: &JobDefinition, job: job::Job) -> job::Definition {
    job::Definition {
        job: Some(job),
        params: definition.params.iter().map(job::Param::from).collect(),
        schedules: definition.schedules.iter().map(job::Schedule::from).collect(),
        webhook: definition.webhook.as_deref().map(Into::into),
        watch: definition.watch.as_deref().map(Into::into),
        source: definition.source.clone(),
        renamed_from: definition.renamed_from.clone(),
        skips_default_receivers: definition.skips_default_receivers,
        overridden_variables: definition.overridden_variables.clone(),
    }
}

/// Parses a name, or returns `None` for an empty one.
fn named<T: FromStr>(name: &str, field: &'static str) -> Result<Option<T>, InvalidField> {
    (!name.is_empty()).then(|| name.parse().map_err(|_| InvalidField(field))).transpose()
}

fn text_or_empty(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

impl From<&JobDefinition> for job::Definition {
    fn from(definition: &JobDefinition) -> Self {
        with_job(definition, (&definition.job).into())
    }
}

impl TryFrom<job::Definition> for JobDefinition {
    type Error = InvalidField;

    fn try_from(definition: job::Definition) -> Result<Self, InvalidField> {
        let schedule = |(mut schedule, position): (job::Schedule, u32)| {
            if schedule.name.is_empty() {
                schedule.name = position.to_string();
            }
            ScheduleSpec::try_from(schedule)
        };
        Ok(JobDefinition {
            job: JobSpec::try_from(required(definition.job, "job")?)?,
            webhook: definition.webhook.map(|webhook| Box::new(webhook.into())),
            watch: definition.watch.map(|watch| Box::new(watch.into())),
            source: definition.source,
            renamed_from: definition.renamed_from,
            skips_default_receivers: definition.skips_default_receivers,
            overridden_variables: definition.overridden_variables,
            params: definition
                .params
                .into_iter()
                .map(TryInto::try_into)
                .collect::<Result<_, _>>()?,
            schedules: definition
                .schedules
                .into_iter()
                .zip(1..)
                .map(schedule)
                .collect::<Result<_, _>>()?,
        })
    }
}

impl From<&ParamSpec> for job::Param {
    fn from(param: &ParamSpec) -> Self {
        let ParamSpec { name, kind, default, choices, description } = param.clone();
        job::Param { name, r#type: kind.to_string(), default, choices, description }
    }
}

impl TryFrom<job::Param> for ParamSpec {
    type Error = InvalidField;

    fn try_from(param: job::Param) -> Result<Self, InvalidField> {
        let job::Param { name, r#type, default, choices, description } = param;
        let kind = named(&r#type, "params.type")?.unwrap_or(ParamType::String);
        Ok(ParamSpec { name, kind, default, choices, description })
    }
}

impl From<&ScheduleSpec> for job::Schedule {
    fn from(schedule: &ScheduleSpec) -> Self {
        use job::schedule::Timing as Sent;
        let (timing, seconds) = match &schedule.timing {
            Timing::Cron { expression, seconds } => (Sent::Cron(expression.clone()), *seconds),
            Timing::Every(ms) => (Sent::EveryMs(*ms), false),
            Timing::At(ms) => (Sent::AtMs(*ms), false),
        };
        let CatchUp { policy, window_ms, max } = schedule.catch_up;
        let catch_up = || job::CatchUp { policy: policy.to_string(), window_ms, max };
        job::Schedule {
            name: schedule.name.clone(),
            timing: Some(timing),
            seconds,
            from_ms: schedule.from_ms,
            until_ms: schedule.until_ms,
            zone: schedule.zone.clone(),
            dst_gap: text_or_empty(schedule.dst_gap),
            dst_overlap: text_or_empty(schedule.dst_overlap),
            exclude: schedule.exclude.clone(),
            params: variables(&schedule.params),
            overlap: schedule.overlap.to_string(),
            catch_up: (schedule.catch_up != CatchUp::default()).then(catch_up),
            pause_after_failures: schedule.pause_after_failures,
            alert_after_failures: schedule.alert_after_failures,
            wait_for: schedule.wait_for.iter().map(ToString::to_string).collect(),
            period: text_or_empty(schedule.period),
            wait_timeout_ms: schedule.wait_timeout_ms,
            deadline: text_or_empty(schedule.deadline),
            alerts: schedule.alerts.iter().map(job::Alert::from).collect(),
        }
    }
}

impl TryFrom<job::Schedule> for ScheduleSpec {
    type Error = InvalidField;

    fn try_from(schedule: job::Schedule) -> Result<Self, InvalidField> {
        use job::schedule::Timing as Sent;
        let timing = match required(schedule.timing, "schedules.timing")? {
            Sent::Cron(expression) => Timing::Cron { expression, seconds: schedule.seconds },
            Sent::EveryMs(ms) => Timing::Every(ms),
            Sent::AtMs(ms) => Timing::At(ms),
        };

        let sent = schedule.catch_up.unwrap_or_default();
        let usual = CatchUp::default();
        let catch_up = CatchUp {
            policy: named(&sent.policy, "schedules.catch_up.policy")?.unwrap_or(usual.policy),
            window_ms: sent.window_ms,
            max: if sent.max == 0 { usual.max } else { sent.max },
        };

        let overlap = (!schedule.overlap.is_empty()).then(|| Overlap::parse(&schedule.overlap));
        let deadline = (!schedule.deadline.is_empty()).then(|| Deadline::parse(&schedule.deadline));

        let wait_for: Result<Vec<_>, _> =
            schedule.wait_for.iter().map(|text| Upstream::from_str(text)).collect();
        Ok(ScheduleSpec {
            name: schedule.name,
            timing,
            from_ms: schedule.from_ms,
            until_ms: schedule.until_ms,
            zone: if schedule.zone.is_empty() { "UTC".to_owned() } else { schedule.zone },
            dst_gap: named(&schedule.dst_gap, "schedules.dst_gap")?,
            dst_overlap: named(&schedule.dst_overlap, "schedules.dst_overlap")?,
            period: named(&schedule.period, "schedules.period")?,
            exclude: schedule.exclude,
            params: pairs(schedule.params),
            overlap: overlap
                .transpose()
                .map_err(|_| InvalidField("schedules.overlap"))?
                .unwrap_or_default(),
            catch_up,
            pause_after_failures: schedule.pause_after_failures,
            alert_after_failures: schedule.alert_after_failures,
            wait_for: wait_for.map_err(|_| InvalidField("schedules.wait_for"))?,
            wait_timeout_ms: schedule.wait_timeout_ms,
            deadline: deadline.transpose().map_err(|_| InvalidField("schedules.deadline"))?,
            alerts: schedule.alerts.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
        })
    }
}

impl From<&TickRecord> for job::TickRecord {
    fn from(record: &TickRecord) -> Self {
        job::TickRecord {
            job: record.schedule.job.to_string(),
            schedule: record.schedule.name.to_string(),
            tick_ms: record.tick.at_ms,
            offset_s: record.tick.offset_s,
            last_ms: record.last_ms,
            count: record.count,
            trigger: record.trigger.to_string(),
            outcome: record.outcome.to_string(),
            run: record.run.map_or(0, |run| run.0),
            detail: record.detail.clone(),
            decided_ms: record.decided_ms,
        }
    }
}

impl TryFrom<job::TickRecord> for TickRecord {
    type Error = InvalidField;

    fn try_from(record: job::TickRecord) -> Result<Self, InvalidField> {
        let job = record.job.parse().map_err(|_| InvalidField("job"))?;
        Ok(TickRecord {
            schedule: ScheduleId { job, name: record.schedule.into() },
            tick: Moment { at_ms: record.tick_ms, offset_s: record.offset_s },
            last_ms: record.last_ms,
            count: record.count,
            trigger: record.trigger.parse().map_err(|()| InvalidField("trigger"))?,
            outcome: record.outcome.parse().map_err(|()| InvalidField("outcome"))?,
            run: (record.run > 0).then_some(RunId(record.run)),
            detail: record.detail,
            decided_ms: record.decided_ms,
        })
    }
}

#[cfg(test)]
mod tests {
    use model::definition::{Alert, AlertKind, AlertTarget, CatchUpPolicy, DstGap, DstOverlap};
    use model::{SecretRef, TaskSpec};

    use super::*;

    #[test]
    fn definitions_round_trip() {
        let secret = SecretRef { name: "db".into(), owner: "ann".into() };
        let mut task = TaskSpec::new(vec!["true".into()]);
        task.named_secrets = vec![("PASSWORD".into(), secret.clone())];
        task.locks = [("db".to_owned(), 2)].into_iter().collect();
        let mut webhook = AlertTarget::webhook("https://a.example/");
        if let AlertTarget::Webhook(webhook) = &mut webhook {
            webhook.secret = Some(secret);
        }
        let job = AlertTarget::Job("a/page".parse().unwrap());
        let full = ScheduleSpec {
            name: "weekend".into(),
            timing: Timing::Cron { expression: "* * * * * *".into(), seconds: true },
            from_ms: Some(0),
            until_ms: Some(9_000),
            zone: "Europe/Berlin".into(),
            dst_gap: Some(DstGap::Skip),
            dst_overlap: Some(DstOverlap::Last),
            exclude: vec!["2026-12-24".into()],
            params: vec![("day".into(), "today".into())],
            overlap: Overlap::QueueAll(3),
            catch_up: CatchUp { policy: CatchUpPolicy::All, window_ms: 5, max: 6 },
            pause_after_failures: 2,
            alert_after_failures: 3,
            wait_for: vec!["load".parse().unwrap(), "team/load:nightly".parse().unwrap()],
            period: Some(model::PeriodKind::Begun),
            wait_timeout_ms: 7_000,
            deadline: Some(Deadline::After(90_500)),
            alerts: vec![Alert::new(AlertKind::Late, webhook), Alert::new(AlertKind::Failed, job)],
        };
        let day = ParamSpec {
            name: "day".into(),
            kind: ParamType::Date,
            default: Some(String::new()),
            choices: vec!["today".into()],
            description: "which".into(),
        };
        let definition = JobDefinition {
            source: "infra".into(),
            renamed_from: "daily".into(),
            skips_default_receivers: true,
            overridden_variables: vec!["DATA".into()],
            webhook: Some(Box::new(model::definition::IncomingWebhook {
                secret: model::SecretRef::new("hook"),
                params: vec![("day".into(), "${body.day}".into())],
                condition: "${body.ref} == main".into(),
                in_order: true,
            })),
            watch: Some(Box::new(model::definition::Watch {
                task: "list".into(),
                param: "day".into(),
                every_ms: 5_000,
                skip_existing: true,
                in_order: true,
                alert_after_failures: 2,
            })),
            job: JobSpec { tasks: vec![task], ..JobSpec::default() },
            params: vec![day],
            schedules: vec![
                full,
                ScheduleSpec::new(Timing::Every(7)),
                ScheduleSpec::new(Timing::At(8)),
            ],
        };
        assert_eq!(decode_definition(&encode_definition(&definition)), Ok(definition));
    }
}
