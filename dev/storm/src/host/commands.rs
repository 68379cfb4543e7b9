//! Performs the commands that a host receives: it gives up leadership, or changes the voters.

use std::collections::BTreeSet;
use std::sync::Arc;

use journal::raft::Raft;
use journal::{Consensus, Group};
use tokio::sync::mpsc;

use super::names::{host_of, name};
use crate::command::HostCommand;
use crate::shared::Shared;

/// Performs each command in a task of its own. The journal refuses changes that are not possible.
pub(super) async fn follow(
    host: u64,
    journal: Arc<Raft>,
    shared: Arc<Shared>,
    mut commands: mpsc::UnboundedReceiver<HostCommand>,
) {
    while let Some(command) = commands.recv().await {
        let (journal, shared) = (journal.clone(), shared.clone());
        tokio::spawn(async move {
            match command {
                HostCommand::Resign => journal.resign().await,
                HostCommand::Vote(hosts) => {
                    let changed = journal.promote(members(&journal, &hosts)).await;
                    shared.note(&name(host), format_args!("voters {hosts:?}: {changed:?}"));
                }
            }
        });
    }
}

/// The members of the group on these hosts.
pub(super) fn members(journal: &Raft, hosts: &BTreeSet<u64>) -> BTreeSet<u64> {
    let known = journal.membership().borrow().members.clone();
    known
        .iter()
        .filter(|role| hosts.contains(&host_of(role.member.node)))
        .map(|role| role.number)
        .collect()
}
