//! Job definitions: a job with its parameters and schedules, as a job file describes it.
//!
//! A definition is not run itself. [`JobDefinition::instantiate`] fills in its parameters, and the
//! result is an ordinary job.

mod faults;
mod inheritance;
mod levels;
pub mod limits;
mod params;
mod references;
mod rerun;
mod schedule;
mod triggers;

pub use crate::instant::Moment;
pub use crate::job::alerts::{Alert, AlertKind, AlertTarget};
pub use crate::job::id::{InvalidId, JobId, ScheduleId};
pub use inheritance::Inheritance;
pub use params::{ParamSpec, ParamType, variable as param_variable};
pub use references::escape;
pub use rerun::RerunParams;
pub use schedule::{
    CatchUp, CatchUpPolicy, Deadline, DstGap, DstOverlap, Overlap, ScheduleSpec, Timing, Upstream,
};
pub use triggers::{IncomingWebhook, LOOK_LABEL, Watch};

use crate::job::graph::condition::Edition;
use crate::job::{Fault, JobSpec, SecretRef, TaskSpec, alerts};
use crate::period::PeriodKind;
use references::Values;

/// The origin of a run that `schedule run` has started. Its actor is the schedule, as for a tick.
pub const MANUAL_ORIGIN: &str = "schedule run";

/// The reason of the versions that `run` registers. Nothing else that is stored tells them from those of files.
pub const REASON_OF_RUN: &str = "run with a schedule";

/// How a job without a schedule gets a period, or does without one.
pub const HINT_AT_PERIOD: &str = "let a tick start the registered job, or give its variables a default, as in `${WINDLASS_PERIOD_START:-VALUE}`";

/// A job with its parameters and schedules.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobDefinition {
    /// The job. Its texts may contain references such as `${params.day}`.
    pub job: JobSpec,
    /// The parameters that it takes.
    pub params: Vec<ParamSpec>,
    /// When it runs by itself.
    pub schedules: Vec<ScheduleSpec>,
    /// How requests from outside start it.
    pub webhook: Option<Box<IncomingWebhook>>,
    /// The task whose output starts it.
    pub watch: Option<Box<Watch>>,
    /// The name that its owner has given to where it came from; empty for none.
    pub source: String,
    /// The name that it had before, in the same namespace; empty for none.
    pub renamed_from: String,
    /// Whether the cluster's default receivers get none of its alerts.
    pub skips_default_receivers: bool,
    /// The variables that `apply --env` has set in all tasks, for this version or an earlier one.
    pub overridden_variables: Vec<String>,
}

impl ScheduleSpec {
    /// The values that it gives to parameters for a tick.
    pub fn params_at(&self, tick: Moment) -> Vec<(String, String)> {
        let values = Values { params: &[], moment: tick, numbers: Vec::new() };
        let filled =
            |(name, value): &(String, String)| (name.clone(), references::fill(value, &values));
        self.params.iter().map(filled).collect()
    }
}

impl JobId {
    /// How to run this job for a tick.
    pub fn hint_at_ticks(&self) -> String {
        format!(
            "`windlass schedule run {self}` starts a tick now, and `windlass schedule backfill {self} --period DAY` those of a day"
        )
    }
}

impl JobDefinition {
    /// A definition without parameters and schedules.
    pub fn new(job: JobSpec) -> JobDefinition {
        JobDefinition { job, ..JobDefinition::default() }
    }

    /// The id under which it is registered.
    pub fn id(&self) -> JobId {
        JobId::new(&self.job.namespace, &self.job.name)
    }

    /// The id of the job whose schedules it takes over when it is first registered.
    pub fn former_id(&self) -> Option<JobId> {
        (!self.renamed_from.is_empty()).then(|| JobId::new(&self.job.namespace, &self.renamed_from))
    }

    /// The job for these values of its parameters.
    pub fn instantiate(
        &self,
        given: &[(String, String)],
        moment: Moment,
    ) -> Result<JobSpec, Vec<Fault>> {
        self.instantiate_as(Edition::Current, given, moment)
    }

    /// The same, with the conditions of an edition.
    ///
    /// The state machine calls this for each tick, so the result for a given input must never
    /// change without a new level.
    pub fn instantiate_as(
        &self,
        edition: Edition,
        given: &[(String, String)],
        moment: Moment,
    ) -> Result<JobSpec, Vec<Fault>> {
        let params = params::resolve(&self.params, given, moment)?;
        let mut job = self.job.clone();
        job.tasks.retain(|task| !Watch::is_look(self.watch.as_deref(), task));
        if self.has_blanks() {
            let numbers = references::numbers(&self.params, edition);
            references::fill_job(&mut job, &Values { params: &params, moment, numbers })?;
        }
        Ok(job)
    }

    /// The same as [`JobDefinition::instantiate`], without a copy of the tasks.
    pub fn into_instance(
        mut self,
        given: &[(String, String)],
        moment: Moment,
    ) -> Result<JobSpec, Vec<Fault>> {
        let params = params::resolve(&self.params, given, moment)?;
        let has_blanks = self.has_blanks();
        self.job.tasks.retain(|task| !Watch::is_look(self.watch.as_deref(), task));
        if has_blanks {
            let numbers = references::numbers(&self.params, Edition::Current);
            references::fill_job(&mut self.job, &Values { params: &params, moment, numbers })?;
        }
        Ok(self.job)
    }

    /// Whether there may be anything to fill in. Otherwise each instance equals the job.
    fn has_blanks(&self) -> bool {
        self.has_references()
            && (!self.params.is_empty()
                || self.job.labels.iter().any(|(_, value)| value.contains("${"))
                || self.job.tasks.iter().any(TaskSpec::may_have_references))
    }

    /// The job for a tick of one of its schedules, whose parameters may refer to the tick.
    pub fn instantiate_tick(
        &self,
        schedule: &ScheduleSpec,
        tick: Moment,
    ) -> Result<JobSpec, Vec<Fault>> {
        self.instantiate(&schedule.params_at(tick), tick)
    }

    /// The values that its parameters have in a run, which may be of another version.
    pub fn params_in(&self, run: &JobSpec) -> Vec<(String, String)> {
        let used = run.params();
        let value = |param: &ParamSpec| {
            let (_, value) =
                used.iter().find(|(name, _)| name.eq_ignore_ascii_case(&param.name))?;
            Some((param.name.clone(), value.clone()))
        };
        self.params.iter().filter_map(value).collect()
    }

    /// The named secrets that its tasks and its alerts use, each with the field that names it.
    pub fn named_secrets(&mut self) -> Vec<(String, &mut SecretRef)> {
        let mut secrets = self.job.all_named_secrets();
        secrets.extend(
            self.webhook.as_mut().map(|hook| ("webhook.secret".to_owned(), &mut hook.secret)),
        );
        for (at, schedule) in self.schedules.iter_mut().enumerate() {
            secrets
                .extend(alerts::named_secrets(&format!("schedule[{at}]."), &mut schedule.alerts));
        }
        secrets
    }

    /// Rewrites the names of the secrets that only a registered job has, as [`JobSpec::rename_locks_and_secrets`] does.
    pub fn rename_own_secrets(&mut self, rename: impl Fn(&str, &str) -> String) {
        let of_schedules =
            self.schedules.iter_mut().flat_map(|one| alerts::named_secrets("", &mut one.alerts));
        let of_webhook = self.webhook.as_mut().map(|hook| &mut hook.secret);
        for secret in of_schedules.map(|(_, secret)| secret).chain(of_webhook) {
            secret.name = rename(&self.job.namespace, &secret.name);
        }
    }

    /// The alerts of the job and of its schedules, each with its field.
    pub fn alerts(&self) -> impl Iterator<Item = (String, &Alert)> {
        let of_schedules = self.schedules.iter().enumerate().flat_map(|(at, schedule)| {
            schedule.alerts.iter().map(move |one| (format!("schedule[{at}].on.{}", one.on), one))
        });
        self.job.alerts.iter().map(|one| (format!("on.{}", one.on), one)).chain(of_schedules)
    }

    /// The alerts for the ticks of a schedule: its own, and the job's for the kinds that it lacks.
    pub fn alerts_of<'a>(&'a self, schedule: &'a ScheduleSpec) -> impl Iterator<Item = &'a Alert> {
        let lacks = |of_job: &&Alert| schedule.alerts.iter().all(|own| own.on != of_job.on);
        schedule.alerts.iter().chain(self.job.alerts.iter().filter(lacks))
    }

    /// Whether an alert for the ticks of a schedule goes to this receiver.
    pub fn has_receiver(&self, schedule: &ScheduleSpec, receiver: &str) -> bool {
        self.alerts_of(schedule).any(|alert| alert.target.receiver() == receiver)
    }

    /// The named secrets that sign its webhooks.
    pub fn signing_secrets(&self) -> impl Iterator<Item = &SecretRef> {
        self.alerts().filter_map(|(_, alert)| match &alert.target {
            AlertTarget::Webhook(webhook) => webhook.secret.as_ref(),
            _ => None,
        })
    }

    /// Hides the URLs and headers of its webhooks, which often contain a credential.
    pub fn hide_urls(&mut self) {
        for alert in &mut self.job.alerts {
            *alert = alert.public();
        }
        self.schedules.iter_mut().for_each(ScheduleSpec::hide_urls);
    }

    /// Whether one of its tasks names the nodes that may run it.
    pub fn names_nodes(&self) -> bool {
        self.job.tasks.iter().any(|task| !task.nodes.names.is_empty())
    }

    /// Whether it contains secrets of its own, besides referring to named ones.
    pub fn has_own_secrets(&self) -> bool {
        self.job.tasks.iter().any(|task| !task.secrets.is_empty())
    }

    /// The jobs that its schedules wait for, each once. It may be among them itself.
    pub fn upstream(&self) -> Box<[JobId]> {
        let awaited = self.schedules.iter().flat_map(|schedule| &schedule.wait_for);
        let mut jobs = Vec::from_iter(awaited.map(|upstream| upstream.job.clone()));
        jobs.sort();
        jobs.dedup();
        jobs.into()
    }

    /// The days that its date parameters name for the ticks of a schedule, each once.
    pub fn days_of(&self, schedule: &ScheduleSpec) -> Vec<PeriodKind> {
        let named = Vec::from_iter(self.day_params(schedule).map(|(_, day)| day));
        PeriodKind::ALL.into_iter().filter(|kind| named.contains(kind)).collect()
    }

    /// Whether its ticks work on days, which any other run with the same date would rewrite.
    pub fn has_days(&self) -> bool {
        self.schedules.iter().any(|schedule| !self.days_of(schedule).is_empty())
    }

    /// The names of the date parameters that follow the ticks of a schedule, each with its day.
    pub fn day_params(&self, schedule: &ScheduleSpec) -> impl Iterator<Item = (&str, PeriodKind)> {
        let dates = self.params.iter().filter(|param| param.kind == ParamType::Date);
        dates.filter_map(|param| {
            let given = schedule.params.iter().find(|(name, _)| *name == param.name);
            let value = given.map(|(_, value)| value).or(param.default.as_ref())?;
            Some((param.name.as_str(), PeriodKind::of_date(value)?))
        })
    }

    /// Whether the ticks of a schedule cover stated periods, or those of a date.
    pub fn has_periods(&self, schedule: &ScheduleSpec) -> bool {
        match schedule.period {
            Some(kind) => kind != PeriodKind::SincePrevious,
            None => self.days_of(schedule).len() == 1,
        }
    }

    /// Whether a run without a tick would lack its period: a schedule states one, or a task names one of its
    /// variables and gives it no default.
    pub fn needs_period(&self) -> bool {
        let names_period = |task: &TaskSpec| {
            let texts = || task.command.iter().chain(task.env.iter().map(|(_, value)| value));
            ["WINDLASS_PERIOD_START", "WINDLASS_PERIOD_END"].into_iter().any(|name| {
                texts().any(|text| text.contains(name))
                    && !texts().any(|text| gives_default(text, name))
            })
        };
        let mut stated = self.schedules.iter().filter_map(|schedule| schedule.period);
        stated.any(|kind| kind != PeriodKind::SincePrevious)
            || self.job.tasks.iter().any(names_period)
    }

    /// Refuses to run it without registering it, if it needs a period.
    pub fn require_no_period(&self) -> Result<(), crate::Hinted> {
        if !self.needs_period() {
            return Ok(());
        }
        let hint = if self.schedules.is_empty() {
            HINT_AT_PERIOD
        } else {
            "register it with `windlass apply`, and use `schedule run`, `schedule backfill` or `rerun --latest`"
        };
        Err(crate::Hinted::new("the job works on a period, and the run of a file has none", hint))
    }

    /// The schedule with this name.
    pub fn schedule(&self, name: &str) -> Option<&ScheduleSpec> {
        self.schedules.iter().find(|schedule| schedule.name == name)
    }

    /// In a job without parameters, schedules and tasks that depend on others, `${params.day}` is
    /// text like any other.
    pub fn has_references(&self) -> bool {
        let reads_results = || self.job.tasks.iter().any(|task| task.graph.reads_results());
        !self.params.is_empty() || !self.schedules.is_empty() || reads_results()
    }
}

/// Whether a script provides for a variable that is not set, as `${NAME:-VALUE}` does.
fn gives_default(script: &str, name: &str) -> bool {
    let opening = format!("${{{name}");
    let mut rests = script.split(opening.as_str()).skip(1);
    rests.any(|rest| rest.strip_prefix(':').unwrap_or(rest).starts_with(['-', '=', '+']))
}

#[cfg(test)]
mod tests;
