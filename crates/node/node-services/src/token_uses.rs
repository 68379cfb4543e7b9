//! When this node last accepted each token. This is not replicated, since every use would need a
//! commit. A file keeps it across restarts, to the minute.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use system::blocking::blocking;
use tokio::sync::Notify;

/// The file in the data directory.
const FILE: &str = "token-uses.json";
/// Only the first use of a token in each such period causes a write.
const PERIOD_MS: u64 = 60_000;
/// The shortest time between two writes.
const PAUSE: Duration = Duration::from_secs(1);

/// Last use by token id.
#[derive(Debug)]
pub struct TokenUses {
    path: PathBuf,
    uses: Mutex<BTreeMap<String, u64>>,
    unsaved: Notify,
}

impl TokenUses {
    /// Reads the uses from before the start. A missing or damaged file has none.
    pub fn open(data_dir: &Path) -> Arc<TokenUses> {
        let path = data_dir.join(FILE);
        let saved = fs::read(&path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let uses = Mutex::new(saved.unwrap_or_default());
        Arc::new(TokenUses { path, uses, unsaved: Notify::new() })
    }

    /// Writes the file after new uses, so that no request waits for the disk. It never returns.
    pub async fn keep_saved(self: Arc<Self>) {
        loop {
            self.unsaved.notified().await;
            let bytes = serde_json::to_vec(&*self.lock()).expect("numbers can be written as JSON");
            let path = self.path.clone();
            if let Ok(Err(error)) = blocking(move || system::durable::write(&path, &bytes)).await {
                tracing::debug!(%error, "cannot record when tokens were used");
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    pub(crate) fn record(&self, id: &str, now_ms: u64) {
        let mut uses = self.lock();
        // Only valid ids get here, and each listing removes those of revoked tokens.
        if uses.len() >= 2 * state_machine::Tokens::MAX && !uses.contains_key(id) {
            return;
        }

        let before_ms = uses.insert(id.to_owned(), now_ms).unwrap_or(0);
        if before_ms / PERIOD_MS != now_ms / PERIOD_MS {
            self.unsaved.notify_one();
        }
    }

    pub(crate) fn of(&self, id: &str) -> u64 {
        self.lock().get(id).copied().unwrap_or(0)
    }

    pub(crate) fn retain(&self, is_there: impl Fn(&str) -> bool) {
        self.lock().retain(|id, _| is_there(id));
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.uses.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
