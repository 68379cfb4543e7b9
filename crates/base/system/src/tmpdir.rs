//! Makes the `TMPDIR` of a batch job. The caller runs as the job's user.
//!
//! Scripts say `cd $TMPDIR; …; rm …`, so the variable must name a directory that exists.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use rustix::fs::{Access, access};

/// The directory of a job that names no usable one, as in Slurm.
pub const DEFAULT: &str = "/tmp";

/// Makes a directory unless it exists, and checks that it is writable.
pub fn make(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    Ok(access(path, Access::WRITE_OK | Access::EXEC_OK)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_or_an_empty_name_is_no_directory() {
        assert!(make(Path::new("")).is_err() && make(Path::new("/bin/sh")).is_err());
    }
}
