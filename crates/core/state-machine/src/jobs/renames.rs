//! When a job may take the place of the job that it is renamed from.

use std::collections::BTreeSet;

use model::definition::AlertTarget;
use model::{JobDefinition, JobId};

use super::{Jobs, RegisteredJob};

impl RegisteredJob {
    /// The job whose schedules it has taken over, for as long as it has its first version.
    pub fn former_id(&self) -> Option<JobId> {
        let first = self.versions.first().filter(|first| first.number == 1)?;
        if self.schedules.iter().all(|schedule| schedule.first_applied_ms >= first.applied_ms) {
            return None;
        }
        first.definition().former_id()
    }
}

impl Jobs {
    /// The job that a definition renames, if it is not registered under its own name.
    pub fn renamed_by(&self, definition: &JobDefinition) -> Option<JobId> {
        definition
            .former_id()
            .filter(|id| self.get(id).is_some() && self.get(&definition.id()).is_none())
    }

    /// The job into which one that is no longer registered was renamed.
    pub fn new_name_of(&self, former: &JobId, owner: &str) -> Option<JobId> {
        let was_it = |job: &RegisteredJob| {
            *job.owner == *owner && job.former_id().is_some_and(|id| id == *former)
        };
        self.iter().find(|(_, job)| was_it(job)).map(|(id, _)| id.clone())
    }

    /// The id that an owner's job has now: another one if it is not registered, and a job says that it is renamed
    /// from it. Unlike [`Jobs::new_name_of`], this also finds a job without schedules.
    pub fn current_id(&self, id: &JobId, owner: &str) -> JobId {
        if self.get(id).is_some() {
            return id.clone();
        }
        let was_it = |job: &RegisteredJob| {
            let mut versions = job.versions.first().into_iter().chain([job.current()]);
            *job.owner == *owner
                && versions.any(|version| version.definition().former_id().as_ref() == Some(id))
        };
        self.iter().find(|(_, job)| was_it(job)).map_or(id, |(new, _)| new).clone()
    }

    /// Says why these jobs cannot be applied together, if a rename would lose a run or leave a name dangling.
    pub(crate) fn check_renames(&self, definitions: &[&JobDefinition]) -> Result<(), String> {
        let ids = BTreeSet::from_iter(definitions.iter().map(|definition| definition.id()));
        let mut renamed = BTreeSet::new();
        for definition in definitions {
            let Some(id) = self.renamed_by(definition) else { continue };
            let Some(job) = self.get(&id) else { continue };
            let refuse =
                |why: String| Err(format!("`{id}` cannot become `{}`: {why}", definition.id()));

            if *job.owner != *definition.job.owner {
                return refuse(format!("it belongs to `{}`", job.owner));
            }
            if ids.contains(&id) || !renamed.insert(id.clone()) {
                return refuse("another job of the request has or takes over its name".to_owned());
            }
            if job.current().definition().watch.is_some() {
                return refuse("its watch would forget what it has seen".to_owned());
            }
            let mut runs = job
                .schedules
                .iter()
                .filter_map(|one| one.tick_states().runs.first().map(|live| live.run));
            if let Some(run) = runs.next() {
                return refuse(format!(
                    "run {run} has not ended; wait for it, and pause the schedule if it is always busy"
                ));
            }

            let is_renamed = |other: &JobId| {
                definitions.iter().any(|one| one.former_id().as_ref() == Some(other))
            };
            let staying = self.iter().filter(|(other, of)| {
                of.owner == job.owner && !ids.contains(other) && !is_renamed(other)
            });
            let mut staying = staying.map(|(_, of)| of.current().definition());
            let in_request = definitions.iter().find(|one| names(one, &id)).map(|one| one.id());
            if let Some(other) =
                in_request.or_else(|| staying.find(|one| names(one, &id)).map(|one| one.id()))
            {
                return refuse(format!(
                    "`{other}` waits for it or starts it; change that job in the same `apply`"
                ));
            }
        }
        Ok(())
    }
}

fn names(definition: &JobDefinition, id: &JobId) -> bool {
    definition.upstream().contains(id)
        || definition
            .alerts()
            .any(|(_, alert)| matches!(&alert.target, AlertTarget::Job(target) if target == id))
}
