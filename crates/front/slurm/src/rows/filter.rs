//! The filters that `squeue`, `sacct` and `scancel` apply to the rows of a listing.

use client::failure::Failure;

use super::{Row, State};
use crate::forms::hosts;

/// An empty list stands for all.
pub(crate) struct Filter<'a> {
    pub(crate) states: Option<Vec<State>>,
    pub(crate) partitions: &'a [String],
    pub(crate) accounts: &'a [String],
    pub(crate) qos: &'a [String],
    pub(crate) nodes: Vec<String>,
}

impl<'a> Filter<'a> {
    pub(crate) fn new(
        states: &[String],
        [partitions, accounts, qos]: [&'a [String]; 3],
        nodes: Option<&str>,
    ) -> Result<Filter<'a>, Failure> {
        let states = (!states.is_empty()).then(|| super::states(states)).transpose()?;
        let nodes = hosts::expand(nodes.unwrap_or_default()).map_err(Failure::new)?;
        Ok(Filter { states, partitions, accounts, qos, nodes })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.states.is_none()
            && [self.partitions, self.accounts, self.qos, &self.nodes]
                .iter()
                .all(|list| list.is_empty())
    }

    pub(crate) fn allows(&self, row: &Row<'_>) -> bool {
        self.states.as_ref().is_none_or(|states| states.contains(&row.state()))
            && has(self.partitions, row.partition())
            && has(self.accounts, &row.job.account)
            && has(self.qos, row.qos())
            && has(&self.nodes, &row.element.nodes.join(","))
    }
}

/// Whether one of a row's names is wanted. An empty name, as from an unset variable, never is.
fn has(wanted: &[String], own: &str) -> bool {
    let is_wanted = |own: &str| !own.is_empty() && wanted.iter().any(|name| name == own);
    wanted.is_empty() || own.split(',').any(is_wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_name_does_not_match_a_job_without_one() {
        assert!(has(&[], ""));
        assert!(has(&["b".into()], "a,b"));
        assert!(!has(&[String::new()], ""));
    }
}
