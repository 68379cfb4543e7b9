//! Why output cannot be read or listed.

use std::io;
use std::path::PathBuf;

/// Why output could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// A file that should exist cannot be opened.
    #[error("cannot open `{}`", path.display())]
    Open {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A file cannot be read.
    #[error("cannot read `{}` at byte {offset}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Where reading failed.
        offset: u64,
        /// The cause.
        source: io::Error,
    },
    /// There is no valid end frame at this place.
    #[error("`{}` has no valid end of an attempt at byte {offset}: its machine lost power within a second of that end, or the file is damaged or was replaced", path.display())]
    NoEnd {
        /// The file.
        path: PathBuf,
        /// Where the frame should be.
        offset: u64,
    },
    /// Retention removed it.
    #[error("output was removed (retention)")]
    Removed,
    /// The stored list of an attempt's extents is not valid.
    #[error("`{}` is not a valid list of an attempt's output: the file is damaged", path.display())]
    NoList {
        /// The file.
        path: PathBuf,
    },
}

/// The list of a lost attempt's extents could not be stored.
#[derive(Debug, thiserror::Error)]
#[error("cannot write `{}`, the list of a lost attempt's output", path.display())]
pub struct SaveError {
    /// The file.
    pub path: PathBuf,
    /// The cause.
    pub source: io::Error,
}
