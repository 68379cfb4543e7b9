//! Parses the query parameters that several routes share.

use model::TaskState;

use crate::reply::problem::Problem;

/// The default page size.
const LIMIT_DEFAULT: u32 = 100;
/// The largest page size.
const LIMIT_MAX: u32 = 1_000;

/// Parses labels of the form `KEY=VALUE`.
pub(super) fn labels(labels: &[String]) -> Result<Vec<proto::job::Variable>, Problem> {
    let label = |label: &String| {
        let (name, value) = label
            .split_once('=')
            .ok_or_else(|| Problem::parameter("label", format!("`{label}` is not `KEY=VALUE`")))?;
        Ok(proto::job::Variable { name: name.to_owned(), value: value.to_owned() })
    };
    labels.iter().map(label).collect()
}

/// Parses states from one or several comma-separated lists.
pub(super) fn states(lists: &[String]) -> Result<Vec<TaskState>, Problem> {
    let names = lists.iter().flat_map(|list| list.split(',')).filter(|name| !name.is_empty());
    let state = |name: &str| {
        let problem = || format!("`{name}` is not a state; an example is `failed`");
        name.parse::<TaskState>().map_err(|()| Problem::parameter("state", problem()))
    };
    names.map(state).collect()
}

/// Parses an instant to Unix milliseconds; 0 if there is none.
pub(super) fn instant(name: &str, text: Option<&str>) -> Result<u64, Problem> {
    let Some(text) = text else { return Ok(0) };
    model::instant::parse_ms(text).ok_or_else(|| {
        let problem = format!("`{text}` is not a timestamp such as `2026-11-20T16:50:03Z`, in UTC");
        Problem::parameter(name, problem)
    })
}

/// Checks a page size, or returns the default.
pub(super) fn limit(wanted: Option<u32>) -> Result<u32, Problem> {
    match wanted.unwrap_or(LIMIT_DEFAULT) {
        limit @ 1..=LIMIT_MAX => Ok(limit),
        other => Err(Problem::parameter("limit", format!("{other} is not 1 to {LIMIT_MAX}"))),
    }
}
