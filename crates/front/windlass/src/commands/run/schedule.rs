//! The flags with which `run` registers its command with a schedule, instead of running it now.

use std::collections::BTreeSet;

use calendar::Zone;
use clap_complete::ArgValueCandidates;
use client::Client;
use model::definition::{Alert, CatchUp, CatchUpPolicy, Overlap, REASON_OF_RUN, Timing};
use model::job::Fault;
use model::{JobDefinition, JobSpec, ScheduleSpec, text};
use proto::api::{AppliedJob, GetJobRequest};
use serde_json::Value;
use timetable::{Timetable, Zones};
use tonic::Status;

use super::flag_names;
use crate::failure::Failure;
use crate::register::{self, Registration};
use crate::show::out;
use crate::{job_file, zone};

#[derive(clap::Args, Debug)]
#[command(group = clap::ArgGroup::new("timing").requires("name").conflicts_with_all(["file", "idempotency_key"]))]
pub(super) struct ScheduleArgs {
    /// Register a job that runs at the times of EXPR: `'30 2 * * *'`
    ///
    /// It needs `--name`, and replaces your job of that name, unless that is pinned to other nodes, or would lose settings of its job file. `windlass help schedules` explains the syntax.
    #[arg(long, value_name = "EXPR", group = "timing")]
    cron: Option<String>,
    /// Register a job that runs at this interval: `90s`
    #[arg(long, value_name = "TIME", value_parser = text::parse_duration_ms, group = "timing")]
    #[arg(hide_short_help = true)]
    every: Option<u64>,
    /// Register a job that runs once, at a time of its zone: `2026-12-24T18:00`
    #[arg(long, value_name = "TIME", group = "timing", hide_short_help = true)]
    at: Option<String>,
    /// The first day or time of the schedule; `--every` counts from it
    #[arg(
        long,
        value_name = "TIME",
        requires = "timing",
        conflicts_with = "at",
        hide_short_help = true
    )]
    from: Option<String>,
    /// The last day or time of the schedule
    #[arg(
        long,
        value_name = "TIME",
        requires = "timing",
        conflicts_with = "at",
        hide_short_help = true
    )]
    until: Option<String>,
    /// Time zone of the schedule: `Europe/Berlin` (default: UTC)
    #[arg(long, value_name = "ZONE", value_parser = zone::parse, requires = "timing")]
    #[arg(add = ArgValueCandidates::new(zone::candidates), hide_short_help = true)]
    zone: Option<Zone>,
    /// The first field of `--cron` is for seconds
    #[arg(long, requires = "cron", hide_short_help = true)]
    seconds: bool,
    /// Policy for a tick while an earlier run is unfinished (default: `skip`)
    ///
    /// `allow`, `skip`, `queue_one`, `queue_all`, `replace` or `terminate`.
    #[arg(long, value_name = "WHAT", value_parser = Overlap::parse, requires = "timing")]
    #[arg(hide_short_help = true)]
    overlap: Option<Overlap>,
    /// Ticks to run after an outage: `skip`, `latest` (default) or `all`
    #[arg(long, value_name = "WHICH", value_parser = catch_up, requires = "timing")]
    #[arg(hide_short_help = true)]
    catch_up: Option<CatchUpPolicy>,
}

fn catch_up(text: &str) -> Result<CatchUpPolicy, String> {
    text.parse().map_err(|()| "it is `skip`, `latest` or `all`".to_owned())
}

impl ScheduleArgs {
    /// The schedule, if there is one.
    pub(super) fn schedule(&self, alerts: Vec<Alert>) -> Result<Option<ScheduleSpec>, Failure> {
        let zone = || self.zone.clone().unwrap_or_default();
        let time = |flag: &str, text: &str, parse: fn(&str, &Zone) -> Option<u64>| {
            let problem = format!("--{flag}: `{text}` is not a time such as `2026-12-24T18:00`");
            parse(text, &zone()).ok_or_else(|| Failure::usage(problem))
        };

        let timing = match (&self.cron, self.every, &self.at) {
            (Some(expression), ..) => {
                Timing::Cron { expression: expression.clone(), seconds: self.seconds }
            }
            (_, Some(ms), _) => Timing::Every(ms),
            (.., Some(at)) => Timing::At(time("at", at, timetable::parse_time)?),
            (None, None, None) => return Ok(None),
        };
        let from = self.from.as_ref().map(|text| time("from", text, timetable::parse_time));
        let until = self.until.as_ref().map(|text| time("until", text, timetable::parse_end));

        let usual = CatchUp::default();
        Ok(Some(ScheduleSpec {
            zone: zone().name().to_owned(),
            overlap: self.overlap.unwrap_or_default(),
            catch_up: CatchUp { policy: self.catch_up.unwrap_or(usual.policy), ..usual },
            from_ms: from.transpose()?,
            until_ms: until.transpose()?,
            alerts,
            ..ScheduleSpec::new(timing)
        }))
    }
}

/// The job with its schedule, if both are valid.
pub(super) fn definition(job: JobSpec, schedule: ScheduleSpec) -> Result<JobDefinition, Failure> {
    let definition = JobDefinition { schedules: vec![schedule], ..JobDefinition::new(job) };
    let faults = timetable::faults(&definition, &mut Zones::default());
    if faults.is_empty() {
        Ok(definition)
    } else {
        Err(job_file::failure(faults.iter().map(by_flag)))
    }
}

pub(super) async fn register(
    client: &Client,
    definition: JobDefinition,
    json: bool,
) -> Result<u8, Failure> {
    let words = in_words(&definition);
    let tied = jobfile::tied_task_warning(&definition, "add `--pending-timeout TIME`");

    let reason = REASON_OF_RUN.to_owned();
    let registration =
        Registration { definitions: vec![definition], reason, ..Registration::default() };
    let failed = |status: Status| registration.failure(client, &status, |_, fault| by_flag(fault));
    let plan = Registration { dry_run: true, ..registration.clone() };
    for planned in plan.send(client).await.map_err(failed)? {
        require_no_loss(client, &planned).await?;
        require_same_nodes(planned, &registration.definitions[0])?;
    }
    let applied = registration.send(client).await.map_err(failed)?;

    register::print(&applied, json)?;
    if let Some(Fault { problem, .. }) = tied {
        out::note(format!("warning: {problem}"));
    }
    if !json && let Some(words) = words {
        out::note(format!("it runs {words}"));
    }
    Ok(0)
}

/// A command must not strip a job of what its file has set, such as alerts and a deadline.
///
/// Refusing every job that `run` has not made would be simpler, but the versions of 0.3.0 do not say what made them.
async fn require_no_loss(client: &Client, planned: &AppliedJob) -> Result<(), Failure> {
    let as_file = |job: proto::job::Definition| {
        JobDefinition::try_from(job).ok().map(|job| jobfile::to_value(&job))
    };
    let before = planned.before.clone().and_then(as_file);
    let after = planned.after.clone().and_then(as_file);
    let lost = before.zip(after).map(|(before, after)| lost_keys("", &before, &after));
    let Some(lost) = lost.filter(|keys| !keys.is_empty()) else { return Ok(()) };

    let id = &planned.job;
    let answer = client.jobs().get_job(GetJobRequest { job: id.clone() }).await;
    let answer = answer.map_err(|status| client.failure(&format!("look for `{id}`"), &status))?;
    let current = answer.into_inner().versions.into_iter().next().unwrap_or_default();
    if current.because.unwrap_or_default().reason == REASON_OF_RUN {
        return Ok(());
    }

    let lost = lost.join("`, `");
    let message = format!("the job `{id}` would lose `{lost}`; nothing is registered");
    Err(Failure::new(message).hint(format!(
        "edit and apply its file, which `windlass job show {id}` prints; or give another `--name`, or first remove it with `windlass job rm {id}`"
    )))
}

/// The keys of a job file, at `key` or below it, that have no value afterwards, or fewer.
fn lost_keys(key: &str, before: &Value, after: &Value) -> Vec<String> {
    let mut lost = Vec::new();
    match before {
        _ if key == "command" || before.is_null() => {}
        _ if after.is_null() => lost.push(key.to_owned()),
        Value::Object(fields) => {
            for (name, value) in fields {
                lost.extend(lost_keys(name, value, &after[name.as_str()]));
            }
        }
        Value::Array(items) => {
            for (at, item) in items.iter().enumerate() {
                lost.extend(lost_keys(key, item, &after[at]));
            }
        }
        _ => {}
    }
    lost.dedup();
    lost
}

/// The same command typed on a second server must not take the job away from the first.
fn require_same_nodes(planned: AppliedJob, new: &JobDefinition) -> Result<(), Failure> {
    let Some(before) = planned.before.and_then(|job| JobDefinition::try_from(job).ok()) else {
        return Ok(());
    };
    let pinned = named_nodes(&before);
    if pinned.is_empty() || pinned == named_nodes(new) {
        return Ok(());
    }
    let nodes = Vec::from_iter(pinned).join("`, `");
    Err(register::name_taken(&planned.job, &format!("is pinned to `{nodes}`")))
}

fn named_nodes(definition: &JobDefinition) -> BTreeSet<&str> {
    definition.job.tasks.iter().flat_map(|task| &task.nodes.names).map(String::as_str).collect()
}

/// What the cron expression of the job means, which is not always what was meant.
fn in_words(definition: &JobDefinition) -> Option<String> {
    let schedule =
        definition.schedules.first().filter(|one| matches!(one.timing, Timing::Cron { .. }))?;
    let timetable =
        Timetable::new(schedule, &definition.job.name, 0, &mut Zones::default()).ok()?;
    Some(format!("{} ({})", timetable.describe(), schedule.zone))
}

fn by_flag(Fault { field, problem }: &Fault) -> String {
    match field.strip_prefix("schedule[0].") {
        Some(field) if field.starts_with("on.") => flag_names::describe(field, problem),
        Some(flag) => format!("--{flag}: {}", problem.replace("`seconds: true`", "`--seconds`")),
        None => flag_names::describe(field, problem),
    }
}
