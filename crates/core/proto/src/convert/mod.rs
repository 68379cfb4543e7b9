//! Conversions between the types of `model` and their messages.

mod alerts;
mod cgroup;
mod checkpoint;
mod condition;
mod container;
mod definition;
mod exec;
mod files;
mod graph;
mod job_bytes;
mod job_requests;
mod jobs;
mod narrowing;
mod placement;
mod process;
mod references;
pub(crate) mod resources;
mod sharing;
mod sweep;
mod triggers;

use std::ops::RangeInclusive;

pub use condition::{ConditionFields, node_condition};
pub use definition::{
    count_tasks, decode_definition, encode_definition, public_definition, split_definition,
};
pub use job_bytes::{decode_job, decode_task, encode_head, encode_job, encoded_job_len, split_job};
pub use job_requests::JobRequests;
pub use jobs::public_job;
use model::{
    Actor, Cause, Element, Ending, NotStarted, Outcome, OutputRef, RangeSet, RunId, StopCause,
};

use crate::{job, record};

/// A field of a message is missing or has an unknown value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidField(pub &'static str);

impl std::fmt::Display for InvalidField {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "message has no valid `{}`", self.0)
    }
}

impl std::error::Error for InvalidField {}

/// Returns the value of a field, or an error if it is missing.
pub fn required<T>(field: Option<T>, name: &'static str) -> Result<T, InvalidField> {
    field.ok_or(InvalidField(name))
}

/// Encodes a set as ranges.
pub fn ranges(set: &RangeSet) -> Vec<record::Range> {
    set.ranges().map(|range| record::Range { first: *range.start(), last: *range.end() }).collect()
}

/// Decodes ranges one by one. Inverted ranges are empty.
pub fn element_ranges(
    ranges: &[record::Range],
) -> impl Iterator<Item = RangeInclusive<u32>> + Clone + '_ {
    ranges.iter().map(|range| range.first..=range.last)
}

impl From<model::Attempt> for job::Attempt {
    fn from(attempt: model::Attempt) -> Self {
        let Element { run, task, index } = attempt.element;
        job::Attempt { run: run.0, task, index, number: attempt.number }
    }
}

impl From<job::Attempt> for model::Attempt {
    fn from(attempt: job::Attempt) -> Self {
        let job::Attempt { run, task, index, number } = attempt;
        model::Attempt { element: Element { run: RunId(run), task, index }, number }
    }
}

impl crate::api::NodeStatus {
    /// Its id, in a status that this program has made.
    pub fn node_id(&self) -> model::NodeId {
        self.id.parse().expect("it was made from an id")
    }
}

impl From<Cause> for job::Because {
    fn from(because: Cause) -> Self {
        job::Because { actor: because.actor.to_string(), reason: because.reason }
    }
}

impl From<job::Because> for Cause {
    fn from(because: job::Because) -> Self {
        Cause { actor: Actor::parse(because.actor), reason: because.reason }
    }
}

impl From<Option<StopCause>> for job::StopCause {
    fn from(cause: Option<StopCause>) -> Self {
        match cause {
            None => job::StopCause::None,
            Some(StopCause::Cancel) => job::StopCause::Cancel,
            Some(StopCause::Timeout) => job::StopCause::Timeout,
            Some(StopCause::Down) => job::StopCause::Down,
            Some(StopCause::Deadline) => job::StopCause::Deadline,
            Some(StopCause::Lease) => job::StopCause::Lease,
            Some(StopCause::Drain) => job::StopCause::Drain,
            Some(StopCause::Checkpoint) => job::StopCause::Checkpoint,
            Some(StopCause::Preemption) => job::StopCause::Preemption,
            Some(StopCause::Requeue) => job::StopCause::Requeue,
            Some(StopCause::Gang) => job::StopCause::Gang,
        }
    }
}

impl From<job::StopCause> for Option<StopCause> {
    fn from(cause: job::StopCause) -> Self {
        match cause {
            job::StopCause::None => None,
            job::StopCause::Cancel => Some(StopCause::Cancel),
            job::StopCause::Timeout => Some(StopCause::Timeout),
            job::StopCause::Down => Some(StopCause::Down),
            job::StopCause::Deadline => Some(StopCause::Deadline),
            job::StopCause::Lease => Some(StopCause::Lease),
            job::StopCause::Drain => Some(StopCause::Drain),
            job::StopCause::Checkpoint => Some(StopCause::Checkpoint),
            job::StopCause::Preemption => Some(StopCause::Preemption),
            job::StopCause::Requeue => Some(StopCause::Requeue),
            job::StopCause::Gang => Some(StopCause::Gang),
        }
    }
}

impl From<Outcome> for job::Outcome {
    fn from(outcome: Outcome) -> Self {
        use job::not_started::Kind;
        use job::outcome::Ending as Wire;

        let is_postponed = outcome.is_postponed();
        let is_unreachable = outcome.is_unreachable();
        let lacks_directory = outcome.lacks_directory();
        let not_started = |kind: Kind, why| {
            Wire::NotStarted(job::NotStarted {
                kind: kind as i32,
                why,
                is_postponed,
                lacks_directory,
                is_unreachable,
            })
        };
        let ending = match outcome.ending {
            Ending::Exited { code } => Wire::Exited(code.unsigned_abs()),
            Ending::Signaled { signal } => Wire::Signaled(signal.unsigned_abs()),
            Ending::NotStarted(why) => match why {
                NotStarted::Withdrawn => not_started(Kind::Withdrawn, String::new()),
                NotStarted::NotFound(why) => not_started(Kind::NotFound, why),
                NotStarted::NotExecutable(why) => not_started(Kind::NotExecutable, why),
                NotStarted::Refused(why) | NotStarted::NoDirectory(why) => {
                    not_started(Kind::Refused, why)
                }
                NotStarted::Transient(why)
                | NotStarted::Postponed(why)
                | NotStarted::Unreachable(why) => not_started(Kind::Transient, why),
            },
            Ending::Gone => Wire::Gone(job::Gone {}),
        };

        job::Outcome {
            ending: Some(ending),
            stopped: job::StopCause::from(outcome.stopped) as i32,
            started_us: outcome.started_us,
            ended_us: outcome.ended_us,
            cpu_us: outcome.cpu_us,
            memory_peak_bytes: outcome.memory_peak_bytes,
            output: (outcome.output)
                .map(|at| job::OutputRef { segment: at.segment, offset: at.offset }),
            output_bytes: outcome.output_bytes,
            output_dropped_bytes: outcome.output_dropped_bytes,
            output_truncated: outcome.output_truncated,
            stdout_masked: outcome.stdout_masked,
            remote: outcome.remote.get().cloned().map(|model::RemoteJob { id, interruption }| {
                Box::new(job::RemoteJob { id, interruption })
            }),
            results: outcome.results.get().map(Into::into),
            usage: outcome.usage.get().map(Into::into),
            is_checkpoint_for_down: false,
        }
    }
}

impl TryFrom<job::Outcome> for Outcome {
    type Error = InvalidField;

    fn try_from(outcome: job::Outcome) -> Result<Self, InvalidField> {
        use job::not_started::Kind;
        use job::outcome::Ending as Wire;
        let stopped = job::StopCause::try_from(outcome.stopped)
            .map_err(|_| InvalidField("outcome.stopped"))?;

        let number = |n: u32| i32::try_from(n).map_err(|_| InvalidField("outcome.ending"));
        let ending = match required(outcome.ending, "outcome.ending")? {
            Wire::Exited(code) => Ending::Exited { code: number(code)? },
            Wire::Signaled(signal) => Ending::Signaled { signal: number(signal)? },
            Wire::NotStarted(not) => Ending::NotStarted(match Kind::try_from(not.kind) {
                Ok(Kind::Withdrawn) => NotStarted::Withdrawn,
                Ok(Kind::NotFound) => NotStarted::NotFound(not.why),
                Ok(Kind::NotExecutable) => NotStarted::NotExecutable(not.why),
                Ok(Kind::Refused) if not.lacks_directory => NotStarted::NoDirectory(not.why),
                Ok(Kind::Refused) => NotStarted::Refused(not.why),
                Ok(Kind::Transient) if not.is_unreachable => NotStarted::Unreachable(not.why),
                Ok(Kind::Transient) if not.is_postponed => NotStarted::Postponed(not.why),
                Ok(Kind::Transient) => NotStarted::Transient(not.why),
                Err(_) => return Err(InvalidField("outcome.not_started.kind")),
            }),
            Wire::Gone(_) => Ending::Gone,
        };

        Ok(Outcome {
            ending,
            stopped: stopped.into(),
            started_us: outcome.started_us,
            ended_us: outcome.ended_us,
            cpu_us: outcome.cpu_us,
            memory_peak_bytes: outcome.memory_peak_bytes,
            output: (outcome.output).map(|at| OutputRef { segment: at.segment, offset: at.offset }),
            output_bytes: outcome.output_bytes,
            output_dropped_bytes: outcome.output_dropped_bytes,
            output_truncated: outcome.output_truncated,
            stdout_masked: outcome.stdout_masked,
            remote: (outcome.remote)
                .map(|job| model::RemoteJob { id: job.id, interruption: job.interruption })
                .into(),
            results: outcome.results.map(model::Results::from).into(),
            usage: outcome.usage.map(model::Usage::from).into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcomes_round_trip() {
        for ending in [
            Ending::Exited { code: 255 },
            Ending::Signaled { signal: 9 },
            Ending::NotStarted(NotStarted::Withdrawn),
            Ending::NotStarted(NotStarted::NotFound("no such file".into())),
            Ending::Gone,
        ] {
            let mut outcome = Outcome::from_ending(ending);
            outcome.stopped = Some(StopCause::Down);
            outcome.output = Some(OutputRef { segment: 3, offset: 1 << 33 });
            assert_eq!(Outcome::try_from(job::Outcome::from(outcome.clone())), Ok(outcome));
        }
    }

    #[test]
    fn a_missing_ending_is_invalid() {
        assert_eq!(Outcome::try_from(job::Outcome::default()), Err(InvalidField("outcome.ending")));
    }
}
