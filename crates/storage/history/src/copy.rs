//! Copying the files of history to another node, and replacing the local files by those of another
//! node.
//!
//! A node that starts from another node's snapshot has never seen the entries before it. Their
//! facts are in that node's files, which are copied as a whole: the files do not tell which entry a
//! fact belongs to, so two partial histories cannot be combined.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::PoisonError;
use std::sync::atomic::Ordering;

use crate::error::failed;
use crate::incoming::Incoming;
use crate::store::History;
use crate::{Error, OpenError, deleted, part};

/// An empty file that is there while history lacks what another node may still have.
const INCOMPLETE: &str = "incomplete";

/// A file of history as it was when it was requested; later additions are not included.
#[derive(Debug)]
pub struct HistoryFile {
    /// The name within the history directory.
    pub name: String,
    /// The open file, which stays readable even if history removes it.
    pub file: File,
    /// How many bytes to copy.
    pub bytes: u64,
}

impl History {
    /// The files, if they contain the facts of all entries up to this one; otherwise `None`.
    pub fn files(&self, through: u64) -> Result<Option<Vec<HistoryFile>>, Error> {
        self.flush()?;
        // The lock prevents others from removing files in the meantime.
        let _lock = self.maintenance();
        if self.durable_index() < through || self.is_incomplete() {
            return Ok(None);
        }
        self.open_all().map(Some).map_err(failed(&self.catalog.dir))
    }

    fn open_all(&self) -> io::Result<Vec<HistoryFile>> {
        let parts = self.catalog.read().parts.clone();
        let mut files = Vec::new();
        for part in parts.iter() {
            files.push(open_file(part::format_name(part.flushes), &part.path)?);
        }
        match open_file(deleted::NAME.to_owned(), &self.catalog.dir.join(deleted::NAME)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            deleted => files.push(deleted?),
        }
        for (name, path) in self.audit.paths().into_iter().chain(self.ledger.paths()) {
            files.push(open_file(name, &path)?);
        }
        Ok(files)
    }

    /// Whether facts up to this entry, which a snapshot replaces, are missing here.
    pub fn is_behind(&self, index: u64) -> bool {
        index > self.last()
    }

    /// Sets whether files from another node are still expected. Until they have arrived, a run that
    /// is not found may exist nevertheless.
    pub fn set_copy_pending(&self, copy_pending: bool) {
        self.copy_pending.store(copy_pending, Ordering::SeqCst);
    }

    /// Whether files from another node are still expected.
    pub fn is_copy_pending(&self) -> bool {
        self.copy_pending.load(Ordering::SeqCst)
    }

    /// Notes that this history goes on without the files of another node, or that none has more.
    /// An incomplete history is not given to others. Adopting another one ends this.
    pub fn set_incomplete(&self, is_incomplete: bool) -> Result<(), Error> {
        let dir = &self.catalog.dir;
        let path = self.catalog.dir.join(INCOMPLETE);
        let changed =
            if is_incomplete { File::create(&path).map(drop) } else { fs::remove_file(&path) };
        changed.and_then(|()| system::durable::sync_directory(dir)).map_err(failed(&path))
    }

    /// Whether it lacks what another node may still have.
    pub fn is_incomplete(&self) -> bool {
        self.catalog.dir.join(INCOMPLETE).exists()
    }

    /// Starts receiving files from another node.
    pub fn incoming(&self) -> Result<Incoming, Error> {
        Incoming::begin_for(&self.catalog.dir)
    }

    /// Replaces this history by the received files; everything in the old one is dropped, written
    /// or not. The new files must cover at least the same entries.
    pub fn adopt(&self) -> Result<(), OpenError> {
        let mut maintenance = self.maintenance();
        let mut inner = self.catalog.write();
        // Opening it moves the received files into place.
        let History { catalog, maintenance: new_maintenance, audit, ledger, .. } =
            History::open(&self.catalog.dir, maintenance.settings.clone())?;
        *inner = catalog.into_inner();
        *maintenance = new_maintenance.into_inner().unwrap_or_else(PoisonError::into_inner);
        self.audit.replace(audit);
        self.ledger.replace(ledger);
        Ok(())
    }
}

fn open_file(name: String, path: &Path) -> io::Result<HistoryFile> {
    let file = File::open(path)?;
    let bytes = file.metadata()?.len();
    Ok(HistoryFile { name, file, bytes })
}
