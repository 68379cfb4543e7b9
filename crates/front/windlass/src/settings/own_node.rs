//! Remembers, outside of the home directory, that the user's file of settings names a node.
//!
//! While that file cannot be read, a command must not take the machine's node for the user's: the same numbers
//! mean other runs there. Only an empty file is kept, so whoever forges it can cause no more than a refusal.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::process::geteuid;
use sha2::{Digest, Sha256};

/// It is local, and outlasts a reboot. `TMPDIR` may be in the home directory.
const DIR: &str = "/var/tmp";

/// Notes whether the settings in this file name a node.
pub(super) fn remember(settings: &Path, names_node: bool) {
    // Without the note, a command still warns that it cannot read the file.
    let _ = if names_node {
        fs::File::create_new(path(settings)).map(drop)
    } else {
        fs::remove_file(path(settings))
    };
}

/// Whether they did when they were last read on this machine.
pub(super) fn is_remembered(settings: &Path) -> bool {
    path(settings).symlink_metadata().is_ok_and(|note| note.uid() == geteuid().as_raw())
}

fn path(settings: &Path) -> PathBuf {
    let hash = hex::encode(&Sha256::digest(settings.as_os_str().as_bytes())[..8]);
    Path::new(DIR).join(format!("windlass-own-node-{}-{hash}", geteuid().as_raw()))
}
