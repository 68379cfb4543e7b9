//! Flags that select runs, shared by `ps`, `history` and `purge`.

use client::Client;
use proto::api::RunFilter;
use proto::job::Variable;

use crate::failure::Failure;
use crate::show::time;

#[derive(clap::Args, Debug, Default)]
#[command(next_help_heading = "Which runs")]
pub(crate) struct FilterArgs {
    /// Only runs in these states: `failed,timed_out`
    #[arg(long = "state", value_name = "STATES", value_delimiter = ',', value_parser = state)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::states))]
    states: Vec<String>,
    /// Only runs of the job NAME
    #[arg(long, value_name = "NAME", value_parser = non_empty)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::names))]
    pub(crate) name: Option<String>,
    /// Only runs of the owner NAME
    #[arg(long, value_name = "NAME", value_parser = non_empty)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::owners))]
    owner: Option<String>,
    /// Only your own runs
    #[arg(long, conflicts_with = "owner")]
    me: bool,
    /// Only runs with this label (repeat to require several)
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = label)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::labels))]
    labels: Vec<(String, String)>,
    /// Only runs active since WHEN: `2h`, `2026-11-20`
    ///
    /// `2h` means two hours ago. Dates and times, such as `2026-11-20T16:50`, are in UTC.
    #[arg(long, value_name = "WHEN", value_parser = when)]
    since: Option<u64>,
    /// Only runs submitted by WHEN
    #[arg(long, value_name = "WHEN", value_parser = when)]
    until: Option<u64>,
    /// Only runs that ended with exit code N
    #[arg(long, value_name = "N", value_parser = exit_code, allow_negative_numbers = true)]
    exit_code: Option<i32>,
}

impl FilterArgs {
    /// Whether the filter matches every run.
    pub(crate) fn is_empty(&self) -> bool {
        !self.me && self.filter() == RunFilter::default()
    }

    /// Asks the node for the owner that `--me` means.
    pub(crate) async fn resolve(&mut self, client: &Client) -> Result<(), Failure> {
        if self.me {
            self.owner = Some(super::whoami::owner_if(true, client).await?);
        }
        Ok(())
    }

    /// Whether the filter can match runs that have ended.
    pub(crate) fn needs_history(&self) -> bool {
        let ended = |state: &String| state.parse::<model::TaskState>().is_ok_and(|s| s.is_final());
        self.states.iter().any(ended)
            || self.exit_code.is_some()
            || self.since.is_some()
            || self.until.is_some()
    }

    pub(crate) fn filter(&self) -> RunFilter {
        let labels = self.labels.iter();
        RunFilter {
            states: self.states.clone(),
            name: self.name.clone().unwrap_or_default(),
            owner: self.owner.clone().unwrap_or_default(),
            labels: labels
                .map(|(name, value)| Variable { name: name.clone(), value: value.clone() })
                .collect(),
            since_ms: self.since.unwrap_or(0),
            until_ms: self.until.unwrap_or(0),
            exit_code: self.exit_code,
            ended_before_ms: 0,
        }
    }
}

/// Refuses the empty text, which a node would take for no filter at all. It usually comes from a variable that is not set.
pub(crate) fn non_empty(text: &str) -> Result<String, &'static str> {
    if text.is_empty() {
        return Err("it is empty; leave it out to select all");
    }
    Ok(text.to_owned())
}

/// Parses the name of a state.
pub(crate) fn state(text: &str) -> Result<String, String> {
    let known = text.parse::<model::TaskState>();
    known.map(|state| state.name().to_owned()).map_err(|()| {
        format!(
            "`{text}` is not a state: queued, scheduled, running, stopping, unknown, succeeded, failed, timed_out, canceled, lost or dead"
        )
    })
}

/// Parses a label written as KEY=VALUE.
pub(crate) fn label(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("a label is written KEY=VALUE".to_owned()),
    }
}

/// Parses a point in time, or an age.
pub(crate) fn when(text: &str) -> Result<u64, String> {
    if let Some(ms) = time::parse_utc_ms(text) {
        return Ok(ms);
    }
    match model::text::parse_duration_ms(text) {
        Ok(age) => Ok(system::now_ms().saturating_sub(age).max(1)),
        Err(_) => Err(format!(
            "`{text}` is not a time: give how long ago (`90s`, `2h`, `30d`) or when in UTC (`2026-11-20`, `2026-11-20T16:50`)"
        )),
    }
}

fn exit_code(text: &str) -> Result<i32, String> {
    text.parse().map_err(|_| format!("`{text}` is not an exit code such as `0` or `137`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_ages_are_parsed() {
        assert_eq!(when("1970-01-02"), Ok(86_400_000));
        let then_ms = when("30d").unwrap();
        let ago = system::now_ms() - then_ms;
        assert!((30 * 86_400_000..30 * 86_400_000 + 60_000).contains(&ago), "{ago}");
        for bad in ["", "yesterday", "2026-13-01", "2026-11-20 16:50", "-1d"] {
            assert!(when(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn filters_for_ended_runs_need_history() {
        let states = |names: &[&str]| FilterArgs {
            states: names.iter().map(|name| (*name).to_owned()).collect(),
            ..FilterArgs::default()
        };
        assert!(
            !states(&["running", "queued"]).needs_history() && states(&["failed"]).needs_history()
        );
        assert!(FilterArgs::default().is_empty() && !states(&["failed"]).is_empty());
    }
}
