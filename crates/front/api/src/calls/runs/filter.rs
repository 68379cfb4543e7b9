//! Parses the filters for runs and elements.

use model::{Purpose, TaskState};
use node_services::Refused;
use node_services::query::RunFilter;
use proto::api;

use crate::reply::refusal::invalid;

/// Labels in one filter; a job cannot have more.
const LABELS_MAX: usize = model::job::limits::LABELS_MAX;
/// States in one filter, including repetitions.
const STATES_MAX: usize = 100;
/// Bytes of a filter's description; the rest is cut off.
const DESCRIPTION_BYTES_MAX: usize = 1_000;

/// The filter for runs.
pub(crate) fn runs(filter: api::RunFilter) -> Result<RunFilter, Refused> {
    let text = |text: String| (!text.is_empty()).then_some(text);
    let time = |ms: u64| (ms > 0).then_some(ms);
    if filter.labels.len() > LABELS_MAX {
        return Err(invalid(format!("labels: at most {LABELS_MAX} are allowed")));
    }
    let (namespace, name) = match filter.name.split_once('/') {
        Some((namespace, name)) => (Some(namespace.to_owned()), Some(name.to_owned())),
        None => (None, text(filter.name)),
    };
    Ok(RunFilter {
        states: states(&filter.states)?.into_iter().collect(),
        namespace,
        name,
        owner: text(filter.owner),
        labels: filter.labels.into_iter().map(|label| (label.name, label.value)).collect(),
        since_ms: time(filter.since_ms),
        until_ms: time(filter.until_ms),
        ended_before_ms: time(filter.ended_before_ms),
        exit_code: filter.exit_code,
    })
}

/// The same, except that a bare name means the default namespace, as in an id.
pub(crate) fn runs_of_one_namespace(filter: api::RunFilter) -> Result<RunFilter, Refused> {
    let mut filter = runs(filter)?;
    if filter.name.is_some() {
        filter.namespace.get_or_insert_with(|| "default".to_owned());
    }
    Ok(filter)
}

/// The final states whose elements are rerun; empty for all.
pub(crate) fn rerun_states(failed: bool, names: &[String]) -> Result<Vec<TaskState>, Refused> {
    if !failed {
        let states = states(names)?;
        return match states.iter().find(|state| !state.is_final()) {
            Some(state) => Err(invalid(format!("states: `{state}` is not a final state"))),
            None => Ok(states),
        };
    }
    match names {
        [] => Ok(TaskState::UNSUCCESSFUL.to_vec()),
        _ => Err(invalid("states: cannot be combined with `failed`")),
    }
}

/// A description of the filter, for the audit.
pub(crate) fn describe(filter: &api::RunFilter) -> String {
    let list =
        |name: &str, all: &[String]| (!all.is_empty()).then(|| format!("{name} {}", all.join(",")));
    let text = |name: &str, one: &String| (!one.is_empty()).then(|| format!("{name} {one}"));
    let time = |name: &str, ms: u64| {
        (ms > 0).then(|| format!("{name} {}", model::instant::rfc3339_ms(ms)))
    };
    let labels: Vec<String> =
        filter.labels.iter().map(|label| format!("{}={}", label.name, label.value)).collect();
    let words = [
        list("in state", &filter.states),
        text("named", &filter.name),
        text("of owner", &filter.owner),
        list("with labels", &labels),
        time("not ended before", filter.since_ms),
        time("submitted before", filter.until_ms),
        time("ended before", filter.ended_before_ms),
        filter.exit_code.map(|code| format!("with exit code {code}")),
    ];
    let words: Vec<String> = words.into_iter().flatten().collect();
    let mut words = if words.is_empty() { "all".to_owned() } else { words.join(", ") };
    words.truncate(words.floor_char_boundary(DESCRIPTION_BYTES_MAX));
    words
}

/// What a caller says that it will do with a run.
pub(crate) fn purpose(name: &str) -> Result<Purpose, Refused> {
    if name.is_empty() {
        return Ok(Purpose::Look);
    }
    name.parse()
        .map_err(|()| invalid(format!("purpose: `{name}` is not look, depend, change or control")))
}

/// The states to filter by.
pub(crate) fn states(names: &[String]) -> Result<Vec<TaskState>, Refused> {
    if names.len() > STATES_MAX {
        return Err(invalid(format!("states: at most {STATES_MAX} are allowed")));
    }
    let state = |name: &String| {
        name.parse().map_err(|()| {
            invalid(format!("states: `{name}` is not a state; an example is `failed`"))
        })
    };
    names.iter().map(state).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_filter_matches_all() {
        assert_eq!(runs(api::RunFilter::default()).unwrap(), RunFilter::default());
        let unknown = api::RunFilter { states: vec!["asleep".into()], ..Default::default() };
        assert!(runs(unknown).is_err_and(|refused| refused.to_string().contains("asleep")));
    }
}
