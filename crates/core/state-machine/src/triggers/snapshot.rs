//! The items of triggers, in both directions. They follow those of their jobs.

use std::sync::Arc;

use model::{JobId, RunId};
use proto::record::snapshot_item::Kind;
use proto::record::{KnownDelivery, SnapshotTriggers};

use super::watch::hashes;
use super::{Hash, Triggers};
use crate::state::State;

/// The keys or deliveries in one item.
const CHUNK: usize = 10_000;

pub(crate) fn items(state: &State) -> impl Iterator<Item = Kind> + '_ {
    state
        .triggers
        .iter()
        .flat_map(|(id, triggers)| of_job(id, triggers))
        .map(|item| Kind::Triggers(Box::new(item)))
}

fn of_job<'a>(
    id: &'a JobId,
    triggers: &'a Triggers,
) -> impl Iterator<Item = SnapshotTriggers> + 'a {
    let empty = move || SnapshotTriggers { job: id.to_string(), ..SnapshotTriggers::default() };
    let head = SnapshotTriggers {
        watch: Some(triggers.watch.clone()),
        paused: triggers.paused.clone().map(Into::into),
        events: triggers.events.iter().map(|event| (**event).clone()).collect(),
        failed_keys: triggers.failed_keys.clone(),
        former_job: triggers.former_job.as_ref().map(JobId::to_string).unwrap_or_default(),
        ..empty()
    };
    let mut keys = triggers.keys.iter();
    let mut deliveries = triggers.by_age.iter();
    let known = |(at_ms, key): &(u64, Hash)| KnownDelivery {
        key: key.to_vec(),
        at_ms: *at_ms,
        run: triggers.deliveries[key].0,
    };
    let next = move || {
        let keys: Vec<u8> = keys.by_ref().take(CHUNK).flatten().copied().collect();
        let deliveries: Vec<_> = deliveries.by_ref().take(CHUNK).map(known).collect();
        (!keys.is_empty() || !deliveries.is_empty()).then(|| SnapshotTriggers {
            keys,
            deliveries,
            ..empty()
        })
    };
    std::iter::once(head).chain(std::iter::from_fn(next))
}

pub(crate) fn add(state: &mut State, item: SnapshotTriggers) -> Result<(), String> {
    let id = item.job.parse::<JobId>().ok().filter(|id| state.jobs.get(id).is_some());
    let triggers = state.triggers_mut(&id.ok_or("triggers belong to no job")?);
    if let Some(watch) = item.watch {
        triggers.watch = watch;
        triggers.failed_keys = item.failed_keys;
        if !item.former_job.is_empty() {
            let former = item.former_job.parse::<JobId>();
            triggers.former_job = Some(former.map_err(|_| "a former job has an invalid name")?);
        }
        triggers.paused = item.paused.map(Into::into);
        triggers.events = item.events.into_iter().map(Arc::new).collect();
    }
    triggers.keys.extend(hashes(&item.keys));
    for KnownDelivery { key, at_ms, run } in item.deliveries {
        let key = Hash::try_from(key).map_err(|_| "the key of a delivery has the wrong length")?;
        if triggers.deliveries.insert(key, RunId(run)).is_some() {
            return Err("a delivery occurs twice".to_owned());
        }
        triggers.by_age.push_back((at_ms, key));
    }
    Ok(())
}
