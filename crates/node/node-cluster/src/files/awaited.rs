//! Fetches the lists that tasks need and that this node lacks, for as long as another node may have them.
//!
//! Nothing is placed for these tasks meanwhile. Otherwise their elements would use up their attempts, while the only
//! control node with the list is unreachable.

use std::collections::BTreeSet;
use std::time::Duration;

use files::lists::Fault;
use model::Items;
use tokio::sync::mpsc;

use super::ItemLists;
use crate::control_input::Input;

/// How long a caller waits for lists from other nodes.
const PATIENCE: Duration = Duration::from_secs(3);
/// The pause before a node that has not answered is asked again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

impl ItemLists {
    /// Has these lists fetched unless they are here, and returns those that are still awaited after a short time.
    pub async fn need(&self, mut lists: BTreeSet<Items>) -> BTreeSet<Items> {
        lists.retain(|list| !self.local.exists(*list));
        self.awaited.send_if_modified(|awaited| {
            let before = awaited.len();
            awaited.extend(&lists);
            awaited.len() > before
        });
        let mut awaited = self.awaited.subscribe();
        let is_settled = awaited.wait_for(|awaited| awaited.is_disjoint(&lists));
        drop(tokio::time::timeout(PATIENCE, is_settled).await);
        &lists & &awaited.borrow()
    }

    /// Runs until the control part has ended, which it tells which lists are awaited.
    pub async fn fetch_awaited(&self, control: mpsc::Sender<Input>) {
        let mut awaited = self.awaited.subscribe();
        let tell = async {
            loop {
                let lists = awaited.borrow_and_update().clone();
                if control.send(Input::AwaitLists(lists)).await.is_err() {
                    return;
                }
                let _ = awaited.changed().await;
            }
        };
        tokio::select! {
            () = tell => {}
            () = self.keep_fetching() => {}
        }
    }

    async fn keep_fetching(&self) {
        let mut awaited = self.awaited.subscribe();
        while awaited.wait_for(|lists| !lists.is_empty()).await.is_ok() {
            let lists = awaited.borrow_and_update().clone();
            for list in lists {
                match self.find(&self.holders.others(), list).await {
                    Err(Fault::Elsewhere(_)) => continue,
                    Err(error) => {
                        tracing::warn!(%error, "a list that a job needs cannot be fetched")
                    }
                    Ok(_) => {}
                }
                self.awaited.send_modify(|lists| _ = lists.remove(&list));
            }
            let _ = tokio::time::timeout(RETRY_INTERVAL, awaited.changed()).await;
        }
    }
}
