//! The filter for runs, which applies to ended and active runs alike.

use model::TaskState;

use crate::fact::{RunHead, StateSet};

/// A filter for runs; the default matches all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunFilter {
    /// In one of these states; if empty, in any state.
    pub states: StateSet,
    /// Of the job with this name.
    pub name: Option<String>,
    /// Of this owner.
    pub owner: Option<String>,
    /// Of this namespace.
    pub namespace: Option<String>,
    /// With all of these labels.
    pub labels: Vec<(String, String)>,
    /// Ended at this time or later, or not yet, Unix milliseconds.
    pub since_ms: Option<u64>,
    /// Submitted before this time, Unix milliseconds.
    pub until_ms: Option<u64>,
    /// Ended before this time, Unix milliseconds.
    pub ended_before_ms: Option<u64>,
    /// With this exit code.
    pub exit_code: Option<i32>,
}

/// The attributes of a run that a filter checks.
#[derive(Clone, Copy, Debug)]
pub struct RunAttributes<'a> {
    /// The state of the run as a whole.
    pub state: TaskState,
    /// The job's name; empty if it has none.
    pub name: &'a str,
    /// The owner of the job.
    pub owner: &'a str,
    /// The namespace of the job.
    pub namespace: &'a str,
    /// The job's labels.
    pub labels: &'a [(String, String)],
    /// When it was submitted, Unix milliseconds.
    pub submitted_ms: u64,
    /// When it ended, and its exit code; `None` while it is active.
    pub ended: Option<(u64, i32)>,
}

impl RunFilter {
    /// Whether the filter matches a run.
    pub fn matches(&self, run: &RunAttributes<'_>) -> bool {
        let is = |wanted: &Option<String>, text: &str| wanted.as_ref().is_none_or(|w| w == text);
        let ended_ms = run.ended.map(|(ended_ms, _)| ended_ms);
        (self.states.is_empty() || self.states.contains(Some(run.state)))
            && is(&self.name, run.name)
            && is(&self.owner, run.owner)
            && is(&self.namespace, run.namespace)
            && self.labels.iter().all(|label| run.labels.contains(label))
            && self.since_ms.is_none_or(|since| ended_ms.is_none_or(|at| at >= since))
            && self.until_ms.is_none_or(|until| run.submitted_ms < until)
            && self.ended_before_ms.is_none_or(|before| ended_ms.is_some_and(|at| at < before))
            && self.exit_code.is_none_or(|code| run.ended.is_some_and(|(_, own)| own == code))
    }
}

impl RunHead {
    /// The attributes for a filter.
    pub fn attributes(&self) -> RunAttributes<'_> {
        let profile = &self.profile;
        RunAttributes {
            state: profile.state,
            name: &profile.name,
            owner: &profile.owner,
            namespace: &profile.namespace,
            labels: &profile.labels,
            submitted_ms: self.submitted_ms,
            ended: Some((self.ended_ms, profile.exit_code)),
        }
    }
}
