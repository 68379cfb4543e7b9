//! Finds a GPU on which tasks keep failing, so that the node does not offer it for a while.
//!
//! Failures alone prove nothing: on a busy node, all attempts of a broken job get the one GPU that is free. So a GPU is
//! blamed only while the same work succeeds or keeps running on another GPU, and has not failed there. A job that fails
//! everywhere must never take a GPU from other users.

use std::collections::BTreeMap;

use model::{
    Attempt, Counted, FaultKind, GpuSet, NodeFault, Outcome, RunId, TaskPosition, TaskState,
    UnfitFor, gpus,
};
use proto::session::Assignment;

/// So many failures in a row make a GPU suspect.
const STREAK_MIN: u32 = 5;
/// The most streaks that are followed. A new one replaces the shortest.
const STREAKS_MAX: usize = 256;
/// An attempt works if it has run for this many times as long as a failed one, and for `WORKS_MS_MIN`.
const WORKS_FACTOR: u64 = 4;
const WORKS_MS_MIN: u64 = 2_000;
/// The first pause of a GPU. Each further one is `PAUSE_FACTOR` times as long, up to `PAUSE_MS_MAX`.
const PAUSE_MS: u64 = 60_000;
const PAUSE_FACTOR: u64 = 4;
const PAUSE_MS_MAX: u64 = 3_600_000;

/// The attempts with whole GPUs, and the streaks of their failures. Times are monotonic, in milliseconds.
#[derive(Debug, Default)]
pub(super) struct FailingGpus {
    attempts: BTreeMap<Attempt, GpuAttempt>,
    streaks: BTreeMap<Work, Streak>,
}

/// Attempts that should fare alike: those of one task, in a user's jobs of one name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Work {
    user: String,
    job_name: String,
    /// Only for a job without a name.
    run: Option<RunId>,
    task: TaskPosition,
}

#[derive(Debug)]
struct GpuAttempt {
    work: Work,
    run: RunId,
    gpus: GpuSet,
    success_codes: Vec<u8>,
    assigned_ms: u64,
    started_ms: Option<u64>,
}

/// The last failures of some work, which were all on one GPU. Nothing has succeeded on that GPU since.
#[derive(Debug)]
struct Streak {
    gpu: usize,
    failures: u32,
    /// The run of the first failure, and when that attempt was assigned.
    run: RunId,
    since_ms: u64,
    has_succeeded_elsewhere: bool,
    pauses: u32,
    paused_until_ms: Option<u64>,
}

impl Streak {
    /// Whether an attempt of the same work can speak against the GPU. An older job may have had another script.
    fn is_comparable(&self, other: &GpuAttempt) -> bool {
        let is_same_version = other.run == self.run || other.assigned_ms >= self.since_ms;
        is_same_version && !other.gpus.contains(self.gpu)
    }
}

impl FailingGpus {
    /// Follows an attempt if it has whole GPUs. One with a share may fail because of its neighbours, and the failure of
    /// one that polls means "not yet".
    pub(super) fn assigned(&mut self, attempt: Attempt, assignment: &Assignment, now_ms: u64) {
        let Some(spec) = &assignment.spec else { return };
        if assignment.gpus == 0 || spec.poll_ms > 0 {
            return;
        }
        let counted = spec.resources.as_ref().map(Counted::from).unwrap_or_default();
        if counted.get(gpus::NAME) < gpus::WHOLE {
            return;
        }

        let run = attempt.element.run;
        let work = Work {
            user: assignment.run_as.clone(),
            job_name: assignment.job_name.clone(),
            run: assignment.job_name.is_empty().then_some(run),
            task: attempt.element.task,
        };
        let followed = GpuAttempt {
            work,
            run,
            gpus: GpuSet(assignment.gpus),
            success_codes: spec.success_codes.clone(),
            assigned_ms: now_ms,
            started_ms: None,
        };
        self.attempts.insert(attempt, followed);
    }

    pub(super) fn started(&mut self, attempt: Attempt, now_ms: u64) {
        if let Some(followed) = self.attempts.get_mut(&attempt) {
            followed.started_ms.get_or_insert(now_ms);
        }
    }

    pub(super) fn ended(&mut self, attempt: Attempt, outcome: &proto::job::Outcome, now_ms: u64) {
        let Some(ended) = self.attempts.remove(&attempt) else { return };
        let Ok(outcome) = Outcome::try_from(outcome.clone()) else { return };
        match outcome.state(&ended.success_codes) {
            Some(TaskState::Succeeded) => self.add_success(&ended),
            Some(TaskState::Failed) if !outcome.exceeded_memory() => {
                self.add_failure(&ended, now_ms)
            }
            _ => {}
        }
    }

    /// The supervisor is gone, and its attempts with it.
    pub(super) fn forget_attempts(&mut self) {
        self.attempts.clear();
    }

    /// Ends the pauses that are over, and returns a fault for each GPU that still has one.
    pub(super) fn faults(&mut self, now_ms: u64) -> Vec<NodeFault> {
        let mut paused = BTreeMap::new();
        for streak in self.streaks.values_mut() {
            streak.paused_until_ms.take_if(|until_ms| *until_ms <= now_ms);
            if streak.paused_until_ms.is_some() {
                paused.insert(streak.gpu, streak.failures);
            }
        }

        let fault = |(gpu, failures): (usize, u32)| {
            let cause = format!("{failures} attempts in a row, of a job that works on another GPU");
            NodeFault::new(FaultKind::GpuFails, cause).keeping_away(UnfitFor::Gpu(gpu as u32))
        };
        paused.into_iter().map(fault).collect()
    }

    /// When the next pause ends.
    pub(super) fn due_ms(&self) -> Option<u64> {
        self.streaks.values().filter_map(|streak| streak.paused_until_ms).min()
    }

    fn add_success(&mut self, ended: &GpuAttempt) {
        self.streaks.retain(|_, streak| !ended.gpus.contains(streak.gpu));
        if let Some(streak) = self.streaks.get_mut(&ended.work) {
            streak.has_succeeded_elsewhere |= streak.is_comparable(ended);
        }
    }

    fn add_failure(&mut self, ended: &GpuAttempt, now_ms: u64) {
        // A failure on another GPU clears the suspected one at once.
        let before = self.streaks.remove(&ended.work);
        let before = before.filter(|streak| ended.gpus.contains(streak.gpu));

        // Of several GPUs, none can be blamed.
        if ended.gpus.0.count_ones() > 1 {
            self.streaks.extend(before.map(|streak| (ended.work.clone(), streak)));
            return;
        }

        let mut streak = before.unwrap_or(Streak {
            gpu: ended.gpus.0.trailing_zeros() as usize,
            failures: 0,
            run: ended.run,
            since_ms: ended.assigned_ms,
            has_succeeded_elsewhere: false,
            pauses: 0,
            paused_until_ms: None,
        });
        streak.failures = streak.failures.saturating_add(1);
        if self.blames_gpu(&streak, ended, now_ms) {
            let pause_ms = PAUSE_MS.saturating_mul(PAUSE_FACTOR.saturating_pow(streak.pauses));
            streak.paused_until_ms = Some(now_ms + pause_ms.min(PAUSE_MS_MAX));
            streak.pauses = streak.pauses.saturating_add(1);
        }

        if self.streaks.len() >= STREAKS_MAX
            && let Some((work, _)) = self.streaks.iter().min_by_key(|(_, other)| other.failures)
        {
            self.streaks.remove(&work.clone());
        }
        self.streaks.insert(ended.work.clone(), streak);
    }

    /// Whether a streak, which is not in the map at the moment, justifies a pause after this failure.
    fn blames_gpu(&self, streak: &Streak, failed: &GpuAttempt, now_ms: u64) -> bool {
        // One user's jobs never keep more than one GPU of a node from the others.
        let has_paused_another = self
            .streaks
            .iter()
            .any(|(work, other)| work.user == failed.work.user && other.paused_until_ms.is_some());
        if streak.failures < STREAK_MIN || has_paused_another {
            return false;
        }

        let ran_ms =
            |attempt: &GpuAttempt| now_ms.saturating_sub(attempt.started_ms.unwrap_or(now_ms));
        let works_ms = ran_ms(failed).saturating_mul(WORKS_FACTOR).max(WORKS_MS_MIN);
        let works = |other: &GpuAttempt| {
            other.work == failed.work && streak.is_comparable(other) && ran_ms(other) >= works_ms
        };
        streak.has_succeeded_elsewhere || self.attempts.values().any(works)
    }
}
