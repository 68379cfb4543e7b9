//! Finds the jobs that alerts start.

use std::collections::BTreeSet;

use model::definition::AlertTarget;
use model::{JobDefinition, JobId};

use crate::view::View;

/// The jobs that the alerts of registered jobs start. It reads all definitions.
pub fn all_started(view: &View) -> BTreeSet<JobId> {
    let mut started = BTreeSet::new();
    for (_, job) in view.state.jobs().iter() {
        started.extend(started_by(&job.current().definition()).cloned());
    }
    started
}

/// The jobs that the alerts of one job start.
pub fn started_by(definition: &JobDefinition) -> impl Iterator<Item = &JobId> {
    definition.alerts().filter_map(|(_, alert)| match &alert.target {
        AlertTarget::Job(id) => Some(id),
        _ => None,
    })
}
