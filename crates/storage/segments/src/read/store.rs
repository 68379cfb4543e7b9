//! The output of a node as a whole: the entry point for everything that reads or removes some of it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use model::{Attempt, Outcome, OutputRef};
use proto::supervisor::Extent;

use super::blocks::BlockCache;
use super::cursor::Cursor;
use super::ends::{self, FoundEnd};
use super::error::{ReadError, SaveError};
use super::evict::ByOwner;
use super::feed::{self, Portion, PortionLimit};
use super::file_groups::{self, FileGroup};
use super::owners::FindOwners;
use super::prune::{self, Limits, PruneResult, PruneState};
use super::reader::AttemptReader;
use super::skip::{self, Skipped};
use super::tail::{self, Tail};
use super::{lost, missing_end, recover};
use crate::space::{DiskSpace, SpaceShortage};

/// What was found of the attempts of a killed supervisor.
#[derive(Debug, Default)]
pub struct Recovered {
    /// The outcomes of attempts whose ends were written.
    pub ends: BTreeMap<Attempt, Outcome>,
    /// The extents of the others, if they have any output.
    pub lost: BTreeMap<Attempt, Vec<Extent>>,
    /// The first error while storing the lists of [`Recovered::lost`].
    pub save_error: Option<SaveError>,
}

/// The output of a node. Cheap to clone; clones share a small cache.
#[derive(Clone)]
pub struct Store {
    blocks: Arc<BlockCache>,
    /// Locked while files are removed.
    prune_state: Arc<Mutex<PruneState>>,
}

impl Store {
    /// The store in this directory, which need not exist yet.
    pub fn open(dir: impl Into<PathBuf>) -> Store {
        Store { blocks: Arc::new(BlockCache::new(dir.into())), prune_state: Arc::default() }
    }

    /// The extents of an ended attempt, from its end frame. If that frame could not be written, the
    /// segments are searched.
    pub fn ended(&self, at: OutputRef) -> Result<Vec<Extent>, ReadError> {
        recover::end_at(self.blocks.dir(), at)
    }

    /// Searches for the extents of an attempt of which only the time of its end is known, in Unix
    /// microseconds.
    pub fn search_extents(&self, attempt: Attempt, ended_us: u64) -> Vec<Extent> {
        missing_end::search_by_time(self.blocks.dir(), attempt, ended_us)
    }

    /// Reads an attempt's output from its beginning, given all its extents. For a live attempt,
    /// [`AttemptReader::extend`] adds more.
    pub fn read(&self, attempt: Attempt, extents: &[Extent]) -> AttemptReader {
        AttemptReader::new(Arc::clone(&self.blocks), attempt, extents)
    }

    /// Shortens an attempt's extents to about their last `last_bytes`, and tells what that leaves out. A reader has to
    /// begin at that position. `None` if nothing can be left out.
    pub fn skip_to_end(
        &self,
        attempt: Attempt,
        extents: &[Extent],
        last_bytes: u64,
    ) -> Option<(Skipped, Vec<Extent>)> {
        skip::to_end(self.blocks.dir(), attempt, extents, last_bytes)
    }

    /// Shortens an attempt's extents to what a reader needs that begins at this position. `None` if it needs all.
    pub fn skip_to(
        &self,
        attempt: Attempt,
        extents: &[Extent],
        position: u64,
    ) -> Option<Vec<Extent>> {
        skip::to_position(self.blocks.dir(), attempt, extents, position)
    }

    /// Searches the last segments of a killed supervisor for the ends of these attempts. Reads at
    /// most 4 segments, and changes nothing.
    pub fn recover(&self, wanted: &BTreeSet<Attempt>) -> BTreeMap<Attempt, Outcome> {
        recover::search(self.blocks.dir(), wanted).ends
    }

    /// As [`Store::recover`], and stores the extents of all attempts without an end for
    /// [`Store::lost`]: those found in the same segments, their own files, and those in `told`,
    /// which the supervisor had reported. Nothing may write output of these attempts any more.
    pub fn take_over(
        &self,
        wanted: &BTreeSet<Attempt>,
        mut told: BTreeMap<Attempt, Vec<Extent>>,
    ) -> Recovered {
        let dir = self.blocks.dir();
        let mut found = recover::search(dir, wanted);
        let mut remains = Recovered { ends: found.ends, ..Recovered::default() };
        for attempt in wanted.iter().filter(|attempt| !remains.ends.contains_key(attempt)) {
            let mut shared = told.remove(attempt).unwrap_or_default();
            shared.extend(found.output.entry(*attempt).or_default().take());
            let extents = lost::all(dir, *attempt, shared);
            if extents.is_empty() {
                continue;
            }
            if let Err(error) = lost::save(dir, *attempt, &extents) {
                remains.save_error.get_or_insert(error);
            }
            remains.lost.insert(*attempt, extents);
        }
        remains
    }

    /// The extents of an attempt whose supervisor was killed; `None` if no output was found.
    pub fn lost(&self, attempt: Attempt) -> Result<Option<Vec<Extent>>, ReadError> {
        lost::load(self.blocks.dir(), attempt)
    }

    /// The last bytes of an ended attempt's output, at most `bytes_max`.
    pub fn tail(
        &self,
        attempt: Attempt,
        at: OutputRef,
        bytes_max: usize,
    ) -> Result<Tail, ReadError> {
        tail::read(&self.blocks, attempt, &self.ended(at)?, bytes_max)
    }

    /// At most `limit` attempts that have ended with output, from `next` on, which is moved past them.
    pub fn ends(&self, next: &mut OutputRef, limit: usize) -> Vec<FoundEnd> {
        ends::list(self.blocks.dir(), next, limit)
    }

    /// Reads a portion of the output of all attempts, and moves the cursor past it.
    pub fn read_all(&self, cursor: &mut Cursor, limit: PortionLimit) -> Portion {
        feed::read(self.blocks.dir(), cursor, limit)
    }

    /// About how many bytes of files lie beyond the cursor; 0 only if there are none.
    pub fn unread_bytes(&self, cursor: &Cursor) -> io::Result<u64> {
        feed::unread_bytes(self.blocks.dir(), cursor)
    }

    /// All files in the groups that are kept or removed together, the oldest first.
    pub fn file_groups(&self) -> io::Result<Vec<FileGroup>> {
        file_groups::file_groups(self.blocks.dir())
    }

    /// Removes output beyond the limits, the oldest first, at most 64 files per call. If the disk
    /// is short on space, old output is also removed as new output arrives.
    ///
    /// `live` must return true for every attempt that a supervisor may hold, or whose end is not
    /// stored elsewhere: files with their output or end are kept. Do not call this before a
    /// supervisor has reported which attempts it holds.
    pub fn prune(
        &self,
        limits: &Limits,
        live: &dyn Fn(Attempt) -> bool,
    ) -> io::Result<PruneResult> {
        self.prune_for(limits, self.shortage(), live)
    }

    /// As [`Store::prune`], but only the owners who store most lose output for lack of room. While
    /// theirs cannot be removed, the total stays above the limit.
    pub fn prune_by_owner(
        &self,
        limits: &Limits,
        live: &dyn Fn(Attempt) -> bool,
        by_owner: &ByOwner<'_>,
    ) -> io::Result<PruneResult> {
        let shortage = self.shortage();
        // A node that cannot write any more needs room at once, from anybody.
        let is_critical = matches!(shortage, SpaceShortage::Critical(_));
        let by_owner = if is_critical { None } else { Some(by_owner) };
        let mut state = self.prune_state.lock().unwrap_or_else(PoisonError::into_inner);
        prune::prune(self.blocks.dir(), &mut state, limits, shortage, live, by_owner)
    }

    /// About how much disk space the output of each owner takes. A call reads a limited amount, and
    /// what has not been read yet counts under the empty name.
    pub fn bytes_by_owner(&self, find_owners: FindOwners<'_>) -> io::Result<BTreeMap<String, u64>> {
        let mut state = self.prune_state.lock().unwrap_or_else(PoisonError::into_inner);
        let groups = self.file_groups()?;
        state.owners.update(self.blocks.dir(), &groups, find_owners)?;
        Ok(state.owners.total(&groups))
    }

    fn shortage(&self) -> SpaceShortage {
        DiskSpace::of(self.blocks.dir()).map(|space| space.shortage()).unwrap_or_default()
    }

    /// As [`Store::prune`], for a given shortage of disk space.
    pub(crate) fn prune_for(
        &self,
        limits: &Limits,
        shortage: SpaceShortage,
        live: &dyn Fn(Attempt) -> bool,
    ) -> io::Result<PruneResult> {
        let mut state = self.prune_state.lock().unwrap_or_else(PoisonError::into_inner);
        prune::prune(self.blocks.dir(), &mut state, limits, shortage, live, None)
    }

    /// Removes the files that belong only to purged attempts, at most 64 per call. A segment goes
    /// when all attempts in it are purged.
    pub fn purge(&self, purged: &dyn Fn(Attempt) -> bool) -> io::Result<PruneResult> {
        let mut state = self.prune_state.lock().unwrap_or_else(PoisonError::into_inner);
        prune::purge(self.blocks.dir(), &mut state, purged)
    }
}
