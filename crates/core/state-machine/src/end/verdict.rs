//! Whether the element of an attempt that has ended is retried.

use model::{
    Attempt, Ending, NotStarted, OnLost, Outcome, Retries, StopCause, TaskSpec, TaskState,
};

use crate::run::{ActiveAttempt, TaskRun};

/// Base and maximum delay after a transient failure: the node lacks something that reservations do
/// not cover.
const TRANSIENT_BACKOFF_MS: (u64, u64) = (1_000, 60_000);

/// The longest delay while the directory of users is away. A node remembers a late answer for longer.
const POSTPONED_MS_MAX: u64 = 15_000;

/// What happens to the element of an attempt that has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Final(TaskState),
    Retry { failures: u32, losses: u32, delay_ms: u64 },
}

pub(super) fn verdict(
    spec: &TaskSpec,
    task: &TaskRun,
    live: &ActiveAttempt,
    run_canceled: bool,
    attempt: Attempt,
    outcome: &Outcome,
    (level, gets_more_memory): (u32, bool),
) -> Verdict {
    let drained = matches!(live.stop, Some((StopCause::Drain, _)));
    let is_overdue = matches!(live.stop, Some((StopCause::Deadline, _)));
    let is_ended = live.stop.as_ref().is_some_and(|(cause, _)| !cause.is_interruption());
    let stopped = run_canceled || is_ended;
    let failures = live.failures;
    let losses = live.losses;
    // A task that asks for this itself may exit before the stop reaches it.
    let is_requeued = matches!(live.stop, Some((StopCause::Requeue, _)));
    if (gets_more_memory || is_requeued) && !stopped && !task.max_failed_exceeded {
        return Verdict::Retry { failures, losses, delay_ms: 0 };
    }
    if outcome.is_transient() && !stopped {
        let (base_ms, max_ms) = TRANSIENT_BACKOFF_MS;
        let is_postponed = matches!(outcome.ending, Ending::NotStarted(NotStarted::Postponed(_)));
        if is_postponed && level >= model::level::POSTPONED_STARTS {
            let retries = Retries { base_ms, max_ms: POSTPONED_MS_MAX, ..Retries::default() };
            return Verdict::Retry {
                failures,
                losses,
                delay_ms: retries.delay_ms(attempt, live.number),
            };
        }
        let retries = Retries { base_ms, max_ms, ..Retries::default() };
        return if losses < spec.losses_max {
            let delay_ms = retries.delay_ms(attempt, losses + 1);
            Verdict::Retry { failures, losses: losses + 1, delay_ms }
        } else {
            Verdict::Final(TaskState::Dead)
        };
    }
    // A supervisor that does not know about drains reports them as cancels.
    let reported_as_cancel = drained && outcome.stopped == Some(StopCause::Cancel);
    let returned = outcome.is_transient() || reported_as_cancel;
    if let Some(state) = outcome.state(&spec.success_codes).filter(|_| !returned) {
        let goes_on = !stopped && !task.max_failed_exceeded;
        if spec.poll_ms > 0 && goes_on && matches!(state, TaskState::Failed | TaskState::TimedOut) {
            return Verdict::Retry { failures, losses, delay_ms: spec.poll_ms };
        }
        // The last look may exit before the stop reaches it, and is no more a failure than the others.
        if spec.poll_ms > 0 && is_overdue && state == TaskState::Failed {
            return Verdict::Final(TaskState::TimedOut);
        }
        let retry = !matches!(state, TaskState::Succeeded | TaskState::Canceled)
            && goes_on
            && failures < spec.retries.attempts
            && spec.retries.applies_to(outcome);
        return if retry {
            let delay_ms = spec.retries.delay_ms(attempt, failures + 1);
            Verdict::Retry { failures: failures + 1, losses, delay_ms }
        } else {
            Verdict::Final(state)
        };
    }
    // The attempt has written a checkpoint, or was lost: its end was not observed, or its node was shut down or drained.
    if stopped {
        return Verdict::Final(if is_overdue { TaskState::TimedOut } else { TaskState::Canceled });
    }
    let gave_way = matches!(outcome.stopped, Some(StopCause::Preemption | StopCause::Gang));
    if outcome.is_checkpointed() || gave_way {
        return Verdict::Retry { failures, losses, delay_ms: 0 };
    }
    let unstarted = matches!(outcome.ending, Ending::NotStarted(NotStarted::Withdrawn));
    let lost = match outcome.stopped {
        // A checkpoint that cannot be kept counts, or its task could repeat the same work for ever.
        Some(StopCause::Lease | StopCause::Drain | StopCause::Checkpoint) => true,
        _ => reported_as_cancel || outcome.ending == Ending::Gone,
    };
    let losses = losses + u32::from(lost && !unstarted);
    let forbidden = spec.at_most_once || spec.on_lost == OnLost::Fail;
    if !unstarted && (forbidden || losses > spec.losses_max) {
        return Verdict::Final(TaskState::Lost);
    }
    Verdict::Retry { failures, losses, delay_ms: 0 }
}
