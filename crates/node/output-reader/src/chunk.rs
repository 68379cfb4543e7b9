//! Chunks of output, as they are stored, sent and shown.

use model::Attempt;
use segments::{ReadPosition, Skipped};

/// Maximum size of a tail, the last part of an attempt's output.
pub(crate) const TAIL_BYTES: usize = 64 << 10;
/// The cost of a chunk in addition to its data.
pub(crate) const CHUNK_COST: usize = 64;

/// Selects standard streams. Marks added by Windlass are always included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Streams {
    /// Both.
    #[default]
    Both,
    /// Standard output only.
    Stdout,
    /// Standard error only.
    Stderr,
}

impl Streams {
    pub(crate) fn includes(self, stream: u8) -> bool {
        match self {
            Streams::Both => true,
            Streams::Stdout => stream != 2,
            Streams::Stderr => stream != 1,
        }
    }
}

/// A piece of an attempt's output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chunk {
    /// The attempt that wrote it.
    pub attempt: Attempt,
    /// 1: standard output, 2: standard error, 3: a mark added by Windlass.
    pub stream: u8,
    /// When it was written, Unix microseconds.
    pub time_us: u64,
    /// The bytes as written.
    pub data: Vec<u8>,
    /// What a mark stands for. It is not sent between nodes: the reading node finds it out.
    pub gap: Gap,
    /// What precedes it, if the reader has begun here because it wanted only the end. It may then have no data.
    pub skipped: Option<Skipped>,
    /// Whether its attempt is of an earlier run, and a rerun has continued from its checkpoint. Like `gap`, it is not
    /// sent between nodes.
    pub is_continued: bool,
}

/// What is known about the output that a mark stands for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Gap {
    /// The attempt is known to have written some.
    pub is_certain: bool,
    /// Only a node has it that is gone or cannot be reached.
    pub is_node_absent: bool,
}

impl Chunk {
    /// A chunk that is not known to stand for a gap.
    pub fn new(attempt: Attempt, stream: u8, time_us: u64, data: Vec<u8>) -> Chunk {
        Chunk {
            attempt,
            stream,
            time_us,
            data,
            gap: Gap::default(),
            skipped: None,
            is_continued: false,
        }
    }

    /// A mark added by Windlass.
    pub(crate) fn mark(attempt: Attempt, time_us: u64, words: &str) -> Chunk {
        Chunk::new(attempt, 3, time_us, words.as_bytes().to_vec())
    }
}

/// A chunk, and the position of a reader after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PositionedChunk {
    /// Without data the chunk only advances the position.
    pub(crate) chunk: Chunk,
    pub(crate) position: ReadPosition,
}

/// A group of chunks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Piece {
    /// In order within each attempt. Existing output is sorted by time.
    pub(crate) chunks: Vec<PositionedChunk>,
    /// All existing output has been sent; more may follow.
    pub(crate) caught_up: bool,
}

impl Piece {
    /// The cost counted against the reader's credit.
    pub(crate) fn cost(&self) -> usize {
        let chunks = self.chunks.iter().map(|positioned| positioned.chunk.data.len() + CHUNK_COST);
        chunks.sum::<usize>().max(CHUNK_COST)
    }
}
