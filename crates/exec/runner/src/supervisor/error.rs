//! Why a supervisor cannot start or go on.

use std::io;
use std::path::PathBuf;

use crate::containment;

/// The supervisor exits with one of these.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("cannot {what} `{}`", path.display())]
    Path { what: &'static str, path: PathBuf, source: io::Error },
    #[error("another supervisor holds `{}`", .0.display())]
    Locked(PathBuf),
    #[error(transparent)]
    Containment(#[from] containment::Error),
    #[error("cannot prepare this process")]
    Process(#[source] io::Error),
    #[error("the event loop cannot continue")]
    Loop(#[source] io::Error),
}
