//! A journal in etcd, as the parts of a node see it that must not know its kind.

use std::sync::{Arc, Mutex, PoisonError};

use journal::{BoxFuture, Index, Journal, Member, Outage};
use journal_etcd::{EndpointHealth, Etcd};
use model::Hinted;
use node_cluster::store::{EndpointStatus, JournalStore, StoreStatus};

pub(crate) struct Store {
    etcd: Arc<Etcd>,
    rescue: Mutex<Option<String>>,
}

impl Store {
    pub(crate) fn new(etcd: Arc<Etcd>) -> Store {
        Store { etcd, rescue: Mutex::default() }
    }

    /// Nobody may be told to stop a node before it has saved what only it has.
    fn message(&self, Outage { cause, cure }: Outage) -> String {
        match &*self.rescue.lock().unwrap_or_else(PoisonError::into_inner) {
            _ if !self.etcd.is_ahead() => Hinted::new(cause, cure).into(),
            Some(note) => Hinted::new(format!("{cause}\n{note}"), cure).into(),
            None => {
                Hinted::new(cause, "keep this node running: it is saving what etcd has lost").into()
            }
        }
    }
}

impl JournalStore for Store {
    fn address(&self) -> String {
        self.etcd.address().to_string()
    }

    fn prefix(&self) -> String {
        self.etcd.address().prefix().to_owned()
    }

    fn outage(&self) -> Option<String> {
        self.etcd.outage().map(|outage| self.message(outage))
    }

    fn lost_entry(&self) -> Option<Index> {
        self.etcd.is_ahead().then(|| self.etcd.committed())
    }

    fn set_rescue(&self, note: Option<String>) {
        *self.rescue.lock().unwrap_or_else(PoisonError::into_inner) = note;
    }

    fn status(&self) -> BoxFuture<'_, StoreStatus> {
        Box::pin(async {
            let health = self.etcd.health().await;
            StoreStatus {
                address: self.address(),
                outage: health.outage.map(|outage| self.message(outage)),
                warnings: health.warnings,
                members: health.members,
                endpoints: health.endpoints.into_iter().map(endpoint).collect(),
            }
        })
    }

    fn set_members(&self, applied: Index, members: &[(Member, bool)]) {
        self.etcd.set_members(applied, members);
    }
}

fn endpoint(EndpointHealth { endpoint: address, status }: EndpointHealth) -> EndpointStatus {
    let without_leader = || "it knows no leader".to_owned();
    match status.and_then(|status| status.has_leader.then_some(status).ok_or_else(without_leader)) {
        Ok(status) => EndpointStatus {
            address,
            error: None,
            version: status.version,
            leads: status.is_leader,
            is_learner: status.is_learner,
            size_bytes: status.size_bytes,
        },
        Err(error) => EndpointStatus { address, error: Some(error), ..EndpointStatus::default() },
    }
}
