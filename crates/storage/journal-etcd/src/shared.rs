//! What this node knows of the journal, shared by its tasks and its callers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use journal::implement::{Age, CommitState};
use journal::{CommittedEntry, Index, LeaderId, Leadership, Membership, Outage};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::client::Client;
use crate::config::Config;
use crate::format::{Head, PAGE_ENTRIES, StoredSnapshot};

/// How much of the end of the log is kept in memory for subscriptions.
const RECENT_BYTES_MAX: usize = 16 << 20;
const RECENT_ENTRIES_MAX: usize = 4096;

pub(crate) struct Shared {
    pub(crate) config: Config,
    pub(crate) client: Client,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) membership: watch::Sender<Membership>,
    pub(crate) commit_state: watch::Sender<CommitState>,
    pub(crate) age: Age,
    /// Makes the driver look at etcd at once.
    pub(crate) wake: Notify,
    known: Mutex<Known>,
}

pub(crate) struct Known {
    pub(crate) head: Head,
    pub(crate) snapshot: Option<StoredSnapshot>,
    /// When the last request was sent that confirmed who holds the lock.
    pub(crate) confirmed: Instant,
    /// The lease of this process, which its key and its lock have.
    pub(crate) lease: Option<i64>,
    /// The entry as of which the membership is known.
    pub(crate) members_at: Option<Index>,
    /// The lock is left to others until then.
    pub(crate) deferred_until: Instant,
    /// The members whose key exists.
    pub(crate) alive: BTreeSet<u64>,
    /// When the key of each member was last seen, or else when the member became known.
    pub(crate) last_alive: BTreeMap<u64, Instant>,
    pub(crate) outage: Option<Outage>,
    /// The outage is that etcd lacks entries which this node has.
    pub(crate) is_ahead: bool,
    /// How long the last append took.
    pub(crate) append_took: Duration,
    /// Entries without gaps; empty, or up to the head.
    recent: VecDeque<CommittedEntry>,
    recent_bytes: usize,
}

impl Shared {
    pub(crate) fn new(config: Config, client: Client, head: Head) -> Shared {
        let known = Known {
            head,
            snapshot: None,
            confirmed: Instant::now(),
            lease: None,
            members_at: None,
            deferred_until: Instant::now(),
            alive: BTreeSet::new(),
            last_alive: BTreeMap::new(),
            outage: None,
            is_ahead: false,
            append_took: Duration::ZERO,
            recent: VecDeque::new(),
            recent_bytes: 0,
        };
        Shared {
            config,
            client,
            leadership: watch::Sender::new(Leadership::Follower { leader: None }),
            membership: watch::Sender::default(),
            commit_state: watch::Sender::new(CommitState { committed: head.index, open: true }),
            age: Age::default(),
            wake: Notify::new(),
            known: Mutex::new(known),
        }
    }

    pub(crate) fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().expect("no holder of the lock panics")
    }

    pub(crate) fn number(&self) -> u64 {
        self.config.member.number()
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.membership.borrow().voters().any(|role| role.number == self.number())
    }

    pub(crate) fn is_only_voter(&self) -> bool {
        self.membership.borrow().voters().map(|role| role.number).eq([self.number()])
    }

    /// The id under which this node leads, if it does.
    pub(crate) fn leading(&self) -> Option<LeaderId> {
        match *self.leadership.borrow() {
            Leadership::Leader(leader) => Some(leader),
            _ => None,
        }
    }

    /// A dead journal stays dead.
    pub(crate) fn set_leadership(&self, next: Leadership) {
        self.leadership.send_if_modified(|now| {
            let changes = now.dead().is_none() && *now != next;
            if changes {
                *now = next;
            }
            changes
        });
    }

    /// Ends this node's term, or forgets that of another.
    pub(crate) fn forget_leader(&self) {
        self.set_leadership(if self.is_voter() {
            Leadership::Candidate
        } else {
            Leadership::Follower { leader: None }
        });
    }

    /// Stops the journal for good.
    pub(crate) fn kill(&self, reason: &str) {
        self.set_leadership(Leadership::Dead(reason.into()));
        self.commit_state.send_modify(|state| state.open = false);
    }

    /// Waits until the journal has stopped, and returns the reason.
    pub(crate) async fn dead(&self) -> Arc<str> {
        let mut leadership = self.leadership.subscribe();
        let dead = leadership.wait_for(|now| now.dead().is_some()).await;
        dead.ok().and_then(|now| now.dead()).expect("this holds the sender")
    }

    /// Moves on to `head`, which a request that was sent at `sent` has found or written. `entries` follow the
    /// former head; if they do not reach the new one, subscriptions read from etcd.
    pub(crate) fn advance(&self, head: Head, entries: Vec<CommittedEntry>, sent: Instant) {
        let mut known = self.known();
        if known.head.index + entries.len() as Index == head.index {
            for entry in entries {
                known.remember(entry);
            }
        } else {
            (known.recent, known.recent_bytes) = Default::default();
        }
        known.head = head;
        known.confirmed = sent;
        drop(known);
        self.age.note(head.index, sent);
        self.commit_state.send_if_modified(|state| {
            std::mem::replace(&mut state.committed, head.index) != head.index
        });
    }
}

impl Known {
    /// The first page of the entries `from..=to`, if they are in memory.
    pub(crate) fn recent(&self, from: Index, to: Index) -> Option<Vec<CommittedEntry>> {
        let skipped = from.checked_sub(self.recent.front()?.index)? as usize;
        let count = PAGE_ENTRIES.min(to + 1 - from) as usize;
        Some(self.recent.iter().skip(skipped).take(count).cloned().collect())
    }

    /// Notes a snapshot, unless a newer one is known.
    pub(crate) fn note_snapshot(&mut self, snapshot: Option<StoredSnapshot>) {
        self.snapshot = self.snapshot.into_iter().chain(snapshot).max_by_key(|one| one.index);
    }

    /// Forgets the entries that are deleted in etcd, so that it does not matter where one is read from.
    pub(crate) fn trim(&mut self, upto: Index) {
        while self.recent.front().is_some_and(|entry| entry.index <= upto) {
            self.forget_oldest();
        }
    }

    fn remember(&mut self, entry: CommittedEntry) {
        self.recent_bytes += entry.record.len();
        self.recent.push_back(entry);
        while self.recent_bytes > RECENT_BYTES_MAX || self.recent.len() > RECENT_ENTRIES_MAX {
            self.forget_oldest();
        }
    }

    fn forget_oldest(&mut self) {
        self.recent_bytes -= self.recent.pop_front().map_or(0, |entry| entry.record.len());
    }
}
