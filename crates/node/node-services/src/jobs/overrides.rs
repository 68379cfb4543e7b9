//! The variables of `apply --env`. A later `apply` that forgets one would put production's value into staging.

use std::collections::BTreeSet;

use model::job::Fault;
use model::{JobDefinition, TaskSpec};
use query::View;
use query::jobs::FoundJob;

/// A fault if a variable that the registered version has from `--env` would get another value without that flag.
pub(super) fn dropped(view: &View, definition: &JobDefinition) -> Option<Fault> {
    let before = FoundJob::before(view, definition)?.definition;
    let mut omitted = BTreeSet::from_iter(&before.overridden_variables);
    for name in &definition.overridden_variables {
        omitted.remove(name);
    }

    // All tasks had the same value.
    let mut variables = before.job.tasks.first()?.env.iter();
    let (name, _) = variables.find(|(name, value)| {
        omitted.contains(name)
            && definition.job.tasks.iter().any(|task| value_in(task, name) != value.as_str())
    })?;
    let id = definition.id();
    let problem = format!(
        "`{id}` was applied with `--env {name}=…`, and would lose that value; give the flag again, with the file's value if you want that, or start anew with `windlass job rm {id}`"
    );
    Some(Fault::new("env", &problem))
}

/// A variable that is not set counts as empty, so that `--env NAME=` can end one that the file lacks.
fn value_in<'a>(task: &'a TaskSpec, name: &str) -> &'a str {
    task.env.iter().find(|(own, _)| own == name).map_or("", |(_, value)| value.as_str())
}
