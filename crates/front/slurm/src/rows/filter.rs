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
        let has = |wanted: &[String], own: &str| {
            wanted.is_empty() || own.split(',').any(|own| wanted.iter().any(|name| name == own))
        };
        self.states.as_ref().is_none_or(|states| states.contains(&row.state()))
            && has(self.partitions, row.partition())
            && has(self.accounts, &row.job.account)
            && has(self.qos, row.qos())
            && has(&self.nodes, &row.element.nodes.join(","))
    }
}
