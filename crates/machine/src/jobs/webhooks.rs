//! Alerts that wait for the leader to post them. They are part of the state, so that a change of
//! leader loses none.

use std::sync::Arc;

use imbl::OrdMap;
use proto::record::Webhook;

/// The webhooks that have not been delivered, by id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Webhooks {
    by_id: OrdMap<u64, Arc<Webhook>>,
    /// How many there are for each job.
    by_job: OrdMap<String, u32>,
    /// The id of the latest one.
    pub(crate) last_id: u64,
}

impl Webhooks {
    /// The maximum number of all of them, and of those of one job.
    const MAX: usize = 100_000;
    const PER_JOB_MAX: u32 = 100;

    /// The number of webhooks.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Whether this one still waits.
    pub fn contains(&self, id: u64) -> bool {
        self.by_id.contains_key(&id)
    }

    pub(crate) fn get(&self, id: u64) -> Option<&Arc<Webhook>> {
        self.by_id.get(&id)
    }

    /// Those after this id, oldest first.
    pub fn after(&self, id: u64) -> impl Iterator<Item = &Arc<Webhook>> {
        self.by_id.range(id + 1..).map(|(_, webhook)| webhook)
    }

    /// Whether another one of this job may wait.
    pub(crate) fn has_room(&self, job: &str) -> bool {
        let of_job = self.by_job.get(job).copied().unwrap_or(0);
        self.len() < Webhooks::MAX && of_job < Webhooks::PER_JOB_MAX
    }

    /// Adds one with an id that no other has.
    pub(crate) fn insert(&mut self, webhook: Webhook) {
        *self.by_job.entry(webhook.job.clone()).or_default() += 1;
        self.by_id.insert(webhook.id, Arc::new(webhook));
    }

    pub(crate) fn remove(&mut self, id: u64) -> Option<Arc<Webhook>> {
        let webhook = self.by_id.remove(&id)?;
        match self.by_job.get_mut(&webhook.job) {
            Some(count) if *count > 1 => *count -= 1,
            _ => _ = self.by_job.remove(&webhook.job),
        }
        Some(webhook)
    }
}
