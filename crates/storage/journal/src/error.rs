//! Errors of a running journal, named for what the caller can do about them.

use std::sync::Arc;

use crate::{Index, LeaderId, RECORD_BYTES_MAX};

/// Why a proposal was not acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Final for this leader id: the record is not in the journal under it, and never will be.
    #[error("leader {requested} is no longer the leader (now: {})", leader_name(.current))]
    NotLeader {
        /// The leader that the proposal was made for.
        requested: LeaderId,
        /// The current leader, if known.
        current: Option<LeaderId>,
    },
    /// An election has just taken place and nothing was written. Propose again.
    #[error("the journal is changing its leader, propose again")]
    Retry,
    /// The record may or may not be committed; following the journal shows which.
    #[error("the journal lost track of the record: it may or may not be committed")]
    Unknown,
    /// Nothing was written.
    #[error("a record of {bytes} bytes is over the limit of {RECORD_BYTES_MAX}")]
    TooLarge {
        /// The size of the record.
        bytes: usize,
    },
    /// The journal has stopped. A record in flight at that moment may turn out to be committed when the
    /// journal is opened again.
    #[error("the journal has stopped working: {reason}")]
    Dead {
        /// Why, for the operator.
        reason: Arc<str>,
    },
}

/// Why the journal could not carry out a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JournalError {
    /// Ask the leader instead.
    #[error("this node is not the leader (leader: {})", leader_name(.current))]
    NotLeader {
        /// The current leader, if known.
        current: Option<LeaderId>,
    },
    /// Too few voters answered. This may be temporary: try again.
    #[error("a majority did not confirm the leader")]
    NoMajority,
    /// Only one compaction can run at a time: try again after it.
    #[error("a compaction is under way")]
    CompactionUnderWay,
    /// The entry is already covered by a snapshot, or is not committed.
    #[error(
        "a compaction at entry {requested} is not possible: the newest snapshot is of entry {newest}, \
         and entries are committed up to {committed}"
    )]
    CompactionOutside {
        /// The entry that the compaction was requested for.
        requested: Index,
        /// The entry of the newest snapshot; 0 where there is none.
        newest: Index,
        /// The last committed entry.
        committed: Index,
    },
    /// The snapshot could not be written. The journal continues with its full log, and the compaction can be
    /// tried again.
    #[error(
        "the snapshot at entry {requested} was not written: {reason}; the journal continues with its log"
    )]
    Compaction {
        /// The entry that the compaction was requested for.
        requested: Index,
        /// Why, for the operator.
        reason: Arc<str>,
    },
    /// The journal has stopped.
    #[error("the journal has stopped working: {reason}")]
    Dead {
        /// Why, for the operator.
        reason: Arc<str>,
    },
}

/// Why the service that stores a journal cannot be used, for the operator.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{cause}; {cure}")]
pub struct Outage {
    /// What is wrong.
    pub cause: String,
    /// What to do about it.
    pub cure: String,
}

fn leader_name(leader: &Option<LeaderId>) -> String {
    leader.map_or_else(|| "unknown".to_owned(), |leader| leader.to_string())
}
