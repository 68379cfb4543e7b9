//! Registered jobs: their versions, and how far their schedules have got.
//!
//! A definition is stored encoded, which takes a tenth of the memory, and is decoded when one of
//! its schedules has a tick.

mod alerts;
mod dependencies;
mod gate;
mod health;
mod renames;
mod schedule;
mod sparse;
mod spent;
mod succession;
mod tick_spans;
mod tick_states;
pub(crate) mod triggers;
mod webhooks;

use std::ops::Bound;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::job::alerts::AlertAuthor;
use model::{Cause, JobDefinition, JobId, ScheduleId};

pub use alerts::{Alerts, receiver_of};
pub use gate::{Gate, Lack, Obstacle};
pub(crate) use health::Unsent;
pub use health::{JobHealth, RunEnd, RunFailure};
pub use schedule::{FailedTick, Pause, PendingTick, Schedule};
pub use sparse::Sparse;
pub use succession::Succession;
pub use tick_spans::{Neighbors, TickSpan, TickSpans};
pub use tick_states::TickStates;
pub use webhooks::Webhooks;

/// The registered jobs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Jobs {
    by_id: OrdMap<JobId, Arc<RegisteredJob>>,
    /// When the leader has to look at each schedule next, and its position in its job.
    due: OrdSet<(u64, JobId, u32)>,
    /// When each job sends the alert that it holds back.
    held_alerts: OrdSet<(u64, JobId)>,
    /// For each job that is named in a `wait_for`, the jobs that name it.
    waiters: OrdMap<JobId, OrdSet<JobId>>,
    totals: Totals,
}

/// Sums over all registered jobs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// The size of all versions that are kept, in bytes.
    pub bytes: u64,
    /// The number of schedules.
    pub schedules: u64,
    /// How many of them are paused.
    pub paused: u64,
}

/// A registered job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisteredJob {
    /// The owner of the job, and of the runs that its schedules start.
    pub owner: Arc<str>,
    /// The versions that are kept, oldest first; at least one.
    pub versions: Vec<Arc<JobVersion>>,
    /// The schedules of the current version, in its order.
    pub schedules: Vec<Arc<Schedule>>,
    /// How its runs have ended. `None` until there is something to keep, to save memory.
    pub health: Option<Box<JobHealth>>,
}

/// A version of a registered job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobVersion {
    /// Its number, from 1.
    pub number: u64,
    /// The encoded definition, which is known to be valid.
    pub(crate) definition: Box<[u8]>,
    /// Whether it refers to uploaded lists or files.
    pub(crate) has_uploads: bool,
    /// Whether one of its tasks names the nodes that may run it.
    pub names_nodes: bool,
    /// Whether its runs must have a period.
    pub(crate) needs_period: bool,
    /// The variables that `apply --env` has set.
    pub overridden_variables: Box<[String]>,
    /// Whether it contains secrets of its own, besides referring to named ones.
    pub has_own_secrets: bool,
    /// The jobs that its schedules wait for.
    pub upstream: Box<[JobId]>,
    /// The same for definitions that differ only in their author.
    pub digest: [u8; 16],
    /// When it was applied, Unix milliseconds.
    pub applied_ms: u64,
    /// Who applied it, and why.
    pub because: Arc<Cause>,
    /// The id of the author's token, or her own if a rule has admitted her; empty for the token of a data directory.
    pub token: Box<str>,
    /// The Unix user of its tasks; empty for the node's own.
    pub(crate) run_as: Box<str>,
    /// Whether the author could change all jobs.
    pub is_operator: bool,
}

impl JobVersion {
    /// The size of the encoded definition, in bytes.
    pub fn bytes(&self) -> usize {
        self.definition.len()
    }

    /// The Unix user of its tasks; empty if that is the node's own, or its author.
    pub fn other_user(&self) -> &str {
        if self.token.strip_prefix("user:") == Some(&*self.run_as) { "" } else { &self.run_as }
    }

    /// The rights of its alerts, if its job has this owner.
    pub fn alert_author(&self, owner: &str) -> AlertAuthor {
        AlertAuthor {
            owner: owner.to_owned(),
            token: self.token.to_string(),
            is_operator: self.is_operator,
            chain: Vec::new(),
        }
    }

    /// Refuses a run that would lack the period that this version works on. Every start has to ask this.
    pub fn require_period(&self, job: &model::JobSpec) -> Result<(), model::Hinted> {
        let has_period = |source: &model::Source| source.tick_ms > 0 || source.period.end_ms > 0;
        // The look of a watch has no name.
        if !self.needs_period
            || job.name.is_empty()
            || job.source.as_deref().is_some_and(has_period)
        {
            return Ok(());
        }
        let id = JobId::new(&job.namespace, &job.name);
        let hint = if self.definition().schedules.is_empty() {
            model::definition::HINT_AT_PERIOD.to_owned()
        } else {
            id.hint_at_ticks()
        };
        Err(model::Hinted::new(
            format!(
                "`{id}` works on a period, and only a tick and the runs that it starts have one"
            ),
            hint,
        ))
    }

    /// Decodes the definition.
    pub fn definition(&self) -> JobDefinition {
        proto::decode_definition(&self.definition).expect("it was valid when it was applied")
    }
}

impl RegisteredJob {
    /// How many versions of a job are kept.
    pub const VERSIONS_MAX: usize = 100;

    /// Why a new schedule begins paused at this level: people have paused all that the job has.
    pub fn pause_for_new(&self, level: u32) -> Option<&Cause> {
        let mut pauses = self.schedules.iter().map(|schedule| schedule.paused.as_deref());
        let is_paused = pauses.all(|pause| pause.is_some_and(|pause| !pause.is_automatic()));
        if !is_paused || level < model::level::SAFE_DEFAULTS {
            return None;
        }
        Some(&self.schedules.first()?.paused.as_ref()?.because)
    }

    /// The version that schedules and `run NAME` use.
    pub fn current(&self) -> &Arc<JobVersion> {
        self.versions.last().expect("a job has at least one version")
    }

    /// The version with this number, if it is kept.
    pub fn version(&self, number: u64) -> Option<&Arc<JobVersion>> {
        self.versions.iter().find(|version| version.number == number)
    }

    /// Whether it has a schedule that is not paused, and has ticks left.
    pub fn has_ticks_to_come(&self) -> bool {
        self.schedules
            .iter()
            .any(|schedule| schedule.paused.is_none() && schedule.next_ms.is_some())
    }

    /// The position of the schedule with this name.
    pub fn position(&self, name: &str) -> Option<usize> {
        self.schedules.iter().position(|schedule| *schedule.name == *name)
    }

    /// The id of a schedule as users write it: that of the job if it has no other.
    pub fn schedule_label(&self, id: &ScheduleId) -> String {
        if self.schedules.len() == 1 { id.job.to_string() } else { id.to_string() }
    }

    /// Uses the other job's copies of what both have, since most jobs have the same owner, author and
    /// name of a schedule.
    fn share_with(&mut self, other: &RegisteredJob) {
        fn share<T: PartialEq + ?Sized>(own: &mut Arc<T>, other: &Arc<T>) {
            if own == other {
                *own = other.clone();
            }
        }
        share(&mut self.owner, &other.owner);
        if let Some(version) = self.versions.last_mut().and_then(Arc::get_mut) {
            share(&mut version.because, &other.current().because);
        }
        for (schedule, other) in self.schedules.iter_mut().zip(&other.schedules) {
            if let Some(schedule) = Arc::get_mut(schedule) {
                share(&mut schedule.name, &other.name);
            }
        }
    }

    fn totals(&self) -> Totals {
        let paused = self.schedules.iter().filter(|schedule| schedule.paused.is_some());
        Totals {
            bytes: self.versions.iter().map(|version| version.definition.len() as u64).sum(),
            schedules: self.schedules.len() as u64,
            paused: paused.count() as u64,
        }
    }

    fn held_alert(&self, id: &JobId) -> Option<(u64, JobId)> {
        Some((self.health.as_ref()?.held_until_ms()?, id.clone()))
    }

    fn due(&self, id: &JobId) -> impl Iterator<Item = (u64, JobId, u32)> {
        let schedules = self.schedules.iter().zip(0..);
        schedules
            .filter_map(|(schedule, position)| Some((schedule.due_ms()?, id.clone(), position)))
    }
}

impl Jobs {
    /// The maximum number of jobs.
    pub const MAX: usize = 1_000_000;
    /// The maximum size of all versions, in bytes. They are kept in memory.
    pub const BYTES_MAX: u64 = 1 << 30;

    /// The number of jobs.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether there are no jobs.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Sums over all jobs.
    pub fn totals(&self) -> Totals {
        self.totals
    }

    /// Returns a job.
    pub fn get(&self, id: &JobId) -> Option<&Arc<RegisteredJob>> {
        self.by_id.get(id)
    }

    /// The job that a definition would replace: that with its id, or else the one that it is renamed from.
    pub fn before(&self, later: &JobDefinition) -> Option<(JobId, &Arc<RegisteredJob>)> {
        let mut ids = [later.id()].into_iter().chain(later.former_id());
        ids.find_map(|id| self.get(&id).map(|job| (id, job)))
    }

    /// All jobs, ordered by id.
    pub fn iter(&self) -> impl Iterator<Item = (&JobId, &Arc<RegisteredJob>)> {
        self.by_id.iter()
    }

    /// The jobs after this id, or all of them.
    pub fn after(&self, id: Option<JobId>) -> impl Iterator<Item = (&JobId, &Arc<RegisteredJob>)> {
        self.by_id.range((id.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
    }

    /// When a schedule is due next, Unix milliseconds.
    pub fn next_due_ms(&self) -> Option<u64> {
        self.due.get_min().map(|(due_ms, ..)| *due_ms)
    }

    /// The schedules that are due at this time, with their positions, earliest first.
    pub fn due(&self, now_ms: u64) -> impl Iterator<Item = (&JobId, &RegisteredJob, usize)> {
        let due = self.due.iter().take_while(move |(due_ms, ..)| *due_ms <= now_ms);
        due.filter_map(|(_, id, position)| Some((id, &**self.by_id.get(id)?, *position as usize)))
    }

    /// Adds a job, or replaces it.
    pub(crate) fn insert(&mut self, id: JobId, mut job: RegisteredJob) {
        // All indexes share the text of the id.
        let id = self.by_id.get_key_value(&id).map_or(id, |(known, _)| known.clone());
        if let Some((_, neighbor)) = self.by_id.get_prev(&id) {
            job.share_with(neighbor);
        }
        let job = Arc::new(job);
        if let Some(before) = self.by_id.insert(id.clone(), job.clone()) {
            self.unindex(&id, &before);
        }
        self.due.extend(job.due(&id));
        self.held_alerts.extend(job.held_alert(&id));
        self.index_waits(&id, &job);
        let Totals { bytes, schedules, paused } = job.totals();
        self.totals.bytes += bytes;
        self.totals.schedules += schedules;
        self.totals.paused += paused;
    }

    /// Replaces one schedule of a job.
    pub(crate) fn set_schedule(&mut self, id: &JobId, position: usize, mut schedule: Schedule) {
        let Some(id) = self.by_id.get_key_value(id).map(|(known, _)| known.clone()) else { return };
        let Some(job) = self.by_id.get_mut(&id).map(Arc::make_mut) else { return };
        schedule.name = job.schedules[position].name.clone();
        schedule.shrink();
        let before = std::mem::replace(&mut job.schedules[position], Arc::new(schedule));
        let after = &job.schedules[position];
        self.totals.paused += u64::from(after.paused.is_some());
        self.totals.paused -= u64::from(before.paused.is_some());
        if before.due_ms() != after.due_ms() {
            let entry = |due_ms| (due_ms, id.clone(), position as u32);
            if let Some(due_ms) = before.due_ms() {
                self.due.remove(&entry(due_ms));
            }
            self.due.extend(after.due_ms().map(entry));
        }
    }

    /// The job that is the next to send an alert which it holds back, and when.
    pub(crate) fn next_held_alert(&self) -> Option<&(u64, JobId)> {
        self.held_alerts.get_min()
    }

    /// Changes what a job has sent to the default receivers, or holds back.
    pub(crate) fn change_alerts<T>(
        &mut self,
        id: &JobId,
        change: impl FnOnce(&mut JobHealth) -> Option<T>,
    ) -> Option<T> {
        if let Some(entry) = self.by_id.get(id)?.held_alert(id) {
            self.held_alerts.remove(&entry);
        }
        let result = change(self.health_mut(id)?);
        self.held_alerts.extend(self.by_id.get(id)?.held_alert(id));
        result
    }

    /// The health of a job, to note the end of a run.
    pub(crate) fn health_mut(&mut self, id: &JobId) -> Option<&mut JobHealth> {
        Some(Arc::make_mut(self.by_id.get_mut(id)?).health.get_or_insert_default())
    }

    pub(crate) fn remove(&mut self, id: &JobId) {
        if let Some(job) = self.by_id.remove(id) {
            self.unindex(id, &job);
        }
    }

    fn unindex(&mut self, id: &JobId, job: &RegisteredJob) {
        self.unindex_waits(id, job);
        if let Some(entry) = job.held_alert(id) {
            self.held_alerts.remove(&entry);
        }
        for entry in job.due(id) {
            self.due.remove(&entry);
        }
        let Totals { bytes, schedules, paused } = job.totals();
        self.totals.bytes -= bytes;
        self.totals.schedules -= schedules;
        self.totals.paused -= paused;
    }

    /// Whether the index and the sums agree with the jobs.
    pub(crate) fn is_consistent(&self) -> bool {
        let mut rebuilt = Jobs::default();
        for (id, job) in self.iter() {
            rebuilt.insert(id.clone(), RegisteredJob::clone(job));
        }
        rebuilt == *self
    }
}
