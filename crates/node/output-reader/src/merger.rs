//! Merges the output of several nodes by time.
//!
//! Chunks of one attempt stay in order. Existing output is sorted by time across nodes, but a node
//! that sends nothing for a while does not block the others. The position reached in each attempt
//! is recorded, so that a reader which was interrupted and restarted delivers nothing twice.

use std::collections::{BTreeMap, VecDeque};
use std::task::{Context, Poll};
use std::time::Duration;

use model::{Attempt, NodeId};
use segments::{ReadPosition, Stream};

use crate::chunk::{Chunk, PositionedChunk};
use crate::reader::{OutputReader, ReadError};
use crate::request::ReadRequest;

/// How long a reader that sends neither output nor the end of the backlog may block the others.
const STALL_TIMEOUT: Duration = Duration::from_secs(2);

/// The readers, and the position reached in each attempt.
#[derive(Default)]
pub(crate) struct OutputMerger {
    sources: Vec<Source>,
    positions: BTreeMap<Attempt, ReadPosition>,
    /// [`Step::CaughtUp`] has been returned.
    caught_up_reported: bool,
}

struct Source {
    node: NodeId,
    request: ReadRequest,
    reader: OutputReader,
    buffered: VecDeque<PositionedChunk>,
    /// The others do not wait for this reader.
    is_idle: bool,
    /// It has sent something.
    has_output: bool,
    end: Option<Result<(), ReadError>>,
    /// The size of each finished attempt in `request`, once a mark has needed one.
    sizes: Option<BTreeMap<Attempt, u64>>,
}

/// A reader that has finished.
#[derive(Debug)]
pub(crate) struct Finished {
    pub(crate) node: NodeId,
    /// The request it was started with.
    pub(crate) request: ReadRequest,
    /// It had sent something.
    pub(crate) had_output: bool,
    pub(crate) end: Result<(), ReadError>,
}

/// The next step of the merged output.
#[derive(Debug)]
pub(crate) enum Step {
    Chunk(Chunk),
    Finished(Box<Finished>),
    /// All existing output has been returned.
    CaughtUp,
}

impl OutputMerger {
    /// A merger that treats the output before these positions as delivered.
    pub(crate) fn starting_at(positions: &BTreeMap<Attempt, u64>) -> OutputMerger {
        let position = |(&attempt, &bytes)| (attempt, ReadPosition { bytes, marks: 0 });
        OutputMerger { positions: positions.iter().map(position).collect(), ..Default::default() }
    }

    /// Adds a reader for a node.
    pub(crate) fn add(&mut self, node: NodeId, request: ReadRequest, reader: OutputReader) {
        self.caught_up_reported = false;
        self.sources.push(Source {
            node,
            // The positions are tracked by the merger.
            request: ReadRequest { positions: BTreeMap::new(), ..request },
            reader,
            buffered: VecDeque::new(),
            is_idle: false,
            has_output: false,
            end: None,
            sizes: None,
        });
    }

    /// Drops all readers.
    pub(crate) fn clear(&mut self) {
        self.sources.clear();
    }

    /// Whether there are no readers left.
    pub(crate) fn is_empty(&self) -> bool {
        self.sources.is_empty()
    }

    /// Whether [`Step::CaughtUp`] was the last step and nothing arrived since.
    pub(crate) fn is_caught_up(&self) -> bool {
        self.caught_up_reported
    }

    /// The position reached in an attempt.
    pub(crate) fn position(&self, attempt: Attempt) -> Option<ReadPosition> {
        self.positions.get(&attempt).copied()
    }

    /// Skips the output of an attempt from the position reached up to `bytes`, its total size.
    /// Returns the number of bytes skipped, or `None` if nothing is missing or a mark of unknown
    /// size already covers it.
    pub(crate) fn skip_rest(&mut self, attempt: Attempt, bytes: u64) -> Option<u64> {
        let ReadPosition { bytes: given, marks } = self.position(attempt).unwrap_or_default();
        let missing = bytes.checked_sub(given).filter(|missing| *missing > 0 && marks == 0)?;
        self.positions.insert(attempt, ReadPosition { bytes, marks: 0 });
        Some(missing)
    }

    /// Whether any output has been returned.
    pub(crate) fn has_positions(&self) -> bool {
        !self.positions.is_empty()
    }

    /// The next step. Cancel safe.
    pub(crate) async fn next(&mut self) -> Step {
        let mut stall = None;
        std::future::poll_fn(|context| {
            loop {
                if let Poll::Ready(step) = self.poll(context) {
                    return Poll::Ready(step);
                }
                if self.sources.iter().all(|source| source.buffered.is_empty()) {
                    return Poll::Pending;
                }
                let stall =
                    stall.get_or_insert_with(|| Box::pin(tokio::time::sleep(STALL_TIMEOUT)));
                if stall.as_mut().poll(context).is_pending() {
                    return Poll::Pending;
                }
                for source in &mut self.sources {
                    source.is_idle = true;
                }
            }
        })
        .await
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Step> {
        loop {
            for source in &mut self.sources {
                if source.poll(context) {
                    self.caught_up_reported = false;
                }
            }

            let finished = |source: &Source| source.end.is_some() && source.buffered.is_empty();
            if let Some(at) = self.sources.iter().position(finished) {
                self.caught_up_reported = false;
                let source = self.sources.swap_remove(at);
                return Poll::Ready(Step::Finished(Box::new(source.finished())));
            }
            if self.sources.iter().any(|source| source.buffered.is_empty() && !source.is_idle) {
                return Poll::Pending;
            }

            let heads = self
                .sources
                .iter()
                .enumerate()
                .filter_map(|(at, source)| Some((source.buffered.front()?.chunk.time_us, at)));
            let Some((_, at)) = heads.min() else {
                if self.caught_up_reported {
                    return Poll::Pending;
                }
                self.caught_up_reported = true;
                return Poll::Ready(Step::CaughtUp);
            };

            if let Some(positioned) = self.sources[at].buffered.pop_front()
                && let Some(chunk) = self.deliver(at, positioned)
            {
                return Poll::Ready(Step::Chunk(chunk));
            }
        }
    }

    /// Advances the position. Returns the chunk unless it tells nothing or is a duplicate.
    fn deliver(&mut self, source: usize, positioned: PositionedChunk) -> Option<Chunk> {
        let PositionedChunk { mut chunk, position } = positioned;
        let last_position = self.positions.entry(chunk.attempt).or_default();
        if position <= *last_position {
            return None;
        }
        if chunk.stream == Stream::Mark as u8 {
            // A mark of unknown size stands for all that the attempt has written after it.
            chunk.gap.is_certain = position.bytes > last_position.bytes
                || position.bytes < self.sources[source].size_of(chunk.attempt);
        }
        *last_position = position;
        (!chunk.data.is_empty() || chunk.skipped.is_some()).then_some(chunk)
    }
}

impl Source {
    /// Receives the next piece if the buffer is empty. Returns whether output arrived.
    fn poll(&mut self, context: &mut Context<'_>) -> bool {
        let mut has_arrived = false;
        while self.buffered.is_empty() && self.end.is_none() {
            match self.reader.poll_next(context) {
                Poll::Pending => break,
                Poll::Ready(Some(Ok(piece))) => {
                    self.has_output = true;
                    self.is_idle = piece.caught_up;
                    has_arrived |= !piece.chunks.is_empty();
                    self.buffered.extend(piece.chunks);
                }
                Poll::Ready(Some(Err(error))) => self.end = Some(Err(error)),
                Poll::Ready(None) => self.end = Some(Ok(())),
            }
        }
        has_arrived
    }

    /// How much an attempt has written; 0 if that is not known.
    fn size_of(&mut self, attempt: Attempt) -> u64 {
        let all = || self.request.ended.iter().map(|ended| (ended.attempt, ended.bytes)).collect();
        self.sizes.get_or_insert_with(all).get(&attempt).copied().unwrap_or(0)
    }

    fn finished(self) -> Finished {
        let Source { node, request, has_output, end, .. } = self;
        Finished { node, request, had_output: has_output, end: end.unwrap_or(Ok(())) }
    }
}
