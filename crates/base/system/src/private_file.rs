//! Files and directories that only their owner can read.

use std::fs::{self};
use std::io::{self};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use crate::durable;

/// Creates `dir` and its parents, accessible to the owner only.
pub fn make_private_dir(dir: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

/// Writes a file atomically, readable by the owner only.
pub fn write_atomic(path: &Path, bytes: &[u8]) -> io::Result<()> {
    // Several processes may write the same file.
    let interim = path.with_added_extension(format!("{}.new", std::process::id()));
    durable::write_by_way_of(interim, path, durable::PRIVATE, bytes)
}
