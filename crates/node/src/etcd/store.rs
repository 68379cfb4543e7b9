//! A journal in etcd, as the parts of a node see it that must not know its kind.

use std::sync::Arc;

use journal::{BoxFuture, Index, Journal, Member, Outage};
use journal_etcd::{EndpointHealth, Etcd};
use node_cluster::store::{EndpointStatus, JournalStore, StoreStatus};

pub(crate) struct Store(pub(crate) Arc<Etcd>);

impl JournalStore for Store {
    fn address(&self) -> String {
        self.0.address().to_string()
    }

    fn prefix(&self) -> String {
        self.0.address().prefix().to_owned()
    }

    fn outage(&self) -> Option<String> {
        self.0.outage().map(message)
    }

    fn status(&self) -> BoxFuture<'_, StoreStatus> {
        Box::pin(async {
            let health = self.0.health().await;
            StoreStatus {
                address: self.address(),
                outage: health.outage.map(message),
                warnings: health.warnings,
                members: health.members,
                endpoints: health.endpoints.into_iter().map(endpoint).collect(),
            }
        })
    }

    fn set_members(&self, applied: Index, members: &[(Member, bool)]) {
        self.0.set_members(applied, members);
    }
}

fn message(Outage { cause, cure }: Outage) -> String {
    format!("{cause}\nhint: {cure}")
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
