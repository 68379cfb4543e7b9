//! The control nodes that share a journal: who they are, who leads, and who has to hold a copy.
//!
//! A running node knows its journal only through these traits. Which kind it is matters to the code that
//! opens or recovers one.

mod consensus;
mod membership;

use std::time::Duration;

pub use consensus::{ChangeError, Consensus};
pub use membership::{GroupMember, Membership, Progress};
use tokio::sync::watch;

use crate::{BoxFuture, Index, Journal, Member};

/// The control nodes that follow one journal, as one of them sees them. [`Journal::leadership`] says which
/// of them leads.
pub trait Group: Journal {
    /// The identity of this journal within its group.
    fn member(&self) -> Member;

    /// The members of the group, as far as this member knows.
    fn membership(&self) -> watch::Receiver<Membership>;

    /// Whether this member is the only voter, so that it can continue without any other.
    fn is_only_voter(&self) -> bool;

    /// The replication state of the other members; empty if this member does not lead.
    fn progress(&self) -> Vec<Progress>;

    /// Steps down and lets other members go first. Does nothing if this member does not lead.
    ///
    /// Proposals in flight may or may not be committed by the next leader. The only voter of a group becomes
    /// the leader again immediately.
    fn resign(&self) -> BoxFuture<'_, ()>;

    /// Starts no election for at least this long; this member still votes.
    fn defer_elections(&self, longer: Duration);

    /// Sets how to look up the last applied entry. Until this is called, committed entries count as applied.
    fn track_applied(&self, applied: Box<dyn Fn() -> Index + Send + Sync>);

    /// How stale the applied state is: it may lack changes acknowledged within this time, but no older ones.
    /// `None` if no leader has been heard from since the journal was opened.
    ///
    /// A leader that is partitioned from the majority together with this member is believed until it steps
    /// down.
    fn age(&self) -> Option<Duration>;

    /// Switches to another incarnation of the cluster. Messages of all others are rejected from now on.
    fn set_incarnation(&self, incarnation: u64);

    /// On how many control nodes, this one included, data outside the journal has to be, so that it survives
    /// whatever the journal survives.
    fn copies_needed(&self) -> usize;
}
