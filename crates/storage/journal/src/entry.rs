//! Entries, and how they are identified.

use std::fmt;

use bytes::Bytes;

/// The position of an entry in the journal.
///
/// Index 0 holds the first membership and is never delivered, so 0 also means "nothing yet".
pub type Index = u64;

/// The largest record that can be proposed, in bytes.
pub const RECORD_BYTES_MAX: usize = 8 << 20;

/// Identifies one term of leadership of one node.
///
/// A node that restarts and is elected again gets a higher term, so no two processes ever share a `LeaderId`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaderId {
    /// Increases with every election.
    pub term: u64,
    /// The number of the member that was elected; see [`crate::Member::number`].
    pub node: u64,
}

impl fmt::Display for LeaderId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{:x}", self.term, self.node)
    }
}

/// One committed entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedEntry {
    /// One higher than that of the entry delivered before.
    pub index: Index,
    /// The leader that wrote the entry.
    pub leader: LeaderId,
    /// The proposed record; empty for the journal's internal entries (the first of each leader, and
    /// membership changes).
    pub record: Bytes,
}

/// Limits how much is read at once. A single entry is always returned, however large.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReadLimit {
    pub(crate) entries: usize,
    pub(crate) bytes: usize,
}
