//! Numbers that history keeps in files of their own. They are not copied to other nodes.

use std::path::Path;
use std::{fs, io};

/// A number, by the name of its file.
#[derive(Clone, Copy)]
pub(crate) struct Mark(&'static str);

impl Mark {
    /// The index of the journal entry of the last purge that has spared a run.
    ///
    /// The journal is replayed at each start. Repeating such a purge would delete what it has spared if
    /// that is no longer needed, long after its user was told that it stays.
    pub(crate) const PURGED: Mark = Mark("purged");
    /// The latest end of any run that was deleted here, in Unix milliseconds.
    pub(crate) const DELETED_UNTIL: Mark = Mark("deleted-until");

    /// Returns 0 if it was never written, or the file is damaged.
    pub(crate) fn read(self, dir: &Path) -> u64 {
        let text = fs::read_to_string(dir.join(self.0)).unwrap_or_default();
        text.trim().parse().unwrap_or(0)
    }

    pub(crate) fn write(self, dir: &Path, number: u64) -> io::Result<()> {
        system::durable::write(&dir.join(self.0), format!("{number}\n").as_bytes())
    }
}
