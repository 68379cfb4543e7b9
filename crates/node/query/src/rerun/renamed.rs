//! Finds the registered job of a run after a rename.

use model::{JobId, JobSpec};
use state_machine::RegisteredJob;

use crate::View;

/// The id that the registered job of a run has now. Only a job of the run's owner can have taken its place.
pub fn current_id(view: &View, run: &JobSpec) -> JobId {
    let id = JobId::new(&run.namespace, &run.name);
    let jobs = view.state.jobs();
    if jobs.get(&id).is_some() {
        return id;
    }

    // `Jobs::new_name_of` knows only the jobs that have taken over a schedule.
    let was_it = |job: &RegisteredJob| {
        let mut versions = job.versions.first().into_iter().chain([job.current()]);
        *job.owner == *run.owner
            && versions.any(|version| version.definition().former_id().as_ref() == Some(&id))
    };
    let renamed = jobs.iter().find(|(_, job)| was_it(job)).map(|(new, _)| new.clone());
    renamed.unwrap_or(id)
}

#[cfg(test)]
mod tests {
    use model::{JobDefinition, TaskSpec};

    use super::*;
    use crate::tests::World;

    fn job(name: &str, owner: &str) -> JobSpec {
        JobSpec {
            namespace: "default".into(),
            name: name.into(),
            owner: owner.into(),
            tasks: vec![TaskSpec::new(vec!["true".into()])],
            ..JobSpec::default()
        }
    }

    #[test]
    fn a_run_follows_the_rename_of_its_job() {
        let mut world = World::new();
        world.register_as("", &JobDefinition::new(job("old", "ann")));
        assert_eq!(current_id(&world.view(), &job("old", "ann")).name(), "old");

        let new = JobDefinition::new(job("new", "ann"));
        world.register_as("", &JobDefinition { renamed_from: "old".into(), ..new });
        assert_eq!(current_id(&world.view(), &job("old", "ann")).name(), "new");
        assert_eq!(current_id(&world.view(), &job("old", "bob")).name(), "old");
    }
}
