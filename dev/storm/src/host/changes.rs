//! Completes interrupted changes of the voters, as a node does. In this simulation the disruption
//! injector chooses the voters, and it would not complete a change whose leader has crashed.

use std::sync::Arc;
use std::time::Duration;

use journal::raft::Raft;
use journal::{Consensus, Group as _, Journal, Leadership};
use reactor::voters::{Group, Step, next_step};

use super::names::name;
use crate::shared::Shared;

/// The interval between checks, as in a node.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Completes changes until the journal ends.
pub(super) async fn end(host: u64, journal: Arc<Raft>, shared: Arc<Shared>) {
    let mut membership = journal.membership();
    while membership.wait_for(|now| now.changes_to().is_some()).await.is_ok() {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let changes_to = membership.borrow().changes_to().cloned();
        let leads = matches!(*journal.leadership().borrow(), Leadership::Leader(_));
        let group = Group { changes_to, ..Group::default() };
        if let Some(Step::Promote(voters)) = next_step(&group).filter(|_| leads) {
            let ended = journal.promote(voters).await;
            shared.note(&name(host), format_args!("completes a change of the voters: {ended:?}"));
        }
    }
}
