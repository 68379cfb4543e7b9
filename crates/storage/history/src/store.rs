//! The history itself: facts in memory, and in parts on disk.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::TickRecord;

use crate::audit::{Change, ChangeFilter};
use crate::catalog::Catalog;
use crate::deleted::DeletedRuns;
use crate::error::{failed, open_failed};
use crate::fact::Fact;
use crate::incoming::adopt_incoming;
use crate::ledger::TickFilter;
use crate::log::{Log, LogPage, Position, Record, RecordsAfter};
use crate::maintain::Maintenance;
use crate::marks::Mark;
use crate::memory;
use crate::needed::{Needed, NeededRuns};
use crate::part::{Flushes, Writer};
use crate::retention::Settings;
use crate::{Error, OpenError};

/// Internal entries that the journal may have before the first one with facts.
const OWN_ENTRIES_MAX: u64 = 64;
/// The temporary name of a flushed part.
const FLUSH: &str = "flush.tmp";

/// The history of a node. All methods may be called from any thread.
pub struct History {
    pub(crate) catalog: Catalog,
    /// The maintenance, whose lock is required to change files.
    pub(crate) maintenance: Mutex<Maintenance>,
    pub(crate) audit: Log<Change>,
    pub(crate) ledger: Log<TickRecord>,
    /// Files from another node are still expected.
    pub(crate) copy_pending: AtomicBool,
    pub(crate) needed: Needed,
    /// The purges up to this journal entry were completed before the start.
    pub(crate) purged_through: u64,
}

/// How much is waiting to be written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pending {
    /// The number of facts.
    pub facts: usize,
    /// Their approximate size in memory, in bytes.
    pub bytes: usize,
}

impl History {
    /// Opens the history in `dir`, or creates an empty one. Damage is logged, and undamaged data
    /// remains available.
    pub fn open(dir: &Path, settings: Settings) -> Result<History, OpenError> {
        adopt_incoming(dir)?;
        fs::create_dir_all(dir).map_err(open_failed("create", dir))?;
        let catalog = Catalog::open(dir)?;
        let deleted = DeletedRuns::open(dir).map_err(open_failed("open", dir))?;
        catalog.set_deleted(&deleted.runs);
        let audit = Log::open(dir.join(Change::NAME));
        let ledger = Log::open(dir.join(TickRecord::NAME));
        Ok(History {
            catalog,
            maintenance: Mutex::new(Maintenance::new(deleted, settings)),
            audit: audit.map_err(open_failed("open the audit in", dir))?,
            ledger: ledger.map_err(open_failed("open the ledger in", dir))?,
            copy_pending: AtomicBool::new(false),
            needed: Needed::default(),
            purged_through: Mark::PURGED.read(dir),
        })
    }

    /// From now on, purges and retention leave the runs that `needed` names, as they do the sources of
    /// the reruns in history. The disk limit takes those runs last, and a source never before its rerun.
    pub fn spare(&self, needed: Arc<dyn NeededRuns>) {
        self.needed.set(needed);
    }

    /// While this is set, only purges delete runs. It is for a node that may not know all needed ones.
    pub fn pause_retention(&self, is_paused: bool) {
        self.needed.set_outdated(is_paused);
    }

    /// The journal entry up to which all facts survive a crash; 0 if there are none. Everything
    /// after it must be added again; some of it may be present already, if a file in the middle was
    /// lost.
    pub fn durable_index(&self) -> u64 {
        self.catalog
            .read()
            .durable
            .iter()
            .next()
            .filter(|(first, _)| *first <= 1)
            .map_or(0, |(_, last)| last)
    }

    /// The last journal entry that was added or is on disk.
    pub(crate) fn last(&self) -> u64 {
        let inner = self.catalog.read();
        inner.last_added.unwrap_or_default().max(inner.durable.last().unwrap_or_default())
    }

    /// Whether the facts of a journal entry are missing. A replayed entry is therefore not stored
    /// twice, and lost facts are restored.
    pub fn is_missing(&self, index: u64) -> bool {
        self.catalog.read().is_missing(index)
    }

    /// Adds the facts of journal entries, each with its index, in order. Readers see them
    /// immediately. Entries that are already present are skipped; omitted indices are entries
    /// without facts.
    pub fn add(&self, entries: impl IntoIterator<Item = (u64, Vec<Fact>)>) {
        let mut inner = self.catalog.write();
        for (index, facts) in entries {
            // Entries before the first one were flushed before the journal was trimmed.
            let first = match (inner.last_added, inner.durable.last().unwrap_or(0)) {
                (Some(last_added), _) => last_added + 1,
                (None, durable) => {
                    self.warn_of_gap(durable, index);
                    index.min(durable + 1)
                }
            };
            inner.last_added = Some(index);
            if !inner.is_missing(index) {
                continue;
            }

            inner.active.cover.insert_range(first, index);
            let mut changes = Vec::new();
            let mut ticks = Vec::new();
            for fact in facts {
                if let Fact::Run(run) = &fact
                    && !inner.deleted.contains(run.head.run.0)
                {
                    inner.sources.add(&run.head);
                }
                match fact {
                    Fact::Change(change) => changes.push(*change),
                    Fact::Tick(tick) => ticks.push(*tick),
                    fact => inner.active.add(fact),
                }
            }

            if !changes.is_empty() {
                self.audit.add(index, changes);
            }
            if !ticks.is_empty() {
                self.ledger.add(index, ticks);
            }
        }
    }

    /// Logs an error if the journal begins after the end of history: the facts in between are lost.
    fn warn_of_gap(&self, durable: u64, first: u64) {
        if first > durable.saturating_add(OWN_ENTRIES_MAX) {
            tracing::error!(
                dir = %self.catalog.dir.display(),
                "history lacks what ended from entry {durable} of the journal to {first}: its files are gone, and so are the entries; a copy of its directory would have them"
            );
        }
    }

    /// What is waiting to be written.
    pub fn pending(&self) -> Pending {
        let inner = self.catalog.read();
        let frozen = inner.frozen.as_deref();
        Pending {
            facts: inner.active.facts + frozen.map_or(0, |memory| memory.facts),
            bytes: inner.active.bytes
                + frozen.map_or(0, |memory| memory.bytes)
                + self.audit.pending()
                + self.ledger.pending(),
        }
    }

    /// Writes all facts durably and advances the durable index. After an error the facts are still
    /// in memory, and the flush can be retried.
    pub fn flush(&self) -> Result<(), Error> {
        let _lock = self.maintenance();
        // First retry what an earlier flush could not write. The changes of an entry are written
        // before its facts, because the part marks the whole entry as durable.
        self.flush_logs().map_err(failed(&self.catalog.dir))?;
        self.flush_frozen().map_err(failed(&self.catalog.dir))?;
        {
            let mut inner = self.catalog.write();
            if inner.active.cover.is_empty() {
                return Ok(());
            }
            inner.frozen = Some(Arc::new(std::mem::take(&mut inner.active)));
        }
        self.flush_logs().map_err(failed(&self.catalog.dir))?;
        self.flush_frozen().map_err(failed(&self.catalog.dir))
    }

    fn flush_logs(&self) -> io::Result<()> {
        self.audit.flush()?;
        self.ledger.flush()
    }

    fn flush_frozen(&self) -> io::Result<()> {
        let (frozen, number) = {
            let inner = self.catalog.read();
            let Some(frozen) = inner.frozen.clone() else { return Ok(()) };
            (frozen, inner.parts.last().map_or(0, |part| part.flushes.last) + 1)
        };
        let (parts, deleted) = self.catalog.parts_and_deleted();
        let cover = frozen.cover.clone();
        let mut writer = Writer::begin(&self.catalog.dir, FLUSH, cover, &parts, deleted)?;
        memory::write_all(&frozen, &mut writer)?;
        let part = Arc::new(writer.finish(Flushes { first: number, last: number })?);
        let mut inner = self.catalog.write();
        inner.durable.extend(&part.cover);
        Arc::make_mut(&mut inner.parts).push(part);
        inner.frozen = None;
        Ok(())
    }

    /// Does some of the background work, for a few milliseconds; returns whether there is more: small
    /// parts are merged, old runs deleted, and their space is reclaimed. `now_ms` is the current
    /// time in Unix milliseconds.
    pub fn maintain(&self, now_ms: u64) -> Result<bool, Error> {
        self.catalog.read().parts.iter().for_each(|part| part.forget_neighbors());
        self.audit.set_time(now_ms);
        self.ledger.set_time(now_ms);

        let mut maintenance = self.maintenance();
        if self.ledger.collect_keys() || self.audit.collect_keys() {
            return Ok(true);
        }
        let more = maintenance.step(&self.catalog, &self.needed, now_ms);
        more.map_err(failed(&self.catalog.dir))
    }

    /// At most `limit` matching changes before this position, latest first.
    pub fn changes(
        &self,
        filter: &ChangeFilter,
        before: Option<Position>,
        limit: usize,
    ) -> LogPage<Change> {
        self.audit.page(filter, before, limit)
    }

    /// Whether runs that ended at `since_ms` or later are known to be missing: because they have been
    /// deleted, a restore has left them behind, or this node lacks files of another.
    pub fn has_gaps_since(&self, since_ms: u64) -> bool {
        let deleted_until_ms = Mark::DELETED_UNTIL.read(&self.catalog.dir);
        deleted_until_ms > since_ms
            || self.is_copy_pending()
            || self.is_incomplete()
            || self.is_restored_since(since_ms)
    }

    fn is_restored_since(&self, since_ms: u64) -> bool {
        let restores = ChangeFilter { since_ms, actor: None, action: Some("restore".to_owned()) };
        let mut page = self.changes(&restores, None, 1);
        while page.records.is_empty() && page.next.is_some() {
            page = self.changes(&restores, page.next, 1);
        }
        !page.records.is_empty()
    }

    /// At most `limit` matching entries of the ledger before this position, latest first.
    pub fn ticks(
        &self,
        filter: &TickFilter,
        before: Option<Position>,
        limit: usize,
    ) -> LogPage<TickRecord> {
        self.ledger.page(filter, before, limit)
    }

    /// The same for the ticks of all jobs that did not run, and were decided at `since_ms` or later.
    pub fn missed_ticks(
        &self,
        since_ms: u64,
        before: Option<Position>,
        limit: usize,
    ) -> LogPage<TickRecord> {
        self.ledger.page(&crate::ledger::MissedSince(since_ms), before, limit)
    }

    /// Changes after `after`, earliest first, in whole journal entries, until there are at least
    /// `limit`. If the changes right after it have already been removed, the error is the lowest
    /// index to continue after.
    pub fn changes_after(
        &self,
        filter: &ChangeFilter,
        after: u64,
        limit: usize,
    ) -> Result<RecordsAfter<Change>, u64> {
        self.audit.after(filter, after, limit)
    }

    /// The approximate size on disk, in bytes.
    pub fn disk_bytes(&self) -> u64 {
        self.catalog.disk_bytes()
    }

    /// The approximate bytes on disk of each owner's ended runs. This may read from the disk.
    pub fn bytes_by_owner(&self) -> BTreeMap<String, u64> {
        self.catalog.bytes_by_owner()
    }

    /// How many blocks have been read from the current files, which measures the cost of a query.
    pub fn blocks_read(&self) -> u64 {
        self.catalog.read().parts.iter().map(|part| part.blocks_read.load(Ordering::Relaxed)).sum()
    }

    pub(crate) fn maintenance(&self) -> MutexGuard<'_, Maintenance> {
        self.maintenance.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
