//! Requests to read output of one run from one node.

use std::collections::BTreeMap;

use model::{Attempt, OutputRef, RangeSet, RunId, TaskPosition};
use segments::ReadPosition;

use crate::chunk::Streams;

/// Maximum number of finished attempts in one request.
pub(crate) const LISTED_MAX: usize = 100_000;

/// Where the output of a finished attempt is indexed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OutputIndex {
    /// In its end frame.
    End(OutputRef),
    /// Nowhere: its supervisor or its node was lost before its end was known. Extents recovered
    /// after the supervisor was killed may still exist. With `was_running` the node was lost while
    /// the attempt ran, so that nothing tells what it wrote.
    Lost { was_running: bool },
    /// Nowhere: the disk was full and could not store its end frame, and possibly other output.
    Unwritten,
    /// Unknown: its records in history are damaged.
    Damaged,
}

/// A finished attempt that may have produced output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EndedAttempt {
    pub(crate) attempt: Attempt,
    pub(crate) output_index: OutputIndex,
    /// The total size of its output, if known.
    pub(crate) bytes: u64,
    /// When it started, Unix microseconds; 0 if that is not known.
    pub(crate) started_us: u64,
    /// When it ended, Unix microseconds.
    pub(crate) ended_us: u64,
    /// What the service that ran it calls its job. Every control node asks that service itself, so
    /// this is never sent.
    pub(crate) remote_id: Option<Box<str>>,
}

/// A request to read output of one run from one node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ReadRequest {
    pub(crate) run: RunId,
    /// The selected indices by task. Includes attempts that are active as far as the node knows.
    pub(crate) live: BTreeMap<TaskPosition, RangeSet>,
    /// If set, only active attempts with this number.
    pub(crate) attempt: Option<u32>,
    pub(crate) streams: Streams,
    /// Lines that do not match this may be left out; empty for none.
    pub(crate) grep: String,
    /// If not 0, all but about this much at the end of each attempt without a position may be left out.
    pub(crate) last_bytes: u64,
    /// Continue with new output.
    pub(crate) follow: bool,
    pub(crate) ended: Vec<EndedAttempt>,
    /// The positions reached by earlier reads.
    pub(crate) positions: BTreeMap<Attempt, ReadPosition>,
}

impl ReadRequest {
    /// Whether an active attempt is selected.
    pub(crate) fn selects(&self, attempt: Attempt) -> bool {
        let element = attempt.element;
        element.run == self.run
            && self.attempt.is_none_or(|number| number == attempt.number)
            && self.live.get(&element.task).is_some_and(|all| all.contains(element.index))
    }
}
