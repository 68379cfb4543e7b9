//! Lookups for a server: remembered for a short time, made once for all who wait, and off the caller's thread.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use crate::{Error, Key, User, getent};

/// How long the files are believed, how long a user of the directory, and how long the lack of one.
const OF_FILES: Duration = Duration::from_secs(1);
const OF_DIRECTORY: Duration = Duration::from_secs(30);
const OF_FAILURE: Duration = Duration::from_secs(3);
/// How long after the start of a lookup its callers stop waiting. It goes on for later ones.
const PATIENCE: Duration = Duration::from_secs(3);
const LOOKUPS_MAX: usize = 8;
const ENTRIES_MAX: usize = 20_000;

/// Finds users. Its clones share what is remembered.
#[derive(Clone)]
pub struct Directory {
    groups: Groups,
    entries: Arc<Mutex<BTreeMap<Key, Entry>>>,
    lookups: Arc<Semaphore>,
}

/// What is needed of a user's groups.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Groups {
    Nothing,
    Ids,
    Names,
}

/// The result of a lookup.
#[derive(Clone, Debug)]
pub struct Lookup {
    /// The user, or why there is none.
    pub user: Result<Arc<User>, Error>,
    /// Whether that is a system user.
    pub is_system: bool,
    /// When the lookup began, in Unix milliseconds.
    pub at_ms: u64,
}

#[derive(Default)]
struct Entry {
    /// With the end of its validity.
    last: Option<(Lookup, Instant)>,
    /// What the directory said before it went away.
    last_known: Option<Arc<User>>,
    /// The start of the lookup that runs, and its result.
    running: Option<(Instant, watch::Receiver<Option<Lookup>>)>,
}

impl Default for Directory {
    fn default() -> Directory {
        let lookups = Arc::new(Semaphore::new(LOOKUPS_MAX));
        Directory { groups: Groups::Nothing, entries: Arc::default(), lookups }
    }
}

impl Directory {
    /// One whose local users also have the groups that the directory gives them.
    pub fn with_group_ids() -> Directory {
        Directory { groups: Groups::Ids, ..Directory::default() }
    }

    /// One whose users have the names of their groups, which takes longer.
    pub fn with_group_names() -> Directory {
        Directory { groups: Groups::Names, ..Directory::default() }
    }

    /// The result of a recent lookup.
    pub fn remembered(&self, key: &Key) -> Option<Lookup> {
        let (lookup, until) = self.entries().get(key)?.last.clone()?;
        (Instant::now() < until).then_some(lookup)
    }

    /// The user as it was last found, however long ago, unless the directory has since said that there is none.
    pub fn last_known(&self, key: &Key) -> Option<Arc<User>> {
        self.entries().get(key)?.last_known.clone()
    }

    /// Finds a user. A directory that takes more than a few seconds counts as away until it has answered.
    pub async fn find(&self, key: &Key) -> Lookup {
        if let Some(lookup) = self.remembered(key) {
            return lookup;
        }

        let at_ms = system::now_ms();
        if let Some(user) = key.in_files()
            && !self.asks_about_local_users()
        {
            return self.remember(key, Ok(user), at_ms, OF_FILES);
        }

        let (begun, mut result) = self.running(key);
        match tokio::time::timeout_at(begun + PATIENCE, result.wait_for(Option::is_some)).await {
            Ok(Ok(lookup)) => lookup.clone().expect("that was waited for"),
            _ => Lookup {
                user: Err(Error::Away("is slow to answer".to_owned())),
                is_system: false,
                at_ms,
            },
        }
    }

    fn asks_about_local_users(&self) -> bool {
        match self.groups {
            Groups::Nothing => false,
            Groups::Ids => getent::has_directory_of_groups(),
            Groups::Names => getent::has_directory(),
        }
    }

    /// The lookup that runs for this key; starts one if there is none.
    fn running(&self, key: &Key) -> (Instant, watch::Receiver<Option<Lookup>>) {
        let start = || {
            let (sender, result) = watch::channel(None);
            let own = self.clone();
            let key = key.clone();
            background::Essential.spawn("user lookup", async move {
                let _turn = own.lookups.acquire().await;
                let at_ms = system::now_ms();
                let with_names = own.groups == Groups::Names;
                let wanted = key.clone();
                let found =
                    tokio::task::spawn_blocking(move || getent::find(&wanted, with_names)).await;
                let found = found
                    .unwrap_or_else(|error| Err(Error::Away(format!("cannot be asked: {error}"))));
                let lasts = if found.is_ok() { OF_DIRECTORY } else { OF_FAILURE };
                sender.send_replace(Some(own.remember(&key, found, at_ms, lasts)));
            });
            (Instant::now(), result)
        };
        self.entries().entry(key.clone()).or_default().running.get_or_insert_with(start).clone()
    }

    fn remember(
        &self,
        key: &Key,
        user: Result<User, Error>,
        at_ms: u64,
        lasts: Duration,
    ) -> Lookup {
        let is_system = user.as_ref().is_ok_and(User::is_system);
        let lookup = Lookup { user: user.map(Arc::new), is_system, at_ms };
        let now = Instant::now();
        let mut entries = self.entries();
        if entries.len() > ENTRIES_MAX {
            entries.retain(|_, entry| entry.running.is_some());
        }
        let entry = entries.entry(key.clone()).or_default();
        if !matches!(lookup.user, Err(Error::Away(_))) {
            entry.last_known = lookup.user.clone().ok();
        }
        entry.last = Some((lookup.clone(), now + lasts));
        entry.running = None;
        lookup
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<Key, Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
