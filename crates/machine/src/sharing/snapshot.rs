//! Shares, quotas, accounts and the reservation in snapshots.

use std::sync::Arc;

use model::{NodeId, Quota, RunId};
use proto::record::snapshot_sharing::Kind as Item;
use proto::record::{
    Reserve, SetQuota, SetShares, SnapshotAccount, SnapshotReservation, SnapshotSharing,
    snapshot_item::Kind,
};

use super::{Account, Reservation, Settings, Sharing};

/// There are none below the level of sharing, where everything has its default.
pub(crate) fn items(sharing: &Sharing) -> impl Iterator<Item = Kind> + '_ {
    let Settings { fair_share, half_life_ms, min_run_time_ms } = sharing.settings;
    let is_set = sharing.settings != Settings::default() || !sharing.weights.is_empty();
    let shares = is_set.then(|| SetShares {
        fair_share: Some(fair_share),
        half_life_ms: Some(half_life_ms),
        min_run_time_ms: Some(min_run_time_ms),
        weights: sharing
            .weights
            .iter()
            .map(|(owner, weight)| (owner.to_string(), *weight))
            .collect(),
        ..SetShares::default()
    });
    let quotas = sharing.quotas().map(|(owner, quota)| {
        let (owner, quota) = (owner.to_owned(), Some(quota.clone().into()));
        Item::Quota(SetQuota { owner, quota, ..SetQuota::default() })
    });
    let accounts = sharing.accounts.iter().map(|(owner, &Account { used, at_ms, usual_ms })| {
        Item::Account(SnapshotAccount {
            owner: owner.to_string(),
            used: used.into(),
            at_ms,
            usual_ms,
        })
    });
    let reservation = sharing.reservation().map(|reservation| {
        let Reservation { task: (run, task), ref nodes, since_ms, chosen_ms } = *reservation;
        let node_ids = nodes.iter().map(|node| node.to_bytes()).collect();
        let reserve = Some(Reserve { run: run.0, task, node_ids });
        Item::Reservation(SnapshotReservation { reserve, since_ms, chosen_ms })
    });
    let all = shares.map(Item::Shares).into_iter().chain(quotas).chain(accounts).chain(reservation);
    all.map(|item| Kind::Sharing(Box::new(SnapshotSharing { kind: Some(item) })))
}

pub(crate) fn add(sharing: &mut Sharing, item: SnapshotSharing) -> Result<(), String> {
    match item.kind.ok_or("its kind is unknown")? {
        Item::Shares(shares) => sharing.set_shares(&shares),
        Item::Quota(set) => {
            let quota = Quota::from(set.quota.unwrap_or_default());
            sharing.quotas.insert(set.owner.into(), Arc::new(quota));
        }
        Item::Account(SnapshotAccount { owner, used, at_ms, usual_ms }) => {
            let used = used.try_into().map_err(|_| "an account has other resources")?;
            sharing.accounts.insert(owner.into(), Account { used, at_ms, usual_ms });
        }
        Item::Reservation(SnapshotReservation { reserve, since_ms, chosen_ms }) => {
            let reservation = Reservation::new(&reserve.unwrap_or_default(), since_ms, chosen_ms);
            sharing.reservation = Some(Arc::new(reservation.ok_or("a node id is invalid")?));
        }
    }
    Ok(())
}

impl Sharing {
    /// Changes the settings and weights that are present.
    pub(crate) fn set_shares(&mut self, set: &SetShares) {
        let before = self.settings;
        self.settings = Settings {
            fair_share: set.fair_share.unwrap_or(before.fair_share),
            half_life_ms: set.half_life_ms.unwrap_or(before.half_life_ms),
            min_run_time_ms: set.min_run_time_ms.unwrap_or(before.min_run_time_ms),
        };
        for (owner, weight) in &set.weights {
            match weight {
                0 | 1 => self.weights.remove(owner.as_str()),
                _ => self.weights.insert(owner.as_str().into(), *weight),
            };
        }
    }
}

impl Reservation {
    /// `None` if the id of a node is invalid.
    pub(crate) fn new(reserve: &Reserve, since_ms: u64, chosen_ms: u64) -> Option<Reservation> {
        let nodes =
            reserve.node_ids.iter().map(|id| NodeId::from_bytes(id)).collect::<Option<_>>()?;
        Some(Reservation { task: (RunId(reserve.run), reserve.task), nodes, since_ms, chosen_ms })
    }
}
