//! How the runs of a registered job have ended, and what the default receivers know of that.
//!
//! History has the same ends. But it forgets them, differs between nodes, and is too slow to be
//! searched for each job at each scrape of the metrics.

use std::collections::BTreeSet;

use model::definition::AlertKind;
use model::{RunId, TaskState};
use proto::record::{FailedKey, SnapshotJobHealth, Webhook};

use crate::run::Run;

/// For this long after a message to the default receivers, a job sends no other of its kind.
const QUIET_MS: u64 = 3_600_000;
/// How many characters of the summary of a failure are kept.
const SUMMARY_CHARS_MAX: usize = 300;
/// How many of the nodes on which a job has failed are kept.
const FAILED_NODES_MAX: usize = 64;
/// How many of the days, and how many of the sets of parameters, with which a job has failed are kept.
const FAILED_KEYS_MAX: usize = 100;
/// How many of the failed runs whose alerts were held back the next message names.
const UNSENT_RUNS_MAX: usize = 20;

/// The latest ends of a job's runs, however those were started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobHealth {
    /// The latest end.
    pub last_end: Option<RunEnd>,
    /// When a run last succeeded, Unix milliseconds.
    pub succeeded_ms: Option<u64>,
    /// The number of runs that have failed since then. Canceled runs do not count.
    pub failures: u32,
    /// The run that has failed last.
    pub last_failure: Option<RunFailure>,
    /// The nodes that all of those failed runs were aimed at; empty unless they had the same aim.
    aim_of_failures: Vec<String>,
    /// The nodes on which those runs have failed first, in their tasks on each node.
    pub(crate) failed_nodes: BTreeSet<String>,
    /// The latest days whose chained runs have failed, and for which no run has succeeded since, oldest first.
    pub failed_days: Vec<FailedKey>,
    /// The same for the parameters of other runs without a tick or a key, since the last recovery.
    pub(crate) failed_params: Vec<FailedKey>,
    /// When the default receivers got the last alert, unless they have been told of a recovery since.
    alerted_ms: Option<u64>,
    /// When they were last told of a recovery.
    recovered_ms: Option<u64>,
    /// When they were last told that a message which is about no failure was given up.
    refusal_told_ms: Option<u64>,
    /// The alerts that were held back since their last message.
    unsent: Unsent,
    /// The latest of those.
    held: Option<Box<Webhook>>,
}

/// Alerts that were held back.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Unsent {
    pub(crate) count: u32,
    /// The latest runs whose failures are among them, oldest first.
    pub(crate) runs: Vec<u64>,
}

impl Unsent {
    fn add(&mut self, message: &Webhook) {
        self.count = self.count.saturating_add(1);
        if is_of_failed_run(message) {
            self.runs.retain(|run| *run != message.run);
            self.runs.push(message.run);
            if self.runs.len() > UNSENT_RUNS_MAX {
                self.runs.remove(0);
            }
        }
    }
}

/// The end of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunEnd {
    /// Its final state.
    pub state: TaskState,
    /// When it ended, Unix milliseconds.
    pub ended_ms: u64,
    /// The time since the start of its first process; 0 if none has started.
    pub duration_ms: u64,
}

/// A run that has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunFailure {
    /// The run.
    pub run: RunId,
    /// Whether it has ended before any process started.
    pub could_not_start: bool,
    /// How it has ended. This may quote its command.
    pub summary: String,
}

impl JobHealth {
    /// Whether the success of a run says that the job works. One on some of its nodes says nothing about
    /// the others, unless only those have failed, or the job runs only on request.
    pub(crate) fn is_proved_by(&self, last: &Run, has_schedules: bool) -> bool {
        let aim = last.spec.aimed_at();
        if aim.is_empty() {
            return true;
        }
        if self.failures > 0 { aim == self.aim_of_failures } else { !has_schedules }
    }

    /// Notes the end of a run.
    pub(crate) fn note_end(&mut self, run: RunId, last: &Run, now_ms: u64) {
        let verdict = last.verdict();
        let state = if last.canceled.is_some() && verdict.state != TaskState::Succeeded {
            TaskState::Canceled
        } else {
            verdict.state
        };
        let has_started = last.started_us > 0;
        let duration_ms =
            if has_started { now_ms.saturating_sub(last.started_us / 1_000) } else { 0 };
        self.last_end = Some(RunEnd { state, ended_ms: now_ms, duration_ms });

        match state {
            TaskState::Canceled => {}
            TaskState::Succeeded => {
                self.succeeded_ms = Some(now_ms);
                self.failures = 0;
                self.failed_nodes.clear();
            }
            _ => {
                let aim = last.spec.aimed_at();
                let is_same = self.failures == 0 || aim == self.aim_of_failures;
                self.aim_of_failures = if is_same { aim.to_vec() } else { Vec::new() };
                self.failures = self.failures.saturating_add(1);
                let tasks = last.tasks.iter().zip(&last.spec.tasks);
                let failed = tasks
                    .filter_map(|(task, spec)| spec.node_of(task.first_failure.as_ref()?.ordinal));
                let room = FAILED_NODES_MAX.saturating_sub(self.failed_nodes.len());
                self.failed_nodes.extend(failed.take(room).map(str::to_owned));
                self.last_failure = Some(RunFailure {
                    run,
                    could_not_start: state == TaskState::Dead && !has_started,
                    summary: verdict.summary.chars().take(SUMMARY_CHARS_MAX).collect(),
                });
            }
        }
    }

    /// Notes that the run which an alert has started for a day has failed.
    pub(crate) fn note_failed_day(&mut self, day: &[u8], run: RunId) {
        push_failed(&mut self.failed_days, day, run);
    }

    /// Notes that a run with these parameters has failed.
    pub(crate) fn note_failed_params(&mut self, params: &[u8], run: RunId) {
        push_failed(&mut self.failed_params, params, run);
    }

    /// Whether the last message to the default receivers was not a recovery.
    pub(crate) fn has_alerted(&self) -> bool {
        self.alerted_ms.is_some()
    }

    /// Decides whether an alert is sent to the default receivers. If so, it returns those that were
    /// held back before it.
    ///
    /// The first alert after a recovery is always sent, so that the last message about a failing job
    /// never says that it works. It is the recoveries that are held back when a job flaps.
    pub(crate) fn admit_alert(&mut self, message: &Webhook, now_ms: u64) -> Option<Unsent> {
        if is_recent(self.alerted_ms, now_ms) {
            self.unsent.add(message);
            self.held = Some(Box::new(message.clone()));
            return None;
        }
        self.alerted_ms = Some(now_ms);
        Some(self.take_unsent())
    }

    /// The same for a recovery. One that is held back is sent with a later success.
    pub(crate) fn admit_recovery(&mut self, now_ms: u64) -> Option<Unsent> {
        if is_recent(self.recovered_ms, now_ms) {
            return None;
        }
        self.alerted_ms = None;
        self.recovered_ms = Some(now_ms);
        self.failed_params.clear();
        Some(self.take_unsent())
    }

    /// Decides whether they are told that a message which is about no failure was given up. That has an hour of its
    /// own: it must not delay a failure, and the job's next success is no recovery from it.
    pub(crate) fn admit_refusal(&mut self, now_ms: u64) -> bool {
        let is_due = !is_recent(self.refusal_told_ms, now_ms);
        if is_due {
            self.refusal_told_ms = Some(now_ms);
        }
        is_due
    }

    /// When the latest alert that was held back is sent, unless another message comes first.
    pub fn held_until_ms(&self) -> Option<u64> {
        self.held.as_ref()?;
        Some(self.alerted_ms?.saturating_add(QUIET_MS))
    }

    /// Takes that alert to be sent, with those that were held back before it.
    pub(crate) fn release_held(&mut self, now_ms: u64) -> Option<(Webhook, Unsent)> {
        let message = self.held.take()?;
        self.alerted_ms = Some(now_ms);
        let mut unsent = self.take_unsent();
        unsent.count = unsent.count.saturating_sub(1);
        if is_of_failed_run(&message) {
            unsent.runs.pop();
        }
        Some((*message, unsent))
    }

    fn take_unsent(&mut self) -> Unsent {
        self.held = None;
        std::mem::take(&mut self.unsent)
    }

    pub(crate) fn to_message(&self) -> SnapshotJobHealth {
        let failure = self.last_failure.as_ref();
        SnapshotJobHealth {
            last_state: self.last_end.map(|end| end.state.to_string()).unwrap_or_default(),
            last_ended_ms: self.last_end.map_or(0, |end| end.ended_ms),
            last_duration_ms: self.last_end.map_or(0, |end| end.duration_ms),
            succeeded_ms: self.succeeded_ms,
            failures: self.failures,
            failed_run: failure.map_or(0, |failure| failure.run.0),
            could_not_start: failure.is_some_and(|failure| failure.could_not_start),
            failure_summary: failure.map(|failure| failure.summary.clone()).unwrap_or_default(),
            alerted_ms: self.alerted_ms,
            recovered_ms: self.recovered_ms,
            refusal_told_ms: self.refusal_told_ms,
            unsent: self.unsent.count,
            unsent_runs: self.unsent.runs.clone(),
            held: self.held.as_deref().cloned(),
            aim_of_failures: self.aim_of_failures.clone(),
            failed_nodes: self.failed_nodes.iter().cloned().collect(),
            failed_days: self.failed_days.clone(),
            failed_params: self.failed_params.clone(),
        }
    }

    pub(crate) fn from_message(item: SnapshotJobHealth) -> Result<JobHealth, &'static str> {
        let last_end = match item.last_state.as_str() {
            "" => None,
            name => Some(RunEnd {
                state: name.parse().map_err(|_| "the last run of a job has an unknown state")?,
                ended_ms: item.last_ended_ms,
                duration_ms: item.last_duration_ms,
            }),
        };
        let last_failure = (item.failed_run > 0).then_some(RunFailure {
            run: RunId(item.failed_run),
            could_not_start: item.could_not_start,
            summary: item.failure_summary,
        });
        Ok(JobHealth {
            last_end,
            succeeded_ms: item.succeeded_ms,
            failures: item.failures,
            last_failure,
            alerted_ms: item.alerted_ms,
            recovered_ms: item.recovered_ms,
            refusal_told_ms: item.refusal_told_ms,
            unsent: Unsent { count: item.unsent, runs: item.unsent_runs },
            held: item.held.map(Box::new),
            aim_of_failures: item.aim_of_failures,
            failed_nodes: item.failed_nodes.into_iter().collect(),
            failed_days: item.failed_days,
            failed_params: item.failed_params,
        })
    }
}

fn push_failed(failed: &mut Vec<FailedKey>, key: &[u8], run: RunId) {
    if failed.len() >= FAILED_KEYS_MAX {
        failed.remove(0);
    }
    failed.push(FailedKey { key: key.to_vec(), run: run.0 });
}

fn is_of_failed_run(message: &Webhook) -> bool {
    message.run > 0 && message.kind == AlertKind::Failed.name()
}

/// A time may lie ahead after the cluster's time was set back. That must not silence a job for long.
pub(super) fn is_recent(at_ms: Option<u64>, now_ms: u64) -> bool {
    at_ms.is_some_and(|at_ms| at_ms.abs_diff(now_ms) < QUIET_MS)
}
