//! Receiving the files of another node's history; they are used only when all of them have arrived.
//!
//! ```text
//!  history.in    incomplete            removed at the next start
//!  history.new   complete and durable  replaces `history`, at the latest at the next start
//! ```

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use model::TickRecord;

use system::durable::sync_directory;

use crate::audit::Change;
use crate::error::{failed, open_failed};
use crate::log::{self, Record};
use crate::{Error, OpenError, deleted, part};

/// The directories of the logs.
const LOGS: [&str; 2] = [Change::NAME, TickRecord::NAME];

/// Receives files from another node. If it is dropped before [`Incoming::finish`], the files are
/// discarded.
#[derive(Debug)]
pub struct Incoming {
    dir: PathBuf,
    file: Option<File>,
}

impl Incoming {
    /// Creates the directory for the files next to `dir`.
    pub(crate) fn begin_for(dir: &Path) -> Result<Incoming, Error> {
        let dir = sibling(dir, ".in");
        let made = remove_dir(&dir)
            .and_then(|()| LOGS.iter().try_for_each(|log| fs::create_dir_all(dir.join(log))));
        made.map_err(failed(&dir))?;
        Ok(Incoming { dir, file: None })
    }

    /// Begins a file. The name must be one returned by [`crate::History::files`].
    pub fn begin(&mut self, name: &str) -> Result<(), Error> {
        self.end_file()?;
        let is_of_log = log::is_path::<Change>(name) || log::is_path::<TickRecord>(name);
        let known = is_of_log || name == deleted::NAME || part::parse_name(name).is_some();
        let path = self.dir.join(name);
        if !known {
            let why = format!("`{}` is not a history file", name.escape_debug());
            return Err(failed(&self.dir)(io::Error::other(why)));
        }
        self.file = Some(File::create_new(&path).map_err(failed(&path))?);
        Ok(())
    }

    /// Appends to the current file.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let Some(file) = &mut self.file else {
            return Err(failed(&self.dir)(io::Error::other(
                "the received bytes belong to no file",
            )));
        };
        io::Write::write_all(file, bytes).map_err(failed(&self.dir))
    }

    /// Makes the received files durable. They replace the current history at the next start, or by
    /// [`crate::History::adopt`].
    pub fn finish(mut self) -> Result<(), Error> {
        self.end_file()?;
        let new = self.dir.with_extension("new");
        let done = LOGS
            .iter()
            .try_for_each(|log| sync_directory(&self.dir.join(log)))
            .and_then(|()| sync_directory(&self.dir))
            .and_then(|()| remove_dir(&new))
            .and_then(|()| fs::rename(&self.dir, &new))
            .and_then(|()| sync_directory(new.parent().unwrap_or(&new)));
        done.map_err(failed(&self.dir))
    }

    fn end_file(&mut self) -> Result<(), Error> {
        match self.file.take() {
            Some(file) => file.sync_all().map_err(failed(&self.dir)),
            None => Ok(()),
        }
    }
}

/// Removes incomplete files, and moves complete ones into place. Must be called before the history
/// is opened, while nobody reads it.
pub(crate) fn adopt_incoming(dir: &Path) -> Result<(), OpenError> {
    let half = sibling(dir, ".in");
    let new = sibling(dir, ".new");
    remove_dir(&half).map_err(open_failed("remove", &half))?;
    if new.exists() {
        // If a crash happens between the two steps, the next start completes them.
        remove_dir(dir).map_err(open_failed("remove", dir))?;
        fs::rename(&new, dir).map_err(open_failed("rename", &new))?;
        let parent = dir.parent().unwrap_or(dir);
        sync_directory(parent).map_err(open_failed("rename", &new))?;
    }
    Ok(())
}

/// The directory's path with a suffix.
fn sibling(dir: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(dir);
    name.push(suffix);
    PathBuf::from(name)
}

fn remove_dir(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
