//! The cluster's replicated log: one ordered, durable sequence of opaque records.
//!
//! Every decision of a cluster goes through here: the leader proposes a record, the journal makes it durable
//! on a majority of voters, and every control node receives the same records in the same order. It is a crate
//! of its own so that consensus and disk handling can be tested, and replaced, in isolation.
//!
//! [`Journal`] is the sequence itself, [`Group`] the control nodes that share it, and [`Consensus`] what they
//! need to replicate it themselves. [`raft`] implements all three.
//!
//! The journal never looks into a record, never delivers one that could still be lost, and never skips an
//! index. After its disk or its Raft core has failed it stops for good and reports [`Leadership::Dead`] with
//! the reason.

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests need no policies or bounds"))]
#![deny(unsafe_code)]

mod age;
mod blocking;
mod entry;
mod error;
mod follow;
mod free_space;
#[doc(hidden)]
pub mod fuzz;
mod group;
mod leader;
mod log;
pub mod mem;
mod member;
pub mod raft;
#[doc(hidden)]
pub mod simulated;
mod snapshot;

#[cfg(any(test, feature = "conformance"))]
pub mod conformance;

use std::future::Future;
use std::io;
use std::path::Path;
use std::pin::Pin;

use bytes::Bytes;
use tokio::sync::watch;

pub use entry::{CommittedEntry, Index, LeaderId, RECORD_BYTES_MAX};
pub use error::{JournalError, Outage, ProposeError};
pub use follow::{Delivery, Subscription};
pub use group::{ChangeError, Consensus, Group, GroupMember, Membership, Progress};
pub use leader::{Leadership, while_leading};
pub use log::{DiskError, OpenError, SyncObserver, UnusableSnapshot};
pub use member::Member;
pub use snapshot::{Snapshot, SnapshotReader};

/// What a journal in another crate is built from.
pub mod implement {
    pub use crate::age::Age;
    pub use crate::follow::{CommitState, EntrySource, LoadResult, Loading};
}

/// Deletes the space that a closed journal has preallocated for its next segment.
/// The journal allocates it again when it is opened, and works without it while the disk is full.
pub fn release_spare(dir: &Path) -> io::Result<()> {
    log::release_spare(dir)
}

/// What the traits of this crate return in place of `impl Future`, so that they can be trait objects.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// One ordered, durable sequence of opaque records.
pub trait Journal: Send + Sync + 'static {
    /// Appends `record` if `leader` still leads, and returns its index once it is committed.
    ///
    /// Dropping the future does not withdraw the record. The leadership can change between the check and the
    /// append, so code that applies records must compare [`CommittedEntry::leader`] with the leader named in
    /// the record itself.
    fn propose(
        &self,
        leader: LeaderId,
        record: Bytes,
    ) -> BoxFuture<'_, Result<Index, ProposeError>>;

    /// Delivers every committed entry after `after`, in order and without gaps: first the existing ones, then
    /// new ones as they are committed.
    ///
    /// If the entry after `after` has been trimmed from the log, a snapshot that covers it is delivered
    /// first. See [`Delivery`].
    fn follow(&self, after: Index) -> Subscription;

    /// Like `follow(0)`, but starts with the newest snapshot if there is one, even if the log reaches further
    /// back. This is the fastest way to the current state.
    fn follow_from_snapshot(&self) -> Subscription;

    /// The index of the last entry covered by the newest snapshot; 0 if there is none.
    fn newest_snapshot_index(&self) -> Index;

    /// The current leadership. It becomes `Leader` only once everything committed earlier can be followed.
    fn leadership(&self) -> watch::Receiver<Leadership>;

    /// Has a majority confirm that this node leads.
    ///
    /// A linearizable read may answer once the returned index is applied.
    fn barrier(&self) -> BoxFuture<'_, Result<Index, JournalError>>;

    /// Stores a snapshot of the state after entry `upto`, and trims the log.
    ///
    /// Returns once the snapshot is on disk. The two newest snapshots are kept, and the log from the older of
    /// them on. So the first compaction trims nothing, and later ones trim up to the previous snapshot.
    ///
    /// Every error except `Dead` leaves the journal as it was. Dropping the future does not cancel the
    /// compaction.
    fn compact(&self, upto: Index, snapshot: Snapshot) -> BoxFuture<'_, Result<(), JournalError>>;

    /// The size of the log after the newest snapshot, in bytes: what a restart has to read.
    fn log_bytes(&self) -> u64;

    /// The free space on the journal's file system, in bytes; `u64::MAX` if it is unknown.
    ///
    /// This is cheap: the file system is asked at most once a second. On a full disk the journal continues in
    /// the space it has preallocated, which is the rest of the current segment and one more; after that,
    /// proposals wait for space. A caller that refuses new work while some space is left reserves it for the
    /// work in progress.
    fn free_bytes(&self) -> u64;

    /// Why nothing can be committed at the moment, if the cause is a service that stores the journal. This is
    /// cheap.
    fn outage(&self) -> Option<Outage> {
        None
    }

    /// Shuts the journal down: subscriptions end, proposals fail, and the files are closed.
    fn shutdown(&self) -> BoxFuture<'_, ()>;
}
