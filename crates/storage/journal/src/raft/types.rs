//! The types used with openraft, and their conversion from and to those of the log.
//!
//! Openraft's log ids identify a leader by its term alone, which is sufficient because each term has at most
//! one leader. But a [`LeaderId`] also names the node. So there is a custom entry type: the leader adds its
//! node when it writes an entry to its log, and the others receive it with the entry.

use std::fmt;

use bytes::Bytes;
use openraft::entry::{FromAppData, RaftEntry, RaftPayload};
use openraft::{BasicNode, CommittedLeaderId, LogId, RaftLogId};
use serde::{Deserialize, Serialize};

use super::snapshot_file::SnapshotFile;
use crate::LeaderId;
use crate::log::{self, EntryId, Kind};
use crate::snapshot::SnapshotHeader;

openraft::declare_raft_types!(
    /// The types of the journal's Raft.
    pub(crate) Types:
        D = Record,
        R = (),
        NodeId = u64,
        Node = BasicNode,
        Entry = Entry,
        SnapshotData = SnapshotFile,
);

/// The state of the Raft core, as openraft reports it.
pub(crate) type Metrics = openraft::RaftMetrics<u64, BasicNode>;
/// Describes a snapshot.
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<u64, BasicNode>;
/// A membership, with the id of the entry that contains it.
pub(crate) type StoredMembership = openraft::StoredMembership<u64, BasicNode>;
pub(crate) type RaftMembership = openraft::Membership<u64, BasicNode>;

/// A proposed record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record(pub(crate) Bytes);

/// An entry as openraft handles it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    log_id: LogId<u64>,
    /// The leader that wrote it; `None` until it is in that leader's log.
    node: Option<u64>,
    payload: Payload,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Payload {
    Blank,
    Record(Bytes),
    Membership(RaftMembership),
}

impl Entry {
    /// Converts the entry for the log. `vote` is the current vote, which names the leader if the entry has
    /// none yet.
    pub(crate) fn into_log(self, vote: Option<log::Vote>) -> log::Entry {
        let term = self.log_id.leader_id.term;
        let writer = vote.filter(|vote| vote.leader.term == term).map(|vote| vote.leader.node);
        let node = self.node.or(writer).unwrap_or_default();
        let (kind, body) = match self.payload {
            Payload::Blank => (Kind::Blank, Bytes::new()),
            Payload::Record(body) => (Kind::Record, body),
            Payload::Membership(membership) => {
                let body = serde_json::to_vec(&membership).expect("a membership can be serialized");
                (Kind::Membership, body.into())
            }
        };
        let id = EntryId { index: self.log_id.index, leader: LeaderId { term, node } };
        log::Entry { id, kind, body }
    }

    /// Its approximate size in a message, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        match &self.payload {
            Payload::Blank => 64,
            Payload::Record(body) => 64 + body.len(),
            Payload::Membership(_) => 1024,
        }
    }

    pub(crate) fn from_log(entry: log::Entry) -> Result<Self, serde_json::Error> {
        let payload = match entry.kind {
            Kind::Blank => Payload::Blank,
            Kind::Record => Payload::Record(entry.body),
            Kind::Membership => Payload::Membership(serde_json::from_slice(&entry.body)?),
        };
        Ok(Self { log_id: log_id(entry.id), node: Some(entry.id.leader.node), payload })
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.payload {
            Payload::Blank => write!(f, "{}: blank", self.log_id),
            Payload::Record(body) => write!(f, "{}: {} bytes", self.log_id, body.len()),
            Payload::Membership(membership) => write!(f, "{}: {membership}", self.log_id),
        }
    }
}

impl RaftLogId<u64> for Entry {
    fn get_log_id(&self) -> &LogId<u64> {
        &self.log_id
    }

    fn set_log_id(&mut self, log_id: &LogId<u64>) {
        self.log_id = *log_id;
    }
}

impl RaftPayload<u64, BasicNode> for Entry {
    fn is_blank(&self) -> bool {
        matches!(self.payload, Payload::Blank)
    }

    fn get_membership(&self) -> Option<&RaftMembership> {
        match &self.payload {
            Payload::Membership(membership) => Some(membership),
            Payload::Blank | Payload::Record(_) => None,
        }
    }
}

impl RaftEntry<u64, BasicNode> for Entry {
    fn new_blank(log_id: LogId<u64>) -> Self {
        Self { log_id, node: None, payload: Payload::Blank }
    }

    fn new_membership(log_id: LogId<u64>, membership: RaftMembership) -> Self {
        Self { log_id, node: None, payload: Payload::Membership(membership) }
    }
}

impl FromAppData<Record> for Entry {
    fn from_app_data(Record(body): Record) -> Self {
        Self { log_id: LogId::default(), node: None, payload: Payload::Record(body) }
    }
}

/// Serializes a membership for the header of a snapshot.
pub(crate) fn encode_membership(membership: &StoredMembership) -> Vec<u8> {
    serde_json::to_vec(membership).expect("a membership can be serialized")
}

/// Parses the membership in the header of a snapshot.
pub(crate) fn decode_membership(
    head: &SnapshotHeader,
) -> Result<StoredMembership, serde_json::Error> {
    serde_json::from_slice(&head.membership)
}

/// Converts a log id. It does not name the leader's node, and the callers do not need it.
pub(crate) fn entry_id(id: &LogId<u64>) -> EntryId {
    EntryId { index: id.index, leader: LeaderId { term: id.leader_id.term, node: 0 } }
}

pub(crate) fn log_id(id: EntryId) -> LogId<u64> {
    LogId::new(CommittedLeaderId::new(id.leader.term, id.leader.node), id.index)
}

pub(crate) fn vote_to_log(vote: &openraft::Vote<u64>) -> log::Vote {
    let node = vote.leader_id().voted_for().unwrap_or_default();
    let leader = LeaderId { term: vote.leader_id().term, node };
    log::Vote { leader, won: vote.is_committed() }
}

pub(crate) fn vote_from_log(vote: log::Vote) -> openraft::Vote<u64> {
    let log::Vote { leader: LeaderId { term, node }, won } = vote;
    if won { openraft::Vote::new_committed(term, node) } else { openraft::Vote::new(term, node) }
}
