//! Writes and reads the snapshot items for settings, quotas, usage, reservations and run times.

use std::sync::Arc;

use model::{Quota, RunId};
use proto::record::snapshot_sharing::Kind as Item;
use proto::record::{
    SetQuota, SetShares, SnapshotAccount, SnapshotReservation, SnapshotRunTimes, SnapshotSharing,
    snapshot_item::Kind,
};

use super::{Account, LastTimes, Reservation, Settings, Sharing};
use crate::queue::QueuedTask;

/// Returns the snapshot items for `sharing`.
///
/// Default values produce no item, because older versions cannot read these items. A cluster that
/// is not yet upgraded has only default values, so those versions can still read its snapshots.
pub(crate) fn items(sharing: &Sharing) -> impl Iterator<Item = Kind> + '_ {
    settings_item(sharing)
        .into_iter()
        .chain(quota_items(sharing))
        .chain(account_items(sharing))
        .chain(reservation_items(sharing))
        .chain(run_time_items(sharing))
        .map(|item| Kind::Sharing(Box::new(SnapshotSharing { kind: Some(item) })))
}

fn settings_item(sharing: &Sharing) -> Option<Item> {
    if sharing.settings == Settings::default() && sharing.weights.is_empty() {
        return None;
    }

    let Settings { fair_share, half_life_ms, min_run_time_ms, guesses } = sharing.settings;
    let weights = sharing.weights.iter().map(|(owner, weight)| (owner.to_string(), *weight));
    Some(Item::Shares(SetShares {
        fair_share: Some(fair_share),
        half_life_ms: Some(half_life_ms),
        min_run_time_ms: Some(min_run_time_ms),
        guesses: if guesses { None } else { Some(false) },
        weights: weights.collect(),
        ..SetShares::default()
    }))
}

fn quota_items(sharing: &Sharing) -> impl Iterator<Item = Item> {
    sharing.quotas().map(|(owner, quota)| {
        Item::Quota(SetQuota {
            owner: owner.to_owned(),
            quota: Some(quota.clone().into()),
            ..SetQuota::default()
        })
    })
}

fn account_items(sharing: &Sharing) -> impl Iterator<Item = Item> {
    sharing.accounts.iter().map(|(owner, &Account { used, at_ms, usual_ms, last })| {
        Item::Account(SnapshotAccount {
            owner: owner.to_string(),
            used: used.into(),
            at_ms,
            usual_ms,
            last_s: last.last_s(),
            timeouts_s: last.timeouts_s(),
        })
    })
}

fn reservation_items(sharing: &Sharing) -> impl Iterator<Item = Item> {
    let lock_markers = sharing.overtaken_at_lock.iter().copied().map(Reservation::lock_turn_marker);
    sharing.reservations().iter().cloned().chain(lock_markers).map(|reservation| {
        Item::Reservation(SnapshotReservation {
            reserve: Some(reservation.to_message()),
            since_ms: reservation.since_ms,
            chosen_ms: reservation.chosen_ms,
        })
    })
}

fn run_time_items(sharing: &Sharing) -> impl Iterator<Item = Item> {
    let of_tasks =
        sharing.run_times.of_tasks.iter().map(|(&(run, task), times)| SnapshotRunTimes {
            last_s: times.last_s(),
            timeouts_s: times.timeouts_s(),
            run: run.0,
            task,
            ..Default::default()
        });
    let of_names =
        sharing.run_times.of_names.iter().map(|(name, &(times, at_ms))| SnapshotRunTimes {
            last_s: times.last_s(),
            timeouts_s: times.timeouts_s(),
            name: name.to_string(),
            at_ms,
            ..Default::default()
        });
    of_tasks.chain(of_names).map(Item::RunTimes)
}

/// Restores `item` into `sharing`.
///
/// The run times of a task in an unfinished run are returned instead of restored. The caller must
/// store them and update the queue, because they affect the task's position there.
pub(crate) fn add(
    sharing: &mut Sharing,
    item: SnapshotSharing,
) -> Result<Option<(QueuedTask, LastTimes)>, String> {
    match item.kind.ok_or("its kind is unknown")? {
        Item::Shares(shares) => sharing.set_shares(&shares),
        Item::Quota(set) => {
            let quota = Quota::from(set.quota.unwrap_or_default());
            sharing.quotas.insert(set.owner.into(), Arc::new(quota));
        }
        Item::Account(SnapshotAccount { owner, used, at_ms, usual_ms, last_s, timeouts_s }) => {
            let used = used.try_into().map_err(|_| "an account has other resources")?;
            sharing.accounts.insert(
                owner.into(),
                Account {
                    used,
                    at_ms,
                    usual_ms,
                    last: LastTimes::from_message(&last_s, &timeouts_s),
                },
            );
        }
        Item::Reservation(SnapshotReservation { reserve, since_ms, chosen_ms }) => {
            let reservation = Reservation::new(&reserve.unwrap_or_default(), since_ms, chosen_ms);
            sharing.reserve(reservation.ok_or("a node id is invalid")?);
        }
        Item::RunTimes(SnapshotRunTimes { last_s, timeouts_s, run: 0, name, at_ms, .. }) => {
            sharing
                .run_times
                .of_names
                .insert(name.into(), (LastTimes::from_message(&last_s, &timeouts_s), at_ms));
        }
        Item::RunTimes(SnapshotRunTimes { last_s, timeouts_s, run, task, .. }) => {
            return Ok(Some(((RunId(run), task), LastTimes::from_message(&last_s, &timeouts_s))));
        }
    }
    Ok(None)
}

impl Sharing {
    /// Applies the settings and weights that the command contains, and leaves the others unchanged.
    pub(crate) fn set_shares(&mut self, set: &SetShares) {
        let before = self.settings;
        self.settings = Settings {
            fair_share: set.fair_share.unwrap_or(before.fair_share),
            half_life_ms: set.half_life_ms.unwrap_or(before.half_life_ms),
            min_run_time_ms: set.min_run_time_ms.unwrap_or(before.min_run_time_ms),
            guesses: set.guesses.unwrap_or(before.guesses),
        };

        for (owner, weight) in &set.weights {
            match weight {
                0 | 1 => self.weights.remove(owner.as_str()),
                _ => self.weights.insert(owner.as_str().into(), *weight),
            };
        }
    }
}
