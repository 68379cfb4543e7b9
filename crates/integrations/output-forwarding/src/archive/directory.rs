//! Objects as files, usually on a file system that all nodes share.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use system::durable;

use super::{OBJECTS_MAX, time_us};

/// No object is as large, so a larger file is somebody else's.
const OBJECT_BYTES_MAX: u64 = 32 << 20;

/// Stores an object, which appears whole and survives a power failure.
pub(super) fn put(root: &Path, name: &str, body: &[u8]) -> io::Result<()> {
    check(root)?;
    let path = root.join(name);
    let folder = path.parent().unwrap_or(root);
    let new = path.with_extension("new");
    let is_first = !folder.exists();
    // Output may contain secrets, so who else may read it is left to the directory's group.
    DirBuilder::new().recursive(true).mode(0o770).create(folder)?;
    durable::write_by_way_of(new, &path, 0o640, body)?;
    let changed = if is_first { name.split('/').count() } else { 1 };
    folder.ancestors().take(changed).skip(1).try_for_each(durable::sync_directory)
}

/// The times of the objects in a folder.
pub(super) fn list(root: &Path, folder: &str) -> io::Result<Vec<u64>> {
    check(root)?;
    let entries = match fs::read_dir(root.join(folder)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut times = Vec::new();
    for entry in entries.take(OBJECTS_MAX) {
        times.extend(entry?.file_name().to_str().and_then(time_us));
    }
    Ok(times)
}

pub(super) fn get(root: &Path, name: &str) -> io::Result<Vec<u8>> {
    let mut body = Vec::new();
    File::open(root.join(name))?.take(OBJECT_BYTES_MAX).read_to_end(&mut body)?;
    Ok(body)
}

/// The directory is never created: if its file system is not mounted, output would go to the wrong disk.
fn check(root: &Path) -> io::Result<()> {
    if root.try_exists()? {
        Ok(())
    } else {
        Err(io::Error::other("it does not exist; create it, or mount its file system"))
    }
}
