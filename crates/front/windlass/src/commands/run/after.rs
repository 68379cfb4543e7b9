//! `run --after` and `--not-before`: the runs and the time that a new run waits for.

use client::{Client, StartTime};
use model::job::limits::DURATION_MS_MAX;
use model::selector::{RunSelector, Selector};
use model::{Awaited, Purpose, Rule};

use crate::failure::Failure;

const ONLY_WHOLE_RUNS: &str = "a run can only wait for whole runs, such as `812` or `last`";

/// A run as the user has named it, and how it must have ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct After {
    id: String,
    rule: Rule,
    or_start: bool,
}

impl After {
    /// Parses `ID` or `ID:RULE`.
    pub(super) fn parse(text: &str) -> Result<After, String> {
        let (id, rule) = text.split_once(':').unwrap_or((text, Rule::default().name()));
        let or_start = rule == "started";
        let rule = if or_start { Rule::AllDone.name() } else { rule }.parse().map_err(|_| {
            let names: Vec<_> = Rule::ALL.iter().map(|rule| rule.name()).collect();
            format!("`{rule}` is not a rule: use one of {}, started", names.join(", "))
        })?;
        let selector = client::check_id(id).map_err(|failure| failure.message)?;
        let selector = selector.in_namespace().unwrap_or(selector);
        if selector.task.is_some() || selector.indices.is_some() || selector.attempt.is_some() {
            return Err(ONLY_WHOLE_RUNS.to_owned());
        }
        Ok(After { id: id.to_owned(), rule, or_start })
    }
}

/// The runs by their numbers.
pub(super) async fn resolve(
    client: &mut Client,
    given: &[After],
) -> Result<Vec<model::After>, Failure> {
    let mut resolved = Vec::new();
    for After { id, rule, or_start } in given {
        let id = client.resolve_id(id, Purpose::Depend).await?;
        let Selector { run: RunSelector::Id(run), task: None, .. } = client::check_id(&id)? else {
            return Err(Failure::usage(ONLY_WHOLE_RUNS));
        };
        resolved.push(model::After {
            run,
            rule: *rule,
            or_start: *or_start,
            awaited: Awaited::Run,
        });
    }
    Ok(resolved)
}

/// Parses a date, or a delay after the submission.
pub(crate) fn not_before(text: &str) -> Result<StartTime, &'static str> {
    if let Some(at_ms) = timetable::parse_time(text, &calendar::Zone::default()) {
        return Ok(StartTime::at(at_ms));
    }

    match model::text::parse_duration_ms(text) {
        Ok(delay_ms) if delay_ms <= DURATION_MS_MAX => Ok(StartTime::after(delay_ms)),
        // A job cannot have a longer delay, but it can have any date.
        Ok(delay_ms) => Ok(StartTime::at(system::now_ms().saturating_add(delay_ms))),
        Err(_) => Err(
            "write a time such as `2026-12-24T18:00` or `2026-12-24T18:00+01:00`, or a duration such as `2h`",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_may_have_a_rule() {
        let after = |id: &str, rule| Ok(After { id: id.to_owned(), rule, or_start: false });
        assert_eq!(After::parse("812"), after("812", Rule::AllSuccess));
        assert_eq!(After::parse("last:all_done"), after("last", Rule::AllDone));
        assert!(After::parse("812:ok").unwrap_err().contains("use one of all_success, all_done"));
        assert!(After::parse("812/fetch").unwrap_err().contains("whole runs"));
    }
}
