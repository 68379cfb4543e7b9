//! Answers about registered jobs and their schedules.

use std::sync::Arc;

use history::{History, Lookup};
use model::{
    Cause, JobDefinition, JobId, Missing, Observer, Refused, ScheduleId, Sight, TaskSpec,
    TaskState, TickOutcome, TickRecord,
};
use proto::api;
use state_machine::{Demand, JobVersion, RegisteredJob, Room};
use timetable::{Periods, Timetable, Zones};

use crate::facts;
use crate::occasion::repair_of;
use crate::runs::live_summary;
use crate::view::View;

/// The maximum number of nodes that are named for a task.
const NAMES_MAX: usize = 10;
/// How long before the token of a schedule expires it needs a person.
const EXPIRY_WARNING_MS: u64 = 14 * 24 * 3_600_000;

/// A version of a registered job.
#[derive(Clone, Debug)]
pub struct FoundJob {
    /// Its id.
    pub id: JobId,
    /// The job with all its versions.
    pub job: Arc<RegisteredJob>,
    /// The version.
    pub version: Arc<JobVersion>,
    /// Its definition.
    pub definition: JobDefinition,
}

impl FoundJob {
    /// The current version of a job.
    pub fn current(id: &JobId, job: &Arc<RegisteredJob>) -> FoundJob {
        let version = job.current().clone();
        FoundJob { id: id.clone(), job: job.clone(), definition: version.definition(), version }
    }

    /// Finds a version of a job, or the current one.
    pub fn find(view: &View, id: &JobId, number: Option<u64>) -> Result<FoundJob, Refused> {
        let job = view.state.jobs().get(id).ok_or_else(|| Refused::no_such(Missing::Job, id))?;
        let Some(number) = number else { return Ok(FoundJob::current(id, job)) };
        let oldest = job.versions[0].number;
        let current = job.current().number;
        let gone = || format!("the job `{id}` has no version {number}, only {oldest} to {current}");
        let version = job
            .version(number)
            .ok_or_else(|| Refused::not_found(Missing::Version, gone()))?
            .clone();
        Ok(FoundJob { id: id.clone(), job: job.clone(), definition: version.definition(), version })
    }

    /// The current version of the job that a definition would replace.
    pub fn before(view: &View, later: &JobDefinition) -> Option<FoundJob> {
        view.state.jobs().before(later).map(|(id, job)| FoundJob::current(&id, job))
    }

    /// The positions of the schedule with this name, or of all; at least one.
    pub fn positions(&self, name: Option<&str>) -> Result<std::ops::Range<usize>, Refused> {
        let id = &self.id;
        match name.map(|name| (name, self.job.position(name))) {
            _ if self.job.schedules.is_empty() => Err(Refused::not_found(
                Missing::Schedule,
                format!("the job `{id}` has no schedule"),
            )),
            None => Ok(0..self.job.schedules.len()),
            Some((_, Some(position))) => Ok(position..position + 1),
            Some((name, None)) => Err(Refused::not_found(
                Missing::Schedule,
                format!("there is no schedule `{id}:{name}`, only {}", self.schedule_ids()),
            )),
        }
    }

    /// The position of the schedule with this name, or of the only one.
    pub fn position(&self, name: Option<&str>) -> Result<usize, Refused> {
        match self.positions(name)? {
            one if one.len() == 1 => Ok(one.start),
            _ => Err(Refused::invalid(format!(
                "the job `{}` has several schedules: name one of {}",
                self.id,
                self.schedule_ids()
            ))),
        }
    }

    fn schedule_ids(&self) -> String {
        let ids =
            self.job.schedules.iter().map(|schedule| format!("`{}:{}`", self.id, schedule.name));
        ids.collect::<Vec<_>>().join(", ")
    }

    /// The ticks of a schedule of the current version.
    pub fn timetable(&self, position: usize, zones: &mut Zones) -> Result<Timetable, Refused> {
        let first_applied_ms = self.job.schedules[position].first_applied_ms;
        let spec = &self.definition.schedules[position];
        Timetable::new(spec, self.id.name(), first_applied_ms, zones).map_err(Refused::InvalidJob)
    }

    /// The periods of a schedule of the current version.
    pub fn periods(&self, position: usize, zones: &mut Zones) -> Result<Periods, Refused> {
        let timetable = self.timetable(position, zones)?;
        Ok(Periods::new(&self.definition, &self.definition.schedules[position], timetable))
    }

    /// The next tick of a schedule that would run. The state may expect one that is excluded.
    pub(crate) fn next_ms(&self, position: usize, timetable: &Timetable) -> Option<u64> {
        let schedule = &self.job.schedules[position];
        timetable.next_ms(schedule.omitted_ms().unwrap_or(schedule.until_ms))
    }

    /// What lists show of the current version.
    pub fn summary(&self, zones: &mut Zones) -> api::JobSummary {
        let schedules = &self.job.schedules;
        let running = (0..schedules.len()).filter(|position| schedules[*position].paused.is_none());
        let next = running.filter_map(|at| self.next_ms(at, &self.timetable(at, zones).ok()?));
        api::JobSummary {
            job: self.id.to_string(),
            owner: self.job.owner.to_string(),
            version: Some(version(&self.version)),
            command: facts::command(&self.definition.job),
            schedules: schedules.len() as u32,
            next_ms: next.min().unwrap_or(0),
            undelivered: (0..schedules.len()).flat_map(|at| self.undelivered(at)).collect(),
            details_hidden: false,
            source: self.definition.source.clone(),
        }
    }

    /// The id of a schedule as users write it.
    pub fn label(&self, position: usize) -> String {
        let name = self.job.schedules[position].name.clone();
        self.job.schedule_label(&ScheduleId { job: self.id.clone(), name })
    }

    /// The alerts of a schedule that have not reached their receivers, without any URL.
    pub(crate) fn undelivered(
        &self,
        position: usize,
    ) -> impl Iterator<Item = api::UndeliveredAlert> {
        self.job.schedules[position].undelivered.iter().map(move |one| api::UndeliveredAlert {
            schedule: self.label(position),
            alert: one.kind.clone(),
            job: if one.is_webhook { String::new() } else { one.receiver.clone() },
            error: one.error.clone(),
            failed_ms: one.failed_ms,
            retried: one.is_retried,
        })
    }
}

/// The token that a job was applied with, if that is about to expire.
pub(crate) fn expiring_token<'a>(
    view: &'a View,
    job: &RegisteredJob,
) -> Option<&'a state_machine::Token> {
    let token = view.state.tokens().get(&job.current().token)?;
    (1..=system::now_ms() + EXPIRY_WARNING_MS).contains(&token.expires_ms).then_some(token)
}

/// What an observer sees of the job with this name, and of its schedules. One that was removed has no owner.
pub fn sight_of_job(view: &View, observer: &Observer, job: &str) -> Sight {
    let Ok(id) = job.parse() else { return Sight::Nothing };
    observer.of_job(view.state.jobs().get(&id).map_or("", |job| &job.owner), &id)
}

/// Who has applied a version, and when.
pub fn version(version: &JobVersion) -> api::JobVersion {
    let because = Some(Cause::clone(&version.because).into());
    api::JobVersion { number: version.number, because, applied_ms: version.applied_ms }
}

/// An entry of the ledger, with the state of the run that it started.
pub fn tick_status(view: &View, history: &History, record: &TickRecord) -> api::TickStatus {
    let mut status = api::TickStatus { record: Some(record.into()), ..Default::default() };
    if record.outcome != TickOutcome::Ran {
        return status;
    }
    let Some(run) = record.run else { return status };

    if let Lookup::Found(head) = history.head(run) {
        status.run_state = head.profile.state.to_string();
    } else if let Some(live) = view.state.run(run) {
        let summary = live_summary(view, run, &live);
        if !summary.awaiting_approval.is_empty() {
            status.run_waits_for = "approval".to_owned();
        } else if summary.held.is_some() {
            status.run_waits_for = "release".to_owned();
        }
        status.run_state = summary.state;
    }

    if status.run_state != TaskState::Succeeded.name() {
        let ScheduleId { job, name } = &record.schedule;
        let repair = repair_of(view, job, name, record.tick.at_ms, run);
        status.repaired_by = repair.map_or(0, |run| run.0);
    }
    status
}

/// For each task of a job, the nodes on which an element fits, now or later, and what else is in its way.
pub fn task_nodes(view: &View, now_ms: u64, job: &model::JobSpec) -> Vec<api::TaskNodes> {
    let tasks = job.tasks.iter().zip(crate::why::unsubmitted::obstacles(view, now_ms, job));
    tasks
        .map(|(task, obstacles)| api::TaskNodes { obstacles, ..nodes_of(view, now_ms, job, task) })
        .collect()
}

fn nodes_of(view: &View, now_ms: u64, job: &model::JobSpec, task: &TaskSpec) -> api::TaskNodes {
    let requirements = task.requirements();
    let demand = Demand::new(job, task, requirements.as_deref());
    let nodes = view.state.nodes().values();
    let suitable = nodes.filter(|node| {
        let state_machine::NodeLimits { enforced, enforced_by_engine, .. } = view.limits(node.id);
        let limits =
            state_machine::NodeLimits { enforced, enforced_by_engine, ..Default::default() };
        node.takes_work_like(task) && Room { limits, ..Room::empty(node) }.fit(&demand, 1).is_ok()
    });
    let (free, busy): (Vec<_>, Vec<_>) = suitable.partition(|node| {
        let ends_before_drain = task.nodes.allow_drained
            || state_machine::queue::timeout_ms(task) <= node.time_left_ms(now_ms);
        ends_before_drain
            && view.is_ready(node.id)
            && Room::now(node, view.limits(node.id)).fit(&demand, 1).is_ok()
    });
    api::TaskNodes {
        task: task.name.clone(),
        obstacles: Vec::new(),
        pools: crate::pools::suitable(&view.state, demand)
            .map(|pool| pool.spec.name.clone())
            .collect(),
        free: free.len() as u32,
        busy: busy.len() as u32,
        names: free.iter().chain(&busy).take(NAMES_MAX).map(|node| node.name.clone()).collect(),
        unenforced: (free.iter().chain(&busy))
            .filter(|node| !crate::limits::unenforced(view, node.id, task).is_empty())
            .take(NAMES_MAX)
            .map(|node| node.name.clone())
            .collect(),
    }
}
