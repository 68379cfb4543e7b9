//! What a member says about itself.

use std::sync::Arc;

use model::{Load, NodeId};

/// The most partners that a record names.
pub(crate) const PARTNERS_MAX: usize = 8;
/// The longest address, as for a member of the cluster.
const ADDRESS_BYTES_MAX: usize = 256;

/// What a member has said about itself. Others only pass it on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// The member.
    pub node: NodeId,
    /// Higher for each later record of the member.
    pub version: u64,
    /// `HOST:PORT` of its listener; empty if it has none.
    pub address: String,
    /// How busy its machine is, once it has measured that.
    pub load: Option<Load>,
    /// The members with which it has just exchanged records, the latest first.
    pub partners: Vec<NodeId>,
}

/// A record and its age. An age needs no agreement between clocks, as a time would.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct News {
    /// The record.
    pub record: Arc<Record>,
    /// How long ago its member made it, without the time that it has spent on the wire.
    pub age_ms: u64,
}

impl Record {
    pub(crate) fn listens(&self) -> bool {
        !self.address.is_empty()
    }

    /// Whether it keeps the limits, and its address is one word.
    pub(crate) fn is_valid(&self) -> bool {
        self.partners.len() <= PARTNERS_MAX
            && self.address.len() <= ADDRESS_BYTES_MAX
            && self.address.bytes().all(|byte| byte.is_ascii_graphic())
    }
}
