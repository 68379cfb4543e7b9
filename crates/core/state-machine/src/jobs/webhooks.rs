//! Alerts that wait for the leader to post them. They are part of the state, so that a change of
//! leader loses none.

use std::sync::Arc;

use imbl::OrdMap;
use proto::record::Webhook;

/// The webhooks that have not been delivered, by id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Webhooks {
    by_id: OrdMap<u64, Arc<Webhook>>,
    /// How many there are in each group.
    by_group: OrdMap<String, u32>,
    /// The id of the latest one.
    pub(crate) last_id: u64,
}

impl Webhooks {
    /// The maximum number of all of them, of those of one job's schedules, and of those that the runs
    /// of one owner have for one receiver.
    const MAX: usize = 100_000;
    const PER_JOB_MAX: u32 = 100;
    const PER_RECEIVER_MAX: u32 = 1_000;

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

    /// Whether this one may wait too.
    pub(crate) fn has_room(&self, webhook: &Webhook) -> bool {
        let most = if webhook.schedule.is_empty() {
            Webhooks::PER_RECEIVER_MAX
        } else {
            Webhooks::PER_JOB_MAX
        };
        self.len() < Webhooks::MAX && self.by_group.get(&group(webhook)).is_none_or(|n| *n < most)
    }

    /// Adds one with an id that no other has.
    pub(crate) fn insert(&mut self, webhook: Webhook) {
        *self.by_group.entry(group(&webhook)).or_default() += 1;
        self.by_id.insert(webhook.id, Arc::new(webhook));
    }

    /// Notes why the last try has failed.
    pub(crate) fn set_error(&mut self, id: u64, error: &str) {
        if let Some(webhook) = self.by_id.get_mut(&id) {
            error.clone_into(&mut Arc::make_mut(webhook).error);
        }
    }

    pub(crate) fn remove(&mut self, id: u64) -> Option<Arc<Webhook>> {
        let webhook = self.by_id.remove(&id)?;
        let group = group(&webhook);
        match self.by_group.get_mut(&group) {
            Some(count) if *count > 1 => *count -= 1,
            _ => _ = self.by_group.remove(&group),
        }
        Some(webhook)
    }
}

/// Those of one group share a limit. Anybody can give a run any name, so runs do not count for the
/// job of that name.
fn group(webhook: &Webhook) -> String {
    if webhook.schedule.is_empty() {
        format!("{}\n{}", webhook.owner, webhook.url)
    } else {
        webhook.job.clone()
    }
}
