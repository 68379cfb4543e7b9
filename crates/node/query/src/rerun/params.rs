//! Refuses a rerun that would mix results for two values of a parameter.

use model::definition::param_variable;
use model::{Hinted, JobSpec, RangeSet, Refused, RunId, TaskSpec, instant};

/// Checks the tasks of which the rerun keeps something. They have the same positions in both jobs.
///
/// Every task gets every parameter as a variable, so nobody knows which programs read it. A date says what a whole
/// run is about, so nothing is kept under another. Any other parameter is often a setting that the failed tasks
/// need; it concerns only a task that names it, and of which the user repeats nothing.
pub(super) fn check(
    run: RunId,
    old: &JobSpec,
    new: &JobSpec,
    repeated: &[RangeSet],
) -> Result<(), Refused> {
    let new_params = new.params();
    for (param, value) in old.params() {
        if !new_params.iter().any(|(name, now)| *name == param && *now != value) {
            continue;
        }
        let is_date = value.len() == "2026-12-24".len() && instant::parse_ms(&value).is_some();

        for ((before, task), repeated) in old.tasks.iter().zip(&new.tasks).zip(repeated) {
            let name = &task.name;
            let hint = if is_date && *repeated != task.ordinals(None) {
                format!("for another date repeat all tasks: `windlass rerun {run} --param …`")
            } else if repeated.is_empty() && names_param(before, task, &param, &value) {
                format!("repeat it too, with `--from {name}`, or give `--param` the old value")
            } else {
                continue;
            };
            return Err(Refused::Invalid(Hinted::new(
                format!(
                    "the results of `{name}` cannot be kept, since they are for `{param}={value:.100}`"
                ),
                hint,
            )));
        }
    }
    Ok(())
}

/// Whether a task names the variable of a parameter, or had its old value filled in.
fn names_param(before: &TaskSpec, now: &TaskSpec, param: &str, value: &str) -> bool {
    let variable = param_variable(param);
    let [before, now] = [before, now].map(texts);
    before.iter().any(|text| {
        let mut words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        words.any(|word| word == variable) || (text.contains(value) && !now.contains(text))
    })
}

/// The texts into which parameters are filled.
fn texts(task: &TaskSpec) -> Vec<&String> {
    let own = task.env.iter().filter(|(name, _)| !name.starts_with("PARAM_"));
    let own = own.map(|(_, value)| value);
    task.command.iter().chain(own).chain([&task.cwd, &task.graph.condition]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a task with this command, in which `X` is the value, keeps its results if that changes.
    fn is_kept(command: &str, values: [&str; 2], repeated: &[u32]) -> bool {
        let [old, new] = values.map(|value| {
            let mut task = TaskSpec::new(vec![command.replace('X', value)]);
            task.array = model::ArraySpec::parse("1-2").ok();
            task.add_variable("PARAM_P", value);
            JobSpec { tasks: vec![task], ..JobSpec::default() }
        });
        check(RunId(1), &old, &new, &[repeated.iter().copied().collect()]).is_ok()
    }

    #[test]
    fn nothing_is_kept_for_another_date() {
        let days = ["2026-03-01", "2026-03-02"];
        assert!(!is_kept("./load", days, &[]));
        assert!(!is_kept("./load", days, &[0]));
        assert!(is_kept("./load", days, &[0, 1]));
        assert!(is_kept("./load X", ["2026-03-01"; 2], &[]));
    }

    #[test]
    fn another_parameter_concerns_the_tasks_that_name_it() {
        let regions = ["eu", "us"];
        assert!(!is_kept("./load X", regions, &[]));
        assert!(!is_kept("./load ${PARAM_P}", regions, &[]));
        assert!(is_kept("./queue $PARAM_PATH", regions, &[]));
        assert!(is_kept("./load X", regions, &[0]), "the user has chosen the elements");
    }
}
