//! What a job file has beyond `json::Job`: parameters, schedules, alerts and triggers.
//!
//! As with tasks, these types are the reader, the writer and the schema. They have the long spellings, and get only
//! values that the schema allows. A field of an amount has its short spelling by its unit.

mod alerts;
mod lists;
mod params;
mod report;
mod schedules;
mod triggers;

use std::collections::BTreeMap;

use alerts::{Alerts, Runs};
use lists::OneOrList;
use model::definition::limits::SCHEDULES_MAX;
use model::definition::{Alert, AlertKind, Deadline};
use model::{JobDefinition, JobSpec, ScheduleSpec};
use params::{Param, ParamOrDefault};
pub(crate) use report::Report;
use schedules::{ANY_TIMING, Fields, Schedule, ScheduleOrCron};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use triggers::{IncomingWebhook, Watch};
use utoipa::ToSchema;

/// The fields that stand beside those of `json::Job`.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub(crate) struct Registration {
    /// The name that the job had before. The first `apply` replaces that job, and keeps the states of its ticks.
    #[schema(nullable = false)]
    renamed_from: Option<String>,
    /// The parameters of the job, by name. A plain text declares a string parameter with that default.
    #[schema(value_type = BTreeMap<String, Param>)]
    params: BTreeMap<String, ParamOrDefault>,
    /// The schedules on which the job runs.
    #[schema(value_type = Vec<Schedule>)]
    schedule: Option<OneOrList<ScheduleOrCron>>,
    /// The `deadline` of each schedule that has none of its own.
    #[schema(nullable = false, examples("06:00", "2h"))]
    deadline: Option<String>,
    /// The receivers of alerts about the job's runs. With schedules, the alerts are about their ticks, unless
    /// `runs: all` is set or a schedule names its own receivers.
    #[schema(value_type = Alerts)]
    on: Option<Alerts>,
    /// `false` keeps the job's failures and missed ticks from the cluster's default receivers.
    #[schema(nullable = false)]
    default_receivers: Option<bool>,
    /// Lets signed requests to `/hooks/NAME` start the job.
    #[schema(value_type = IncomingWebhook)]
    webhook: Option<IncomingWebhook>,
    /// Runs one task regularly, and starts a run of the other tasks for each new line that it prints.
    #[schema(value_type = Watch)]
    watch: Option<Watch>,
}

impl Registration {
    /// Takes its fields out of a converted job.
    pub(crate) fn take(job: &mut Map<String, Value>, faults: &mut dyn Report) -> Registration {
        let fields = serde_json::json!(Registration::default());
        let own =
            fields.as_object().into_iter().flatten().filter_map(|(key, _)| job.remove_entry(key));
        Registration::deserialize(&Value::Object(own.collect())).unwrap_or_else(|why| {
            faults.add("", &why.to_string());
            Registration::default()
        })
    }

    /// Rewrites the names of the jobs that it waits for or starts.
    pub(crate) fn with_job_names(mut self, rewrite: &dyn Fn(&str) -> String) -> Registration {
        if let Some(on) = &mut self.on {
            on.rewrite_job_names(rewrite);
        }
        for schedule in self.schedule.iter_mut().flat_map(OneOrList::items_mut) {
            let ScheduleOrCron::Schedule(schedule) = schedule else { continue };
            schedule.on.rewrite_job_names(rewrite);
            for name in &mut schedule.wait_for {
                *name = rewrite(name);
            }
        }
        self
    }

    /// The definition, with a job that has only its alerts.
    pub(crate) fn into_spec(self, faults: &mut dyn Report) -> JobDefinition {
        let Registration {
            renamed_from,
            params,
            schedule,
            deadline,
            on,
            default_receivers,
            webhook,
            watch,
        } = self;
        let schedules = schedule.map_or(Vec::new(), OneOrList::into_items);
        let on = on.unwrap_or_default();
        if schedules.is_empty() && !faults.is_left_out("schedule") {
            refuse_schedule_settings(&on, deadline.is_some(), faults);
        }

        let has_trigger = webhook.is_some() || watch.is_some();
        let covers_all =
            schedules.is_empty() || on.runs.map_or(has_trigger, |runs| runs == Runs::All);
        let is_of_runs = |alert: &Alert| {
            alert.on == AlertKind::Approval || covers_all && AlertKind::OF_RUNS.contains(&alert.on)
        };
        let (of_runs, of_ticks): (Vec<_>, _) =
            on.to_spec("", &[], faults).into_iter().partition(is_of_runs);

        let mut top = Fields { path: String::new(), faults };
        let defaults = ScheduleSpec {
            deadline: top.parse("deadline", deadline.as_ref(), Deadline::parse),
            alerts: of_ticks,
            ..ScheduleSpec::new(ANY_TIMING)
        };
        JobDefinition {
            source: String::new(),
            overridden_variables: Vec::new(),
            renamed_from: renamed_from.unwrap_or_default(),
            skips_default_receivers: default_receivers == Some(false),
            params: params.into_iter().map(|(name, param)| param.into_spec(name)).collect(),
            schedules: schedule_specs(schedules, &defaults, &of_runs, faults),
            webhook: webhook.map(|webhook| Box::new(webhook.into())),
            watch: watch.map(|watch| Box::new(watch.into_spec(faults))),
            job: JobSpec { alerts: of_runs, ..JobSpec::default() },
        }
    }
}

impl From<&JobDefinition> for Registration {
    fn from(definition: &JobDefinition) -> Registration {
        let JobDefinition {
            source: _,
            overridden_variables: _,
            renamed_from,
            skips_default_receivers,
            job,
            params,
            schedules,
            webhook,
            watch,
        } = definition;
        let mut on = Alerts::from(job.alerts.as_slice());
        on.runs = if schedules.is_empty() { None } else { Some(Runs::All) };
        let schedule = |(at, spec)| ScheduleOrCron::Schedule(Box::new(Schedule::of(at, spec)));

        Registration {
            params: params.iter().map(|param| (param.name.clone(), param.into())).collect(),
            schedule: OneOrList::of(schedules.iter().enumerate().map(schedule).collect()),
            renamed_from: Some(renamed_from.clone()).filter(|name| !name.is_empty()),
            deadline: None,
            on: if job.alerts.is_empty() { None } else { Some(on) },
            default_receivers: if *skips_default_receivers { Some(false) } else { None },
            webhook: webhook.as_deref().map(Into::into),
            watch: watch.as_deref().map(Into::into),
        }
    }
}

/// `of_runs` are the alerts about all runs of the job.
fn schedule_specs(
    schedules: Vec<ScheduleOrCron>,
    defaults: &ScheduleSpec,
    of_runs: &[Alert],
    faults: &mut dyn Report,
) -> Vec<ScheduleSpec> {
    let mut specs = Vec::new();
    // With one too many, the model reports the limit.
    for (at, schedule) in schedules.into_iter().take(SCHEDULES_MAX + 1).enumerate() {
        let schedule = Schedule::from(schedule);
        let mut fields = Fields { path: format!("schedule[{at}]."), faults };
        if schedule.on.runs.is_some() {
            fields.fault("on.runs", "is for the `on` at the top of the job");
        }
        if let Some(alert) = of_runs.iter().find(|alert| schedule.on.count(alert.on) == Some(0)) {
            fields.fault(
                &format!("on.{}", alert.on),
                "cannot be empty while the job has `runs: all`",
            );
        }

        let defaults = ScheduleSpec { name: (at + 1).to_string(), ..defaults.clone() };
        specs.push(schedule.into_spec(defaults, &mut fields));
    }
    specs
}

/// Adds a fault for each setting that needs a schedule, in a job that has none.
fn refuse_schedule_settings(on: &Alerts, has_deadline: bool, faults: &mut dyn Report) {
    let mut refuse = |key: &str| {
        faults.add_at_key(key, "is for schedules, and the job has no `schedule`", None);
    };

    for kind in [AlertKind::Missed, AlertKind::Late, AlertKind::Recovered, AlertKind::Printed] {
        if on.count(kind).is_some() {
            refuse(&format!("on.{kind}"));
        }
    }
    if has_deadline {
        refuse("deadline");
    }
    if on.runs == Some(Runs::Ticks) {
        refuse("on.runs");
    }
}
