//! Reads the end of an attempt's output without reading all of it.
//!
//! When an attempt ends, its last output is copied to other nodes, which must not cost more for an
//! attempt that wrote much. Frames can be followed only forwards. So the reader starts somewhere in
//! the last extents, searches for a valid frame, and starts again further back if it got too few
//! bytes.

use std::collections::VecDeque;
use std::sync::Arc;

use model::Attempt;
use proto::supervisor::Extent;

use super::blocks::BlockCache;
use super::error::ReadError;
use super::reader::{AttemptReader, Chunk, ReadPosition};
use crate::stream::Stream;

/// The most that is searched, including frames of other attempts. An attempt that wrote one line an
/// hour among many others therefore has a shorter tail.
const WINDOW_BYTES_MAX: u64 = 16 << 20;

/// The last bytes of an attempt's output.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tail {
    /// How many bytes the attempt had written before them.
    pub position: u64,
    /// The chunks, each with the position after it.
    pub chunks: Vec<(Chunk, ReadPosition)>,
}

/// Reads the tail of the output in these extents.
pub(super) fn read(
    blocks: &Arc<BlockCache>,
    attempt: Attempt,
    extents: &[Extent],
    bytes_max: usize,
) -> Result<Tail, ReadError> {
    let total_bytes: u64 = extents.iter().map(|extent| extent.length).fold(0, u64::saturating_add);
    let mut window = 2 * bytes_max as u64;
    loop {
        let covers_all = window >= total_bytes;
        let extents = last_extents(extents, window);
        let tail = read_window(blocks, attempt, &extents, covers_all, bytes_max)?;
        let size: usize = tail.chunks.iter().map(|(chunk, _)| chunk.data.len()).sum();
        if covers_all || size >= bytes_max || window >= WINDOW_BYTES_MAX {
            return Ok(tail);
        }
        window = (4 * window).min(WINDOW_BYTES_MAX);
    }
}

/// The last `window` bytes of the extents.
fn last_extents(extents: &[Extent], mut window: u64) -> Vec<Extent> {
    let mut last = VecDeque::new();
    for extent in extents.iter().rev() {
        let length = extent.length.min(window);
        let offset = extent.offset.saturating_add(extent.length - length);
        last.push_front(Extent { offset, length, ..*extent });
        window -= length;
        if window == 0 {
            break;
        }
    }
    last.into()
}

fn read_window(
    blocks: &Arc<BlockCache>,
    attempt: Attempt,
    extents: &[Extent],
    covers_all: bool,
    bytes_max: usize,
) -> Result<Tail, ReadError> {
    let mut reader = AttemptReader::new(Arc::clone(blocks), attempt, extents);
    if !covers_all {
        reader.start_at_next_frame();
    }
    let mut tail = TailBuffer { bytes_max, ..TailBuffer::default() };
    while let Some(chunk) = reader.next() {
        let place = reader.read_position();
        tail.push(chunk?, place);
    }
    Ok(tail.finish())
}

/// Chunks, of which the first are dropped when there are too many bytes.
#[derive(Default)]
struct TailBuffer {
    bytes_max: usize,
    bytes: usize,
    /// How many bytes of output precede the first chunk; `None` before there is one.
    position: Option<u64>,
    chunks: VecDeque<(Chunk, ReadPosition)>,
}

impl TailBuffer {
    fn push(&mut self, chunk: Chunk, place: ReadPosition) {
        let length = chunk.data.len();
        // Marks are messages from Windlass, such as a note about a gap; they do not count as
        // output.
        let output = if chunk.stream == Stream::Mark { 0 } else { length as u64 };
        self.position.get_or_insert(place.bytes.saturating_sub(output));
        self.bytes += length;
        self.chunks.push_back((chunk, place));
        while let Some((first, place)) = self.chunks.front()
            && self.bytes - first.data.len() >= self.bytes_max
        {
            self.bytes -= first.data.len();
            self.position = Some(place.bytes);
            self.chunks.pop_front();
        }
    }

    fn finish(mut self) -> Tail {
        let excess = self.bytes.saturating_sub(self.bytes_max);
        if let Some((first, place)) = self.chunks.front_mut() {
            match first.stream {
                Stream::Mark if excess > 0 => {
                    self.position = Some(place.bytes);
                    self.chunks.pop_front();
                }
                _ => {
                    first.data.drain(..excess);
                    self.position = self.position.map(|position| position + excess as u64);
                }
            }
        }
        Tail { position: self.position.unwrap_or_default(), chunks: self.chunks.into() }
    }
}
