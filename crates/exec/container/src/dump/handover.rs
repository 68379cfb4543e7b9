//! How a shim has its dump stored by the daemon, while its task is frozen.
//!
//! An empty file next to the dump asks for that, and the daemon writes its answer into it. Unlike a message through the
//! supervisor, a file is still there for the next daemon.

use std::path::{Path, PathBuf};
use std::{fs, io};

const STORED: &str = "stored";

/// The request to store the directory of one attempt's checkpoint.
#[derive(Debug)]
pub struct Handover(PathBuf);

impl Handover {
    /// That for this directory.
    pub fn of(checkpoint_dir: &Path) -> Handover {
        Handover(checkpoint_dir.with_extension("handover"))
    }

    pub(super) fn ask(&self) -> io::Result<()> {
        fs::write(&self.0, "")
    }

    /// Whether a shim waits for an answer.
    pub fn is_asked(&self) -> bool {
        self.0.metadata().is_ok_and(|file| file.len() == 0)
    }

    /// Says that it is stored, or why not. If that cannot be written, the request stays.
    pub fn answer(&self, stored: Result<(), String>) {
        let text = stored.err().unwrap_or_else(|| STORED.to_owned());
        let file = fs::File::options().write(true).open(&self.0);
        let _ = file.and_then(|mut file| io::Write::write_all(&mut file, text.as_bytes()));
    }

    pub(super) fn answered(&self) -> Option<Result<(), String>> {
        let text = fs::read_to_string(&self.0).ok().filter(|text| !text.is_empty())?;
        Some(if text == STORED { Ok(()) } else { Err(text) })
    }

    /// Removes the request, if there is one.
    pub fn withdraw(&self) {
        let _ = fs::remove_file(&self.0);
    }
}
