//! Shares, quotas, accounts, run times and reservations in snapshots.

use std::sync::Arc;

use model::{Quota, RunId};
use proto::record::snapshot_sharing::Kind as Item;
use proto::record::{
    SetQuota, SetShares, SnapshotAccount, SnapshotReservation, SnapshotRunTimes, SnapshotSharing,
    snapshot_item::Kind,
};

use super::{Account, LastTimes, Reservation, Settings, Sharing};
use crate::queue::QueuedTask;

/// There are none below the level of sharing, where everything has its default.
pub(crate) fn items(sharing: &Sharing) -> impl Iterator<Item = Kind> + '_ {
    let Settings { fair_share, half_life_ms, min_run_time_ms, guesses } = sharing.settings;
    let is_set = sharing.settings != Settings::default() || !sharing.weights.is_empty();
    let shares = is_set.then(|| SetShares {
        fair_share: Some(fair_share),
        half_life_ms: Some(half_life_ms),
        min_run_time_ms: Some(min_run_time_ms),
        guesses: (!guesses).then_some(false),
        weights: sharing
            .weights
            .iter()
            .map(|(owner, weight)| (owner.to_string(), *weight))
            .collect(),
        ..SetShares::default()
    });
    let quotas = sharing.quotas().map(|(owner, quota)| {
        let owner = owner.to_owned();
        let quota = Some(quota.clone().into());
        Item::Quota(SetQuota { owner, quota, ..SetQuota::default() })
    });
    let accounts =
        sharing.accounts.iter().map(|(owner, &Account { used, at_ms, usual_ms, last })| {
            Item::Account(SnapshotAccount {
                owner: owner.to_string(),
                used: used.into(),
                at_ms,
                usual_ms,
                last_s: last.to_message(),
            })
        });
    let passed = sharing.passed.iter().copied().map(Reservation::without_nodes);
    let reservations = sharing.reservations().iter().cloned().chain(passed).map(|one| {
        let reserve = Some(one.to_message());
        let since_ms = one.since_ms;
        let chosen_ms = one.chosen_ms;
        Item::Reservation(SnapshotReservation { reserve, since_ms, chosen_ms })
    });
    let of_tasks = sharing.run_times.of_tasks.iter().map(|(&(run, task), times)| {
        SnapshotRunTimes { last_s: times.to_message(), run: run.0, task, ..Default::default() }
    });
    let of_names =
        sharing.run_times.of_names.iter().map(|(name, &(times, at_ms))| SnapshotRunTimes {
            last_s: times.to_message(),
            name: name.to_string(),
            at_ms,
            ..Default::default()
        });
    let all =
        shares.map(Item::Shares).into_iter().chain(quotas).chain(accounts).chain(reservations);
    let all = all.chain(of_tasks.chain(of_names).map(Item::RunTimes));
    all.map(|item| Kind::Sharing(Box::new(SnapshotSharing { kind: Some(item) })))
}

/// Returns the run times of a task instead of adding them, since they change its place in the queue.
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
        Item::Account(SnapshotAccount { owner, used, at_ms, usual_ms, last_s }) => {
            let used = used.try_into().map_err(|_| "an account has other resources")?;
            sharing.accounts.insert(
                owner.into(),
                Account { used, at_ms, usual_ms, last: LastTimes::from_message(&last_s) },
            );
        }
        Item::Reservation(SnapshotReservation { reserve, since_ms, chosen_ms }) => {
            let reservation = Reservation::new(&reserve.unwrap_or_default(), since_ms, chosen_ms);
            sharing.reserve(reservation.ok_or("a node id is invalid")?);
        }
        Item::RunTimes(SnapshotRunTimes { last_s, run: 0, name, at_ms, .. }) => {
            sharing
                .run_times
                .of_names
                .insert(name.into(), (LastTimes::from_message(&last_s), at_ms));
        }
        Item::RunTimes(SnapshotRunTimes { last_s, run, task, .. }) => {
            return Ok(Some(((RunId(run), task), LastTimes::from_message(&last_s))));
        }
    }
    Ok(None)
}

impl Sharing {
    /// Changes the settings and weights that are present.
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
