//! The quotas while a plan is made.
//!
//! A task that waits for its owner's quota keeps what it lacks from the owner's tasks behind it, or a
//! stream of smaller ones could pass it for ever.

use std::collections::BTreeMap;
use std::sync::Arc;

use machine::{Demand, Shape, Sharing};
use model::quota::Shortage;
use model::{Amounts, Quota};

pub(super) struct PlannedQuotas<'a> {
    sharing: &'a Sharing,
    /// The owners that were looked at. Those with a quota have what they hold, with the plan so far.
    owners: BTreeMap<&'a str, Option<(Arc<Quota>, Amounts)>>,
}

impl<'a> PlannedQuotas<'a> {
    pub(super) fn new(sharing: &'a Sharing) -> PlannedQuotas<'a> {
        PlannedQuotas { sharing, owners: BTreeMap::new() }
    }

    /// How many more elements the quota allows, or what lacks for the next one, or for a whole gang.
    pub(super) fn fit_count(
        &mut self,
        shape: &'a Shape,
        demand: &Demand<'_>,
    ) -> Result<u64, Shortage> {
        let Some((quota, held)) = self.of(shape) else { return Ok(u64::MAX) };
        let count = quota.fit_count(held, &demand.amounts().times(shape.at_once()))?;
        Ok(count.saturating_mul(shape.at_once()))
    }

    pub(super) fn take(&mut self, shape: &'a Shape, demand: &Demand<'_>, count: u64) {
        if let Some((_, held)) = self.of(shape) {
            held.add(&demand.amounts().times(count));
        }
    }

    /// Keeps what a task lacks, unless the quota could never allow it.
    pub(super) fn wait(&mut self, shape: &'a Shape, shortage: &Shortage) {
        if let Some((_, held)) = self.of(shape).filter(|_| shortage.wanted <= shortage.limit) {
            held.add(&shortage.resource.amounts(shortage.wanted));
        }
    }

    fn of(&mut self, shape: &'a Shape) -> Option<&mut (Arc<Quota>, Amounts)> {
        let (sharing, owner) = (self.sharing, &*shape.owner);
        let known = self.owners.entry(owner);
        known.or_insert_with(|| Some((sharing.quota(owner)?, sharing.held(owner)))).as_mut()
    }
}
