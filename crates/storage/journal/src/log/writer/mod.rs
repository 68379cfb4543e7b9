//! The writer, which performs all writes to the log.
//!
//! Requests that arrive during a sync are written and synced together. The order within a batch is: records,
//! `fdatasync`, mark, and only then the acknowledgements.
//!
//! If a write fails, the writer stores the reason in `failed` and answers all later requests with it. A full
//! disk is not a failure: the writer waits for space. When it stops, it syncs once more, so that the last
//! mark is durable, and releases the lock.

mod space;

use std::sync::mpsc::{Receiver, TryRecvError};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use tokio::sync::{Notify, watch};

use super::disk_full::DiskFullRetry;
use super::error::DiskError;
use super::memory::Memory;
use super::options::Options;
use super::record::{Entry, EntryId};
use super::recover::Files;
use super::segment::{Phase, RECORDS_OFFSET, Segment};
use super::state::{State, Vote};
use crate::Index;

/// Receives the result of a write; the error is the reason, for the operator.
pub(crate) type Callback = Box<dyn FnOnce(Result<(), Arc<str>>) + Send>;

/// A change to be made durable.
pub(crate) enum WriteRequest {
    Append { entries: Vec<Entry>, done: Callback },
    Truncate { from: Index, done: Callback },
    Purge { upto: EntryId, done: Callback },
    Vote { vote: Vote, done: Callback },
    Stop,
}

/// A batch is written once it has reached this size, even if more requests are queued.
const BATCH_BYTES: usize = 16 << 20;

pub(crate) struct Writer {
    options: Options,
    files: Files,
    memory: Arc<Mutex<Memory>>,
    failed: watch::Sender<Option<Arc<str>>>,
    batch: Batch,
    disk_full_retry: Arc<DiskFullRetry>,
    /// A lack of space for the next segment has been logged.
    warned: bool,
    /// The number of requests until space for the next segment is tried again, unless it is needed earlier.
    spare_retry_in: u32,
}

/// Records that will be appended to the last segment together.
#[derive(Default)]
struct Batch {
    bytes: Vec<u8>,
    /// The offset of each record in `bytes`.
    starts: Vec<u32>,
    /// The callbacks of the requests in this batch.
    waiting: Vec<Callback>,
}

impl Writer {
    pub(crate) fn new(
        options: Options,
        files: Files,
        memory: Arc<Mutex<Memory>>,
        failed: watch::Sender<Option<Arc<str>>>,
        disk_full_retry: Arc<DiskFullRetry>,
    ) -> Self {
        Self {
            options,
            files,
            memory,
            failed,
            batch: Batch::default(),
            disk_full_retry,
            warned: false,
            spare_retry_in: 0,
        }
    }

    pub(crate) fn run(mut self, requests: Receiver<WriteRequest>) {
        while let Ok(request) = requests.recv() {
            if !self.process_queued(request, &requests) {
                break;
            }
        }
        self.stop();
    }

    /// Like `run`, as a task for simulations. `wakeup` is notified after each request that is sent.
    pub(crate) async fn run_in_place(
        mut self,
        requests: Receiver<WriteRequest>,
        wakeup: Arc<Notify>,
    ) {
        loop {
            wakeup.notified().await;
            tokio::time::sleep(self.options.disk.delay()).await;
            if let Ok(request) = requests.try_recv()
                && !self.process_queued(request, &requests)
            {
                return self.stop();
            }
        }
    }

    /// Processes the request and all that are queued after it. Returns false if the writer has to stop.
    fn process_queued(&mut self, first: WriteRequest, requests: &Receiver<WriteRequest>) -> bool {
        let mut request = first;
        loop {
            if matches!(request, WriteRequest::Stop) {
                return false;
            }
            self.process(request);
            match requests.try_recv() {
                Ok(next) => request = next,
                Err(TryRecvError::Empty | TryRecvError::Disconnected) => break,
            }
        }
        self.run_and_answer(Self::flush);
        true
    }

    fn process(&mut self, request: WriteRequest) {
        match request {
            WriteRequest::Append { entries, done } => {
                self.batch.waiting.push(done);
                self.run_unless_failed(|writer| writer.append(&entries));
                if self.batch.bytes.len() >= BATCH_BYTES {
                    self.run_and_answer(Self::flush);
                }
            }
            WriteRequest::Truncate { from, done } => {
                self.run_unbatched(done, |writer| writer.truncate(from))
            }
            WriteRequest::Purge { upto, done } => {
                self.run_unbatched(done, |writer| writer.purge(upto))
            }
            WriteRequest::Vote { vote, done } => {
                self.run_unbatched(done, |writer| writer.vote(vote))
            }
            WriteRequest::Stop => {}
        }
    }

    /// Runs a request that cannot be batched, after flushing everything before it.
    fn run_unbatched(
        &mut self,
        done: Callback,
        work: impl FnOnce(&mut Self) -> Result<(), DiskError>,
    ) {
        self.run_and_answer(Self::flush);
        self.batch.waiting.push(done);
        self.run_and_answer(work);
    }

    /// Runs the work and reports the result to all waiting callbacks.
    fn run_and_answer(&mut self, work: impl FnOnce(&mut Self) -> Result<(), DiskError>) {
        self.run_unless_failed(work);
        let failed = self.failed.borrow().clone();
        for done in self.batch.waiting.drain(..) {
            done(failed.clone().map_or(Ok(()), Err));
        }
        self.ensure_spare();
    }

    /// Runs the work, unless an earlier write has failed.
    fn run_unless_failed(&mut self, work: impl FnOnce(&mut Self) -> Result<(), DiskError>) {
        if self.failed.borrow().is_some() {
            return;
        }
        if let Err(error) = work(self) {
            fail(&self.failed, error.reason().into());
        }
    }

    fn append(&mut self, entries: &[Entry]) -> Result<(), DiskError> {
        let committed = self.memory().positions().committed;
        for entry in entries {
            let last = self.last();
            let end = last.mark.end + self.batch.bytes.len() as u64;
            let elsewhere = last.mark.next + self.batch.starts.len() as u64 != entry.id.index;
            if elsewhere || end + entry.size() > last.capacity {
                self.flush()?;
                self.rotate(entry)?;
            }
            self.batch.starts.push(self.batch.bytes.len() as u32);
            entry.encode(committed, &mut self.batch.bytes);
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), DiskError> {
        if self.batch.starts.is_empty() {
            return Ok(());
        }
        self.retry_while_full(Self::write_batch)
    }

    fn write_batch(&mut self) -> Result<(), DiskError> {
        let disk = self.options.disk.clone();
        let Batch { bytes, starts, .. } = &mut self.batch;
        let last = self.files.segments.last_mut().expect("a log has a segment");
        let begin = last.mark.end;
        let from = last.mark.next;
        disk.write(&last.file, &last.path, bytes, begin)?;
        let begun = Instant::now();
        last.sync(&disk)?;
        self.options.sync_observer.observe(begun.elapsed());
        let end = begin + bytes.len() as u64;
        last.set_mark(&disk, end, from + starts.len() as u64, Phase::Active)?;
        for start in starts.iter_mut() {
            *start += begin as u32;
        }
        self.memory.lock().expect("no holder of the lock panics").mark_written(from, starts, end);
        bytes.clear();
        bytes.shrink_to(BATCH_BYTES);
        starts.clear();
        Ok(())
    }

    fn truncate(&mut self, from: Index) -> Result<(), DiskError> {
        if self.last().mark.next <= from {
            return Ok(());
        }
        // Move the mark back first: then a crash from here on looks like an interrupted truncation, and not
        // like damage.
        let next = self.files.segments.partition_point(|segment| segment.first <= from);
        let keep = next.max(1);
        let from = from.max(self.files.segments[keep - 1].first);
        let end = self.memory().offset(from).expect("written entries have an offset");
        self.mark(keep - 1, end, from, Phase::Truncating)?;
        while self.files.segments.len() > keep {
            let removed = self.files.segments.pop().expect("the loop condition was checked");
            self.options.disk.remove(&removed.path)?;
            self.memory().drop_last_segment();
        }
        self.retry_while_full(Self::sync_dir)?;
        self.memory().truncate_offsets(from);
        self.retry_while_full(|writer| {
            let disk = &writer.options.disk;
            let segment = writer.last();
            disk.wipe(&segment.file, &segment.path, end, segment.capacity)?;
            segment.sync(disk)
        })?;
        self.mark(keep - 1, end, from, Phase::Active)
    }

    fn purge(&mut self, upto: EntryId) -> Result<(), DiskError> {
        if self.files.state.purged.is_some_and(|purged| purged.index >= upto.index) {
            return Ok(());
        }
        // Save the purge point first: then a crash from here on looks like an interrupted purge, and not like
        // missing segments.
        if !self.save_purged(upto)? {
            return Ok(());
        }
        self.memory().set_purged(upto);
        if self.last().mark.next <= upto.index {
            self.retry_while_full(|writer| writer.begin_segment(upto.index + 1, RECORDS_OFFSET))?;
        }
        let begins = |segment: &Segment| segment.first <= upto.index + 1;
        let purged = self.files.segments.iter().filter(|segment| begins(segment)).count();
        // The files are deleted later, when nothing waits for it: by `Log::remove_purged_files`, or when the
        // log is opened again.
        for _segment in self.files.segments.drain(..purged.saturating_sub(1)) {
            self.memory.lock().expect("no holder of the lock panics").retire_first_segment();
        }
        Ok(())
    }

    /// Makes the purge point durable. Returns false if the disk is too full even for that; then nothing is
    /// purged.
    ///
    /// Purging frees space, so on a full disk the space reserved for the next segment is given up for it.
    fn save_purged(&mut self, upto: EntryId) -> Result<bool, DiskError> {
        let state = State { purged: Some(upto), ..self.files.state };
        let mut saved = state.save(&self.options.disk, &self.options.dir);
        if saved.as_ref().is_err_and(DiskError::is_full) && self.release_spare()? {
            saved = state.save(&self.options.disk, &self.options.dir);
        }
        match saved {
            Ok(()) => {
                self.files.state = state;
                Ok(true)
            }
            Err(error) if error.is_full() => {
                let reason = error.reason();
                tracing::warn!(%reason, "the journal's log is not trimmed");
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// The group cannot continue without the vote, so on a full disk the space reserved for the next segment
    /// is given up for it.
    fn vote(&mut self, vote: Vote) -> Result<(), DiskError> {
        self.retry_while_full(|writer| match writer.save_vote(vote) {
            Err(error) if error.is_full() && writer.release_spare()? => writer.save_vote(vote),
            kept => kept,
        })
    }

    fn save_vote(&mut self, vote: Vote) -> Result<(), DiskError> {
        self.files.state.vote = Some(vote);
        self.files.state.save(&self.options.disk, &self.options.dir)?;
        self.memory().set_vote(vote);
        Ok(())
    }

    fn stop(mut self) {
        self.run_and_answer(Self::flush);
        self.run_unless_failed(|writer| writer.last().sync(&writer.options.disk));
    }

    fn last(&self) -> &Segment {
        self.files.segments.last().expect("a log has a segment")
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().expect("no holder of the lock panics")
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if std::thread::panicking() {
            fail(&self.failed, "the journal's writer has panicked".into());
        }
    }
}

/// Records a failure. The first one is kept.
pub(super) fn fail(failed: &watch::Sender<Option<Arc<str>>>, reason: Arc<str>) {
    failed.send_if_modified(|now| {
        let is_first = now.is_none();
        if is_first {
            tracing::error!(%reason, "the journal has failed");
            *now = Some(reason);
        }
        is_first
    });
}
