//! The tokens and rules that let their holders start a job with its own user and secrets.
//!
//! They name the job, and outlast it, so that its owner can remove it and apply it again. The state remembers that
//! owner, since they must never pass to the job of somebody who knows nothing about them.

use std::collections::BTreeSet;

use model::{JobId, level};

use crate::state::State;

impl State {
    /// The ids of all jobs that a token or a rule names, whether or not they are registered.
    pub fn granted_jobs(&self) -> BTreeSet<&str> {
        let of_tokens = self.tokens.iter().flat_map(|token| &token.narrowing.jobs);
        let narrowings = self.access.rules().filter_map(|rule| rule.narrowing.as_ref());
        let of_rules = narrowings.flat_map(|narrowing| &narrowing.jobs);
        of_tokens.map(JobId::as_str).chain(of_rules.map(String::as_str)).collect()
    }

    /// Notes the owner of a job that is about to lose its name.
    pub(crate) fn note_former_owner(&mut self, id: &JobId) {
        let Some(job) = self.jobs.get(id) else { return };
        if self.level < level::SAFE_DEFAULTS {
            return;
        }

        self.access.removed_jobs.insert(id.to_string(), job.owner.to_string());
        self.forget_former_owners();
    }

    /// Forgets the former owners of the jobs that nothing names any more, so that a later rule is not meant for them.
    pub(crate) fn forget_former_owners(&mut self) {
        if self.access.removed_jobs.is_empty() {
            return;
        }

        let granted = self.granted_jobs();
        let removed = self.access.removed_jobs.clone();
        let kept =
            removed.into_iter().filter(|(name, _)| granted.contains(name.as_str())).collect();
        self.access.removed_jobs = kept;
    }
}
