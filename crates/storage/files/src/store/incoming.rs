//! Writes content into a store. It gets its name only once it is on disk, because whether it is
//! there is judged by the name alone.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed, Ordering::Release};
use std::time::SystemTime;

use sha2::{Digest, Sha256};

use super::owners::{self, Accounts};
use super::{Store, on_disk};
use crate::chunk::Hash;
use crate::error::Error;

/// Up to this many new files are synced one by one, and more with their whole file system.
const SYNCED_FEW_MAX: usize = 16;

/// Content that is being written. Dropping it discards it.
pub struct Incoming {
    file: File,
    hash: Sha256,
    /// Another store has admitted it already.
    is_copy: bool,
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
    owner: String,
    arriving: Arc<AtomicU64>,
    accounts: Arc<Accounts>,
}

impl Incoming {
    /// Closes the file.
    pub fn end(self) -> Written {
        Written { hash: self.hash.finalize().into(), needed: None, temporary: self.temporary }
    }
}

impl Store {
    /// Begins new content without an owner.
    pub fn begin(&self) -> Result<Incoming, Error> {
        self.begin_for("")
    }

    /// Begins a copy of what another store has. That store may be above its limit, so the copy is
    /// admitted like content within its owner's share.
    pub fn begin_copy(&self, owner: &str) -> Result<Incoming, Error> {
        Ok(Incoming { is_copy: true, ..self.begin_for(owner)? })
    }

    /// Begins new content of an owner.
    pub(super) fn begin_for(&self, owner: &str) -> Result<Incoming, Error> {
        let path = self.path.join(format!("{}.new", self.written.fetch_add(1, Relaxed)));
        let mut options = OpenOptions::new();
        let file = options.write(true).create(true).truncate(true).mode(0o600).open(&path);
        let file = file.map_err(|error| self.failed("write in", error))?;
        let owner = if owners::write(&path, owner) { owner.to_owned() } else { String::new() };
        let temporary = Temporary {
            path,
            bytes: 0,
            owner,
            arriving: self.arriving.clone(),
            accounts: self.accounts.clone(),
        };
        Ok(Incoming { file, hash: Sha256::new(), is_copy: false, temporary })
    }

    /// Makes room for more of the content, and writes it.
    pub fn append(&self, incoming: &mut Incoming, bytes: &[u8]) -> Result<(), Error> {
        let size = &mut incoming.temporary.bytes;
        let more = on_disk(*size + bytes.len() as u64) - on_disk(*size);
        *size += bytes.len() as u64;
        let owner = &incoming.temporary.owner;
        self.accounts.add(owner, more);
        // What other threads write needs room as well.
        self.arriving.fetch_add(more, Relaxed);
        self.make_room(owner, more, incoming.is_copy)?;
        incoming.hash.update(bytes);
        incoming.file.write_all(bytes).map_err(|error| self.failed("write in", error))
    }

    /// Puts content on disk and names it. A file with that name is equal or damaged, and is
    /// replaced. The names are durable after [`Store::sync`].
    pub fn commit(&self, all: Vec<Written>) -> Result<(), Error> {
        self.commit_from(None, all)
    }

    /// The same for content that may be part of an owner's upload.
    pub(super) fn commit_from(
        &self,
        uploader: Option<&str>,
        all: Vec<Written>,
    ) -> Result<(), Error> {
        let committed = self
            .flush(&all)
            .and_then(|()| all.into_iter().try_for_each(|one| self.name(one, uploader)));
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

    fn name(
        &self,
        Written { hash, needed, temporary }: Written,
        uploader: Option<&str>,
    ) -> io::Result<()> {
        // Also keeps two writers of the same content from both counting it.
        let mut arrivals = self.arrivals();
        // What somebody else sends too must outlast a refusal of the first sender.
        if arrivals.unconfirmed.get(&hash).map(String::as_str) != uploader {
            arrivals.confirm(&hash);
        }

        let is_new = !self.has(&hash);
        match needed {
            Some(_) if !is_new => return Ok(()),
            Some(needed) => {
                self.note_copy(needed);
                File::open(&temporary.path)?.set_modified(needed)?;
            }
            None => {}
        }

        let former = (!is_new).then(|| self.owner_of(&hash));
        let mut owner = &temporary.owner;
        if let Some(former) = &former
            && !self.should_pass(former, owner)
            && owners::write(&temporary.path, former)
        {
            owner = former;
        }

        fs::rename(&temporary.path, self.path_of(&hash))?;
        self.named.fetch_add(1, Release);
        self.accounts.add(owner, on_disk(temporary.bytes));
        if let Some(former) = &former {
            self.accounts.subtract(former, on_disk(temporary.bytes));
        } else {
            self.bytes.fetch_add(on_disk(temporary.bytes), Relaxed);
            arrivals.add(hash, uploader);
        }
        Ok(())
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        // It has another name if it was committed.
        let _ = fs::remove_file(&self.path);
        self.arriving.fetch_sub(on_disk(self.bytes), Relaxed);
        self.accounts.subtract(&self.owner, on_disk(self.bytes));
    }
}
