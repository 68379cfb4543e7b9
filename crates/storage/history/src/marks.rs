//! Remembers the last purge that has spared a run, by the index of its journal entry.
//!
//! The journal is replayed at each start. Repeating such a purge would delete what it has spared if
//! that is no longer needed, long after its user was told that it stays.

use std::path::Path;
use std::{fs, io};

const NAME: &str = "purged";

/// The index of that entry; 0 if there is none, or the file is damaged.
pub(crate) fn read(dir: &Path) -> u64 {
    let text = fs::read_to_string(dir.join(NAME)).unwrap_or_default();
    text.trim().parse().unwrap_or(0)
}

pub(crate) fn write(dir: &Path, index: u64) -> io::Result<()> {
    system::durable::write(&dir.join(NAME), format!("{index}\n").as_bytes())
}
