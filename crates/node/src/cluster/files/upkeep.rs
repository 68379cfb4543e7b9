//! Keeps the files that runs and registered jobs still need, and removes others in time.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use files::Store;

use super::{Files, on_thread};
use crate::cluster::read::StateReader;

/// What is needed is touched several times within [`Store::IN_USE`], and so is never removed.
const INTERVAL: Duration = Duration::from_secs(Store::IN_USE.as_secs() / 5);
/// When to try again while the cluster has no leader.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

impl Files {
    /// Runs for ever. A control node also fetches what is needed and missing here. A node
    /// that only works has no `state`, and can fetch everything again.
    pub(crate) async fn upkeep(self: Arc<Self>, state: Option<StateReader>) {
        loop {
            let view = match &state {
                None => None,
                // Only a state that the leader has confirmed names everything that is needed.
                Some(state) => match state.view().await {
                    Ok(view) => Some(view),
                    Err(_) => {
                        tokio::time::sleep(RETRY_INTERVAL).await;
                        continue;
                    }
                },
            };
            let files = self.clone();
            let swept = on_thread(move || {
                // All are touched before the first is fetched, which may need room.
                let needed = view.map(|view| view.state.trees()).unwrap_or_default();
                let is_complete = |id: &_| files::pull(*id, &super::Nowhere, &files.store).is_ok();
                let incomplete: Vec<_> = needed.into_iter().filter(|id| !is_complete(id)).collect();
                files.store.sweep(SystemTime::now())?;
                Ok(incomplete
                    .into_iter()
                    .fold(None, |failure, id| files.fetch(id).err().or(failure)))
            });
            match swept.await {
                Ok(None) => {}
                Ok(Some(error)) => {
                    tracing::warn!(%error, "files that jobs need could not be fetched")
                }
                Err(error) => tracing::warn!(%error, "old files could not be removed"),
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}
