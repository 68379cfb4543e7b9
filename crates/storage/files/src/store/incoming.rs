//! Writes content into a store. It gets its name only once it is on disk, because whether it is
//! there is judged by the name alone.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::SystemTime;

use sha2::{Digest, Sha256};

use super::{Store, on_disk};
use crate::chunk::Hash;
use crate::error::Error;

/// Up to this many new files are synced one by one, and more with their whole file system.
const SYNCED_FEW_MAX: usize = 16;

/// Content that is being written. Dropping it discards it.
pub struct Incoming {
    file: File,
    hash: Sha256,
    temporary: Temporary,
}

/// Content that is complete, but not in the store yet. Dropping it discards it.
pub struct Written {
    /// Its hash.
    pub hash: Hash,
    /// When it was last needed, if not now: a copy must not outlive its original.
    pub needed: Option<SystemTime>,
    temporary: Temporary,
}

/// A file without its final name, and the room that it takes.
struct Temporary {
    path: PathBuf,
    bytes: u64,
    arriving: Arc<AtomicU64>,
}

impl Incoming {
    /// Closes the file.
    pub fn end(self) -> Written {
        Written { hash: self.hash.finalize().into(), needed: None, temporary: self.temporary }
    }
}

impl Store {
    /// Begins new content.
    pub fn begin(&self) -> Result<Incoming, Error> {
        let path = self.path.join(format!("{}.new", self.written.fetch_add(1, Relaxed)));
        let mut options = OpenOptions::new();
        let file = options.write(true).create(true).truncate(true).mode(0o600).open(&path);
        let file = file.map_err(|error| self.failed("write in", error))?;
        let temporary = Temporary { path, bytes: 0, arriving: self.arriving.clone() };
        Ok(Incoming { file, hash: Sha256::new(), temporary })
    }

    /// Makes room for more of the content, and writes it.
    pub fn append(&self, incoming: &mut Incoming, bytes: &[u8]) -> Result<(), Error> {
        let size = &mut incoming.temporary.bytes;
        let more = on_disk(*size + bytes.len() as u64) - on_disk(*size);
        *size += bytes.len() as u64;
        // What other threads write needs room as well.
        self.make_room(self.arriving.fetch_add(more, Relaxed) + more, more)?;
        incoming.hash.update(bytes);
        incoming.file.write_all(bytes).map_err(|error| self.failed("write in", error))
    }

    /// Puts content on disk and names it. A file with that name is equal or damaged, and is
    /// replaced. The names are durable after [`Store::sync`].
    pub fn commit(&self, all: Vec<Written>) -> Result<(), Error> {
        let committed =
            self.flush(&all).and_then(|()| all.into_iter().try_for_each(|one| self.name(one)));
        committed.map_err(|error| self.failed("write in", error))
    }

    fn flush(&self, all: &[Written]) -> io::Result<()> {
        match (self.limits.is_durable, all.len() <= SYNCED_FEW_MAX) {
            (false, _) => Ok(()),
            (true, true) => {
                all.iter().try_for_each(|one| File::open(&one.temporary.path)?.sync_data())
            }
            (true, false) => Ok(rustix::fs::syncfs(File::open(&self.path)?)?),
        }
    }

    fn name(&self, Written { hash, needed, temporary }: Written) -> io::Result<()> {
        // Also keeps two writers of the same content from both counting it.
        let mut arrivals = self.arrivals();
        let is_new = !self.has(&hash);
        match needed {
            Some(_) if !is_new => return Ok(()),
            Some(needed) => File::open(&temporary.path)?.set_modified(needed)?,
            None => {}
        }
        fs::rename(&temporary.path, self.path_of(&hash))?;
        if is_new {
            self.bytes.fetch_add(on_disk(temporary.bytes), Relaxed);
            arrivals.add(hash);
        }
        Ok(())
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        // It has another name if it was committed.
        let _ = fs::remove_file(&self.path);
        self.arriving.fetch_sub(on_disk(self.bytes), Relaxed);
    }
}
