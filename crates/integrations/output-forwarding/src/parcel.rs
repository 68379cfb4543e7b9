//! What all kinds of receivers have in common: where records come from, and requests that can fail.

use std::time::Duration;

use model::{ClusterId, NodeId};
use segments::{Entry, Stream};

/// The node whose output is forwarded.
#[derive(Clone, Debug)]
pub struct Origin {
    /// Its cluster.
    pub cluster: ClusterId,
    /// Its id.
    pub node: NodeId,
    /// Its name.
    pub name: String,
}

/// Records in the form of their receiver, which takes all of them or none.
#[derive(Debug, Default)]
pub(crate) struct Parcel {
    pub(crate) body: Vec<u8>,
    /// The name of the object, in an archive.
    pub(crate) name: String,
    /// Where each attempt begins, for receivers that may refuse records for good.
    pub(crate) firsts: Vec<Entry>,
}

/// Why a receiver may not have a parcel, which is then sent again.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) why: String,
    /// How long the receiver has asked to be left alone.
    pub(crate) pause: Duration,
}

impl Failure {
    pub(crate) fn new(why: impl ToString) -> Failure {
        Failure { why: why.to_string(), pause: Duration::ZERO }
    }
}

pub(crate) fn stream_name(stream: Stream) -> &'static str {
    match stream {
        Stream::Stdout => "stdout",
        Stream::Stderr => "stderr",
        Stream::Mark => "mark",
    }
}

#[cfg(test)]
pub(crate) mod examples {
    use model::{Attempt, Element, RunId};
    use segments::{Chunk, ReadPosition};

    use super::*;

    pub(crate) fn origin() -> Origin {
        let cluster = ClusterId::from_bytes(&[1; 16]);
        let node = NodeId::from_bytes(&[2; 16]);
        Origin { cluster: cluster.unwrap(), node: node.unwrap(), name: "alpha".to_owned() }
    }

    pub(crate) fn entry(stream: Stream, position: u64, data: &[u8]) -> Entry {
        let attempt =
            Attempt { element: Element { run: RunId(812), task: 1, index: 3 }, number: 2 };
        let chunk = Chunk { attempt, stream, time_us: 1_800_000_000_000_001, data: data.to_vec() };
        let after = ReadPosition { bytes: position + data.len() as u64, marks: 0 };
        Entry { chunk, position, after }
    }
}
