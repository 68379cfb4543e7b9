//! Stores the files of attempts, however long that takes, and tells the cluster what they wait for.

use std::sync::Arc;
use std::time::Duration;

use files::Error;
use model::Attempt;
use proto::job::Unstored;
use tokio::sync::watch;

/// The pause before files are sent again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The most attempts that are named in the node's condition.
const NAMED_MAX: usize = 1_000;

/// The attempts whose files have yet to reach enough control nodes.
#[derive(Clone, Default)]
pub(super) struct Waiting(Arc<watch::Sender<Vec<Unstored>>>);

/// Takes an attempt off the list when its wait ends, also if that is dropped.
struct Listed<'a>(&'a Waiting, Attempt);

impl Waiting {
    pub(super) fn watch(&self) -> watch::Receiver<Vec<Unstored>> {
        self.0.subscribe()
    }

    /// Repeats `store` while control nodes are unreachable, or too few of them have room.
    pub(super) async fn until_stored<T, F: Future<Output = Result<T, Error>>>(
        &self,
        attempt: Attempt,
        store: impl Fn() -> F,
    ) -> Result<T, Error> {
        let mut listed = None;
        loop {
            let why = match store().await {
                Err(Error::Unavailable(why)) => why,
                stored => return stored,
            };
            if listed.is_none() {
                tracing::warn!(error = why, %attempt, "the files of a task could not be stored yet");
                listed = Some(Listed(self, attempt));
            }
            self.note(Unstored { attempt: Some(attempt.into()), why, is_output_file: false });
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    fn note(&self, new: Unstored) {
        self.0.send_if_modified(|all| {
            match all.iter().position(|one| one.attempt == new.attempt) {
                Some(at) if all[at] != new => all[at] = new,
                None if all.len() < NAMED_MAX => all.push(new),
                _ => return false,
            }
            true
        });
    }
}

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        self.0.0.send_modify(|all| all.retain(|one| one.attempt != Some(self.1.into())));
    }
}
