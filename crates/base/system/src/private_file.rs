//! Files and directories that only their owner can read.

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use crate::durable::NewFile;

/// Creates `dir` and its parents, accessible to the owner only.
pub fn make_private_dir(dir: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

/// Writes a file atomically, readable by the owner only. Several processes may do that at once.
pub fn write_atomic(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut new = NewFile::beside(path)?;
    new.file().write_all(bytes)?;
    new.rename_to(path)
}
