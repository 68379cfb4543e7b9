//! What a group needs in addition if its members replicate the journal themselves.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::{BoxFuture, Group, Member};

/// A group whose members vote on every entry. They exchange messages, and the leader chooses the voters.
pub trait Consensus: Group {
    /// Adds a learner, which receives all entries but does not vote. Does nothing if it is already a member.
    fn add_learner(&self, member: Member) -> BoxFuture<'_, Result<(), ChangeError>>;

    /// Makes exactly these members the voters. Previous voters that are not among them become learners.
    fn promote(&self, voters: BTreeSet<u64>) -> BoxFuture<'_, Result<(), ChangeError>>;

    /// Removes a learner. A voter has to be replaced first, with `promote`.
    fn remove(&self, number: u64) -> BoxFuture<'_, Result<(), ChangeError>>;

    /// Handles a message from another member and returns the answer, which also reports invalid messages.
    /// `from` is the node named in the sender's certificate.
    fn receive(&self, from: u64, message: Bytes) -> BoxFuture<'_, Bytes>;

    /// Receives and installs a snapshot from another member: its head, then chunks until the channel closes.
    fn receive_snapshot(
        &self,
        from: u64,
        head: Bytes,
        chunks: mpsc::Receiver<Bytes>,
    ) -> BoxFuture<'_, Bytes>;
}

/// Why the membership was not changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// Ask the leader instead.
    #[error("this node does not lead the journal's group, so it cannot change the membership")]
    NotLeader,
    /// Only one change can run at a time.
    #[error("another membership change is in progress; try again when it has ended")]
    UnderWay,
    /// There is no such member.
    #[error("member {number:x} is not in the journal's group; add it first")]
    Unknown {
        /// The number that was given.
        number: u64,
    },
    /// A voter cannot be removed directly.
    #[error("member {number:x} votes; promote others in its place first")]
    Votes {
        /// The number that was given.
        number: u64,
    },
    /// This number of voters is not allowed.
    #[error("a group has 1, 3 or 5 voters, not {count}")]
    Count {
        /// The number of voters that were given.
        count: usize,
    },
    /// As a voter, this member would delay every commit.
    #[error("member {number:x} is {behind} entries behind; it can vote when it has caught up")]
    Behind {
        /// The number that was given.
        number: u64,
        /// How many entries it lags behind.
        behind: u64,
    },
    /// The change may or may not take effect; the membership will show it.
    #[error("the change is not confirmed by a majority yet: it may still take effect")]
    Unconfirmed,
    /// The journal has stopped.
    #[error("the journal has stopped working: {reason}")]
    Dead {
        /// Why, for the operator.
        reason: Arc<str>,
    },
}
