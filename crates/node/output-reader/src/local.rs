//! Reads output stored on this node. The extents of finished attempts are listed in their end
//! frames, those of active ones are reported by the supervisor.
//!
//! A slow reader only delays itself: output it has not read stays on disk.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Attempt;
use proto::supervisor::Extent;
use segments::{Merge, ReadPosition, Skipped, Store};
use tokio::sync::mpsc;

use crate::chunk::{Chunk, Piece, PositionedChunk, Streams};
use crate::grep::{Pattern, Sieve};
use crate::live::{Follower, LiveOutput, NewOutput};
use crate::reader::{OutputReader, ReadError};
use crate::request::{EndedAttempt, OutputIndex, ReadRequest};

/// Number of pieces buffered between the disk and a reader.
const PIECES_MAX: usize = 1;
/// Maximum number of chunks, and of frames including skipped ones, per call on a blocking thread.
const CHUNKS_AT_ONCE: usize = 16;
const FRAMES_AT_ONCE: usize = 256;
/// Size at which a piece is complete. The last chunk may exceed it.
const PIECE_BYTES: usize = 32 << 10;

/// Shown in place of output whose records in history are damaged.
const DAMAGED: &str = "history is damaged there: the output of this element, and perhaps of some that follow, cannot be found";

/// Shown in place of output of an attempt whose node was lost before it reported the end.
const GIVEN_UP: &str =
    "its node was marked as lost while it ran, and the location of its output is unknown";

/// The output stored on this node.
#[derive(Clone)]
pub struct LocalOutput {
    /// The files.
    pub store: Arc<Store>,
    /// What running attempts have written so far.
    pub live: Arc<LiveOutput>,
}

/// Where output of an attempt is stored.
enum Location {
    /// In these extents.
    Extents(Vec<Extent>),
    /// In these extents, recovered after the attempt's supervisor was killed.
    Lost(Vec<Extent>),
    /// Unknown, for this reason.
    Unlisted(String),
}

/// Output locations by attempt.
type Locations = BTreeMap<Attempt, Location>;

impl LocalOutput {
    /// Starts to read. It follows the active attempts from the moment of the call.
    pub(crate) fn read(&self, request: ReadRequest) -> OutputReader {
        let (sender, pieces) = mpsc::channel(PIECES_MAX);
        let (live, follower) =
            (!request.live.is_empty()).then(|| self.live.follow(request.run)).unzip();
        let reader = LocalReader {
            local: self.clone(),
            progress: Some(Progress {
                merge: Merge::default(),
                sieve: Pattern::parse(&request.grep).ok().flatten().map(Sieve::new),
                skipped: BTreeMap::new(),
            }),
            request,
            follower,
            sender: sender.clone(),
            caught_up_reported: false,
        };
        // The task ends when its reader is dropped.
        background::Isolated.spawn("local output", async move {
            if let Err(error) = reader.run(live.unwrap_or_default()).await {
                let _ = sender.send(Err(error)).await; // The reader may have been dropped.
            }
        });
        OutputReader::new(pieces)
    }
}

struct LocalReader {
    local: LocalOutput,
    request: ReadRequest,
    follower: Option<Arc<Follower>>,
    /// `None` while it is in use on a blocking thread.
    progress: Option<Progress>,
    sender: mpsc::Sender<Result<Piece, ReadError>>,
    /// The reader has been told that it is caught up.
    caught_up_reported: bool,
}

/// How far a reader has got.
struct Progress {
    merge: Merge,
    sieve: Option<Sieve>,
    /// What was left out of the attempts whose first chunk has not been read yet.
    skipped: BTreeMap<Attempt, Skipped>,
}

impl LocalReader {
    /// `live` is what the active attempts had written when the follower began.
    async fn run(mut self, live: BTreeMap<Attempt, Vec<Extent>>) -> Result<(), ReadError> {
        let live = live.into_iter().filter(|(attempt, _)| self.request.selects(*attempt));
        let live = live.map(|(attempt, extents)| (attempt, Location::Extents(extents))).collect();
        let locations = self.locate_all(live).await?;
        self.read(locations).await?;

        loop {
            let added = self.follower.as_ref().map(|follower| follower.take()).unwrap_or_default();
            let added: Locations = added
                .into_iter()
                .filter(|(attempt, _)| self.request.selects(*attempt))
                .map(|(attempt, output)| (attempt, Location::from(output)))
                .collect();
            if !added.is_empty() {
                self.read(added).await?;
            } else if !self.request.follow {
                return Ok(());
            }
            if self.sender.is_closed() {
                return Ok(());
            }

            self.report_caught_up().await;
            let ready = async {
                match &self.follower {
                    Some(follower) => follower.ready().await,
                    None => std::future::pending().await,
                }
            };
            if self.request.follow {
                tokio::select! {
                    () = ready => {}
                    () = self.sender.closed() => return Ok(()),
                }
            }
        }
    }

    async fn report_caught_up(&mut self) {
        if self.request.follow && !std::mem::replace(&mut self.caught_up_reported, true) {
            let _ = self.sender.send(Ok(Piece { chunks: Vec::new(), caught_up: true })).await;
        }
    }

    /// Adds the output of finished attempts to that of the active ones, and finds where reading
    /// starts in each. That happens on a blocking thread, since it opens files. If the output of one
    /// attempt cannot be found, a mark is shown for it and the others are still read.
    async fn locate_all(&mut self, mut locations: Locations) -> Result<Locations, ReadError> {
        let LocalOutput { store, live } = self.local.clone();
        let ended = std::mem::take(&mut self.request.ended);
        let positions = std::mem::take(&mut self.request.positions);
        let last_bytes = self.request.last_bytes;
        if ended.is_empty() && positions.is_empty() && last_bytes == 0 {
            return Ok(locations);
        }

        let Some(mut progress) = self.progress.take() else { return Ok(locations) };
        let work = move || {
            for (attempt, position) in positions {
                progress.merge.begin_at(&store, attempt, position);
            }
            for ended in &ended {
                locations.extend(locate(&store, &live, ended).map(|found| (ended.attempt, found)));
            }
            for (attempt, location) in &mut locations {
                if let Location::Extents(extents) | Location::Lost(extents) = location {
                    progress.skip(&store, *attempt, extents, last_bytes);
                }
            }
            (progress, locations)
        };
        let (progress, locations) = tokio::task::spawn_blocking(work).await.map_err(panicked)?;
        self.progress = Some(progress);
        Ok(locations)
    }

    /// Reads from these locations and sends the chunks. Only reading happens on a blocking thread:
    /// if those threads also waited for the receiver, slow readers could occupy all of them.
    async fn read(&mut self, mut locations: Locations) -> Result<(), ReadError> {
        if locations.is_empty() {
            return Ok(());
        }
        loop {
            // Room comes first, or a stalled reader would have another piece waiting here.
            let Ok(room) = self.sender.reserve().await else { return Ok(()) };
            let Some(progress) = self.progress.take() else { return Ok(()) };
            let store = self.local.store.clone();
            let streams = self.request.streams;
            let locations = std::mem::take(&mut locations);
            let read = move || read_batch(progress, &store, locations, streams);
            let batch = tokio::task::spawn_blocking(read).await.map_err(panicked)?;
            self.progress = Some(batch.progress);
            if !batch.chunks.is_empty() {
                self.caught_up_reported = false;
                room.send(Ok(Piece { chunks: batch.chunks, caught_up: false }));
            }
            if let Some(why) = batch.failed {
                return Err(ReadError::failed(why));
            }
            if !batch.more || self.sender.is_closed() {
                return Ok(());
            }
        }
    }
}

impl Progress {
    /// Shortens the extents of an attempt to what follows the position of an earlier read, or else to `last_bytes`.
    fn skip(
        &mut self,
        store: &Store,
        attempt: Attempt,
        extents: &mut Vec<Extent>,
        last_bytes: u64,
    ) {
        let position = self.merge.read_position(attempt);
        if position != ReadPosition::default() {
            if let Some(rest) = store.skip_to(attempt, extents, position.bytes) {
                *extents = rest;
            }
        } else if last_bytes > 0
            && let Some((skipped, rest)) = store.skip_to_end(attempt, extents, last_bytes)
        {
            self.merge.begin_at(store, attempt, ReadPosition { bytes: skipped.position, marks: 0 });
            self.skipped.insert(attempt, skipped);
            *extents = rest;
        }
    }
}

fn panicked(error: tokio::task::JoinError) -> ReadError {
    ReadError::failed(error.to_string())
}

impl From<NewOutput> for Location {
    fn from(output: NewOutput) -> Location {
        if output.lost { Location::Lost(output.extents) } else { Location::Extents(output.extents) }
    }
}

/// Where the output of a finished attempt is stored, if it has any.
fn locate(store: &Store, live: &LiveOutput, ended: &EndedAttempt) -> Option<Location> {
    let attempt = ended.attempt;
    let found = match ended.output_index {
        OutputIndex::End(at) => store.ended(at).map(|extents| Some(Location::Extents(extents))),
        OutputIndex::Lost { was_running } => store.lost(attempt).map(|recovered| {
            // If the attempt continued after its node was declared lost, only the node itself knows
            // its output.
            let reported = || live.extents_of(&BTreeSet::from([attempt])).remove(&attempt);
            // Missing output must always be marked.
            let unknown = was_running.then(|| Location::Unlisted(GIVEN_UP.to_owned()));
            recovered.or_else(reported).map(Location::Lost).or(unknown)
        }),
        OutputIndex::Unwritten => {
            Ok(Some(Location::Extents(store.search_extents(attempt, ended.ended_us))))
        }
        OutputIndex::Damaged => Ok(Some(Location::Unlisted(DAMAGED.to_owned()))),
    };
    found.unwrap_or_else(|error| Some(Location::Unlisted(describe(&error))))
}

/// The result of one call on a blocking thread.
struct ReadBatch {
    progress: Progress,
    chunks: Vec<PositionedChunk>,
    more: bool,
    failed: Option<String>,
}

fn read_batch(
    progress: Progress,
    store: &Store,
    locations: Locations,
    streams: Streams,
) -> ReadBatch {
    let mut batch = ReadBatch { progress, chunks: Vec::new(), more: true, failed: None };
    let merge = &mut batch.progress.merge;
    for (attempt, location) in locations {
        match location {
            Location::Extents(extents) => merge.extend(store, attempt, &extents),
            Location::Lost(extents) => merge.lost(store, attempt, &extents),
            Location::Unlisted(why) => merge.unlisted(store, attempt, &why),
        }
    }

    let mut bytes = 0;
    let mut frames = 0;
    while batch.chunks.len() < CHUNKS_AT_ONCE && frames < FRAMES_AT_ONCE && bytes < PIECE_BYTES {
        match batch.progress.merge.next() {
            Some(Ok(chunk)) => {
                frames += 1;
                bytes += batch.add(chunk, streams);
            }
            Some(Err(error)) => {
                batch.failed = Some(describe(&error));
                break;
            }
            None => {
                batch.more = false;
                break;
            }
        }
    }
    batch
}

impl ReadBatch {
    fn add(&mut self, mut chunk: segments::Chunk, streams: Streams) -> usize {
        let position = self.progress.merge.read_position(chunk.attempt);
        let attempt = chunk.attempt;
        let skipped = self.progress.skipped.remove(&attempt);
        let stream = chunk.stream as u8;
        let time_us = chunk.time_us;
        if chunk.stream != segments::Stream::Mark
            && let Some(sieve) = &mut self.progress.sieve
        {
            chunk.data = sieve.pass((attempt, stream), &chunk.data);
        }

        if streams.includes(stream) && !chunk.data.is_empty() {
            let length = chunk.data.len();
            let chunk = Chunk { skipped, ..Chunk::new(attempt, stream, time_us, chunk.data) };
            self.chunks.push(PositionedChunk { chunk, position });
            return length;
        }

        // The chunk is filtered out, but the position must advance. Otherwise output would seem to
        // be missing before the next chunk.
        match self.chunks.last_mut() {
            Some(last) if last.chunk.attempt == attempt && last.chunk.data.is_empty() => {
                last.position = position;
            }
            _ => {
                let chunk = Chunk { skipped, ..Chunk::new(attempt, stream, time_us, Vec::new()) };
                self.chunks.push(PositionedChunk { chunk, position });
            }
        }
        0
    }
}

pub(crate) fn describe(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    }
}
