//! Errors, named for what the operator can do about them.

use std::io;
use std::path::{Path, PathBuf};

/// Opening the history failed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The directory cannot be created, listed or used.
    #[error(
        "cannot {what} `{}` for history; hint: make it readable and writable for this user",
        path.display()
    )]
    Directory {
        /// `create`, `list`, …
        what: &'static str,
        /// The directory or the file in it.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
}

/// Writing the history failed. Damage found while reading is not an error but part of the result.
#[derive(Debug, thiserror::Error)]
#[error("cannot write history in `{}`", path.display())]
pub struct Error {
    /// The directory.
    pub(crate) path: PathBuf,
    /// The cause.
    pub(crate) source: io::Error,
}

impl Error {
    /// Whether the disk is full, so that freeing space helps.
    pub fn is_disk_full(&self) -> bool {
        use io::ErrorKind::{QuotaExceeded, StorageFull};
        matches!(self.source.kind(), StorageFull | QuotaExceeded)
    }
}

/// Adds the path to a write error.
pub(crate) fn failed(path: &Path) -> impl Fn(io::Error) -> Error + '_ {
    |source| Error { path: path.to_owned(), source }
}

/// Adds the operation and its path to an error of opening.
pub(crate) fn open_failed(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> OpenError {
    move |source| OpenError::Directory { what, path: path.to_owned(), source }
}
