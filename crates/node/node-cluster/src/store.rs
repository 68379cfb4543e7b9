//! What a node knows of the etcd that stores its journal, beyond the journal itself.
//!
//! The control nodes of such a cluster do not vote, so nothing may ask for a majority of them.

use journal::{BoxFuture, Index, Member};
use model::Hinted;

/// The service outside of the cluster that stores the journal.
pub trait JournalStore: Send + Sync {
    /// As for `--journal`.
    fn address(&self) -> String;

    /// The prefix of the cluster's keys. Control nodes may reach them by different endpoints.
    fn prefix(&self) -> String;

    /// Why the journal cannot be changed at the moment, with a hint at the cure. This is cheap.
    fn outage(&self) -> Option<String>;

    /// The last entry that this node has, if the service has lost it.
    fn lost_entry(&self) -> Option<Index>;

    /// Sets what the outage says, after such a loss, about this node's own copy. `None` while that is being saved.
    fn set_rescue(&self, note: Option<String>);

    /// Asks the service for its health.
    fn status(&self) -> BoxFuture<'_, StoreStatus>;

    /// Names the control nodes in the state after entry `applied`, and whether each may take the lock.
    fn set_members(&self, applied: Index, members: &[(Member, bool)]);
}

/// The health of the store.
#[derive(Clone, Debug, Default)]
pub struct StoreStatus {
    /// As for `--journal`.
    pub address: String,
    /// See [`JournalStore::outage`].
    pub outage: Option<String>,
    /// What needs attention, in a sentence each.
    pub warnings: Vec<String>,
    /// How many voting members the store has, if it has answered.
    pub members: Option<usize>,
    /// The endpoints in `address`.
    pub endpoints: Vec<EndpointStatus>,
}

/// The health of one endpoint.
#[derive(Clone, Debug, Default)]
pub struct EndpointStatus {
    /// `HOST:PORT`
    pub address: String,
    /// Why it cannot be used. The other fields are set only if it can.
    pub error: Option<String>,
    /// Empty if it tells its details only to root.
    pub version: String,
    /// It is the leader of the store.
    pub leads: bool,
    /// It does not vote.
    pub is_learner: bool,
    /// The size of its database.
    pub size_bytes: u64,
}

/// Refuses a control node that expects its journal elsewhere than the cluster has it.
pub(crate) fn check_newcomer(ours: Option<&str>, theirs: Option<&str>) -> Result<(), Hinted> {
    match ours {
        _ if ours == theirs => Ok(()),
        Some(prefix) => Err(Hinted::new(
            format!("the cluster has its journal in etcd, under the prefix `{prefix}`"),
            "join with the `--journal` of its other control nodes, which `windlass cluster status` shows",
        )),
        None => {
            Err(Hinted::new("the cluster has the built-in journal", "join without `--journal`"))
        }
    }
}
