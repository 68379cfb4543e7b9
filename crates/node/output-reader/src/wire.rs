//! Conversion of output requests and chunks to and from messages.
//!
//! Messages of other nodes are not trusted: invalid parts, such as chunks of another run, are
//! ignored.

use model::{Attempt, OutputRef, RangeSet, RunId};
use proto::job;
use proto::session::{
    EndedOutput, IndexRange, Output, OutputChunk, OutputEnd, OutputPosition, OutputRequest,
    OutputStreams, SkippedOutput, TaskElements,
};
use segments::{ReadPosition, Skipped};

use crate::chunk::{Chunk, Piece, PositionedChunk, Streams};
use crate::reader::ReadError;
use crate::request::{EndedAttempt, LISTED_MAX, OutputIndex, ReadRequest};

/// Maximum number of attempts listed in one message of a session.
const ENTRIES_MAX: usize = 4096;

impl ReadRequest {
    /// The request as a sequence of messages of limited size, for a session.
    pub(crate) fn to_messages(&self) -> Vec<OutputRequest> {
        self.split(ENTRIES_MAX)
    }

    /// The request as a single message.
    pub(crate) fn to_message(&self) -> OutputRequest {
        self.split(usize::MAX).pop().unwrap_or_default()
    }

    /// The request without its lists of finished attempts and positions.
    fn first_message(&self) -> OutputRequest {
        let range = |range: std::ops::RangeInclusive<u32>| IndexRange {
            first: *range.start(),
            last: *range.end(),
        };
        let mut first = OutputRequest {
            run: self.run.0,
            live: (self.live.iter())
                .map(|(task, all)| TaskElements {
                    task: *task,
                    indices: all.ranges().map(range).collect(),
                })
                .collect(),
            attempt: self.attempt.unwrap_or(0),
            follow: self.follow,
            grep: self.grep.clone(),
            last_bytes: self.last_bytes,
            ..OutputRequest::default()
        };
        first.set_streams(self.streams.into());
        first
    }

    fn split(&self, entries_max: usize) -> Vec<OutputRequest> {
        let mut messages = vec![self.first_message()];
        let index_with_room = |messages: &mut Vec<OutputRequest>| {
            let full =
                |last: &&mut OutputRequest| last.ended.len() + last.places.len() >= entries_max;
            if let Some(last) = messages.last_mut().filter(full) {
                last.more = true;
                messages.push(OutputRequest { run: self.run.0, ..OutputRequest::default() });
            }
            messages.len() - 1
        };

        for ended in &self.ended {
            let at = match ended.output_index {
                OutputIndex::End(at) => {
                    Some(job::OutputRef { segment: at.segment, offset: at.offset })
                }
                OutputIndex::Lost { .. } => None,
                // Only this node knows about these: a reader marks unwritten output by itself, and
                // damaged records are its own.
                OutputIndex::Unwritten | OutputIndex::Damaged => continue,
            };
            let to = index_with_room(&mut messages);
            messages[to].ended.push(EndedOutput {
                attempt: Some(ended.attempt.into()),
                at,
                was_running: ended.output_index == OutputIndex::Lost { was_running: true },
            });
        }

        for (attempt, position) in &self.positions {
            let to = index_with_room(&mut messages);
            let ReadPosition { bytes, marks } = *position;
            let attempt = Some((*attempt).into());
            messages[to].places.push(OutputPosition { attempt, bytes, marks });
        }
        messages
    }

    /// Starts with the first message of a request.
    pub(crate) fn begin(message: OutputRequest) -> ReadRequest {
        let mut request = ReadRequest {
            run: RunId(message.run),
            attempt: Some(message.attempt).filter(|number| *number > 0),
            streams: message.streams().into(),
            follow: message.follow,
            grep: message.grep.clone(),
            last_bytes: message.last_bytes,
            ..ReadRequest::default()
        };
        for elements in &message.live {
            let all: &mut RangeSet = request.live.entry(elements.task).or_default();
            for range in &elements.indices {
                all.insert_range(range.first..=range.last);
            }
        }
        request.add(message);
        request
    }

    /// Adds another message of the same request.
    pub(crate) fn add(&mut self, message: OutputRequest) {
        for one in message.ended {
            let Some(attempt) = one.attempt.map(Attempt::from) else { continue };
            let at = one.at.map(|at| OutputRef { segment: at.segment, offset: at.offset });
            let output_index =
                at.map_or(OutputIndex::Lost { was_running: one.was_running }, OutputIndex::End);
            if attempt.element.run == self.run {
                self.ended.push(EndedAttempt {
                    attempt,
                    output_index,
                    bytes: 0,
                    started_us: 0,
                    ended_us: 0,
                    remote_id: None,
                });
            }
        }
        for one in message.places {
            if let Some(attempt) = one.attempt {
                let position = ReadPosition { bytes: one.bytes, marks: one.marks };
                self.positions.insert(attempt.into(), position);
            }
        }
    }

    /// Whether it lists too many attempts for one read.
    pub(crate) fn is_too_long(&self) -> bool {
        // There is a position for each finished attempt and for some of the active ones.
        self.ended.len() > LISTED_MAX || self.positions.len() > 2 * LISTED_MAX
    }
}

impl From<Streams> for OutputStreams {
    fn from(streams: Streams) -> OutputStreams {
        match streams {
            Streams::Both => OutputStreams::Both,
            Streams::Stdout => OutputStreams::Stdout,
            Streams::Stderr => OutputStreams::Stderr,
        }
    }
}

impl From<OutputStreams> for Streams {
    fn from(streams: OutputStreams) -> Streams {
        match streams {
            OutputStreams::Both => Streams::Both,
            OutputStreams::Stdout => Streams::Stdout,
            OutputStreams::Stderr => Streams::Stderr,
        }
    }
}

/// Encodes a piece, or the end of a read.
pub(crate) fn output(number: u64, piece: Option<Result<Piece, ReadError>>) -> Output {
    match piece {
        Some(Ok(piece)) => Output {
            number,
            chunks: piece.chunks.into_iter().map(|positioned| chunk(positioned, true)).collect(),
            caught_up: piece.caught_up,
            end: None,
        },
        Some(Err(ReadError { why, retry })) => {
            Output { number, end: Some(OutputEnd { why, retry }), ..Output::default() }
        }
        None => Output { number, end: Some(OutputEnd::default()), ..Output::default() },
    }
}

/// Encodes a chunk.
pub(crate) fn chunk(positioned: PositionedChunk, with_attempt: bool) -> OutputChunk {
    let PositionedChunk { chunk, position } = positioned;
    OutputChunk {
        attempt: with_attempt.then(|| chunk.attempt.into()),
        stream: u32::from(chunk.stream),
        time_us: chunk.time_us,
        data: chunk.data,
        bytes: position.bytes,
        marks: position.marks,
        skipped: chunk.skipped.map(|Skipped { position, stdout_bytes, stderr_bytes }| {
            SkippedOutput { position, stdout_bytes, stderr_bytes }
        }),
    }
}

/// Decodes a message: an optional piece of this run, and the end if it is the last message.
pub(crate) fn piece(run: RunId, output: Output) -> (Option<Piece>, Option<Result<(), ReadError>>) {
    let chunks: Vec<PositionedChunk> = (output.chunks.into_iter())
        .filter_map(|message| {
            let attempt = Attempt::from(message.attempt?);
            (attempt.element.run == run).then(|| positioned(attempt, message)).flatten()
        })
        .collect();
    let end = output.end.map(|end| {
        if end.why.is_empty() { Ok(()) } else { Err(ReadError { why: end.why, retry: end.retry }) }
    });
    let piece = Piece { chunks, caught_up: output.caught_up };
    (Some(piece).filter(|piece| !piece.chunks.is_empty() || piece.caught_up), end)
}

/// Decodes a chunk.
pub(crate) fn positioned(attempt: Attempt, message: OutputChunk) -> Option<PositionedChunk> {
    let stream = u8::try_from(message.stream).ok().filter(|stream| (1..=3).contains(stream))?;
    let mut chunk = Chunk::new(attempt, stream, message.time_us, message.data);
    chunk.skipped =
        message.skipped.map(|SkippedOutput { position, stdout_bytes, stderr_bytes }| Skipped {
            position,
            stdout_bytes,
            stderr_bytes,
        });
    Some(PositionedChunk {
        chunk,
        position: ReadPosition { bytes: message.bytes, marks: message.marks },
    })
}
