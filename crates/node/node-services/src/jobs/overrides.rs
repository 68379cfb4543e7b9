//! The variables of `apply --env`. A later `apply` that forgets one would put production's value into staging.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use model::JobDefinition;
use model::job::Fault;
use query::View;
use query::jobs::FoundJob;

/// For each job, a fault if it would escape a variable of its registered version or, if it is new, of the jobs
/// beside it. The variables in `reset` may have any value.
pub(super) fn escaped<'a>(
    view: &View,
    definitions: impl Iterator<Item = &'a JobDefinition>,
    reset: &[String],
) -> Vec<Option<Fault>> {
    let registered = LazyCell::new(|| {
        let versions = view.state.jobs().iter().map(|(_, job)| job.current());
        let overridden = versions.filter(|version| !version.overridden_variables.is_empty());
        Vec::from_iter(overridden.map(|version| version.definition()))
    });
    let of_job = |definition: &JobDefinition| {
        if let Some(before) = FoundJob::before(view, definition) {
            let name = changed(&before.definition, definition, reset).next()?;
            return Some(fault(&before.definition, name, "would lose that value"));
        }

        let is_set = |name: &&String| {
            let mut sealed = definition.job.tasks.iter().flat_map(|task| &task.secrets);
            values(definition, name).iter().any(Option::is_some)
                || sealed.any(|one| one.name == **name)
        };
        registered.iter().filter(|other| is_beside(other, definition)).find_map(|other| {
            let name = changed(other, definition, reset).find(is_set)?;
            Some(fault(other, name, "this new job would have another value"))
        })
    };
    definitions.map(of_job).collect()
}

/// Lets a definition that has not escaped a variable go on guarding it. The file that `job show` prints has the values
/// without the flags, so the guard would otherwise end with a return to an earlier version.
pub(super) fn inherit(view: &View, definition: &mut JobDefinition, reset: &[String]) {
    let mut names = BTreeSet::from_iter(definition.overridden_variables.iter().cloned());
    if let Some((_, before)) = view.state.jobs().before(definition) {
        let earlier = before.current().overridden_variables.iter();
        names.extend(earlier.filter(|name| !reset.contains(name)).cloned());
    }
    definition.overridden_variables = Vec::from_iter(names);
}

/// Whether a new job joins the environment of a registered one.
fn is_beside(other: &JobDefinition, new: &JobDefinition) -> bool {
    // Without a source, jobs of the default namespace have nothing in common.
    let shares_source = if new.source.is_empty() {
        new.job.namespace != "default"
    } else {
        new.source == other.source
    };
    shares_source && other.job.namespace == new.job.namespace && other.job.owner == new.job.owner
}

/// The variables that `old` has from a flag, and that have other values in `new` without one.
fn changed<'a>(
    old: &'a JobDefinition,
    new: &'a JobDefinition,
    reset: &'a [String],
) -> impl Iterator<Item = &'a String> {
    old.overridden_variables.iter().filter(move |name| {
        let has_flag = new.overridden_variables.contains(name) || reset.contains(name);
        !has_flag && values(old, name) != values(new, name)
    })
}

/// The values of a variable in the tasks of a job; `None` for those that lack it.
fn values<'a>(definition: &'a JobDefinition, name: &str) -> BTreeSet<Option<&'a str>> {
    let tasks = definition.job.tasks.iter();
    let found = tasks.map(|task| task.env.iter().find(|(own, _)| own == name));
    found.map(|variable| variable.map(|(_, value)| value.as_str())).collect()
}

fn fault(applied: &JobDefinition, name: &str, consequence: &str) -> Fault {
    let id = applied.id();
    let problem = format!(
        "`{id}` was applied with `--env {name}=…`, and {consequence}; give that flag again, or `--reset-env {name}` for what the files say"
    );
    Fault::new("env", &problem)
}
