//! The records of gossip as messages.

use std::sync::Arc;

use gossip::{News, RECORDS_MAX, Record};
use model::NodeId;
use proto::peer::{Gossip as Message, gossip as message};

pub(super) fn encode(news: &[News], members: usize) -> Message {
    let records = news.iter().map(|News { record, age_ms }| message::Record {
        node_id: record.node.to_bytes(),
        version: record.version,
        age_ms: *age_ms,
        address: record.address.clone(),
        load: record.load.map(Into::into),
        partners: record.partners.iter().map(|node| node.to_bytes()).collect(),
    });
    Message { records: records.collect(), members: members as u32 }
}

/// Leaves out records whose ids cannot be read.
pub(super) fn decode(message: Message) -> impl Iterator<Item = News> {
    message.records.into_iter().take(RECORDS_MAX).filter_map(|record| {
        let message::Record { node_id, version, age_ms, address, load, partners } = record;
        let node = NodeId::from_bytes(&node_id)?;
        let partners = partners.iter().map(|id| NodeId::from_bytes(id)).collect::<Option<_>>()?;
        let record = Record { node, version, address, load: load.map(Into::into), partners };
        Some(News { record: Arc::new(record), age_ms })
    })
}
