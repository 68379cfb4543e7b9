//! Remembers, outside of the home directory, whether the user's file of settings names a node.
//!
//! While that file cannot be read, a command must not take the machine's node for the user's: the same numbers
//! mean other runs there. The note is the target of a link, one for each user. Another user's link counts as none.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};

use rustix::process::geteuid;
use sha2::{Digest, Sha256};

/// It is local, and outlasts a reboot. `TMPDIR` may be in the home directory.
const DIR: &str = "/var/tmp";

/// Notes whether the settings in this file name a node.
pub(super) fn remember(settings: &Path, names_node: bool) {
    if recall(settings) != Some(names_node) {
        // Without the note, no command calls a node that may be the wrong one.
        let _ = fs::remove_file(link());
        let _ = symlink(note(settings, names_node), link());
    }
}

/// Whether they did when they were last read on this machine; `None` if that is not known.
pub(super) fn recall(settings: &Path) -> Option<bool> {
    if link().symlink_metadata().ok()?.uid() != geteuid().as_raw() {
        return None;
    }
    let target = link().read_link().ok()?;
    [true, false].into_iter().find(|names_node| target == note(settings, *names_node))
}

fn link() -> PathBuf {
    Path::new(DIR).join(format!("windlass-node-of-{}", geteuid().as_raw()))
}

fn note(settings: &Path, names_node: bool) -> PathBuf {
    let hash = hex::encode(&Sha256::digest(settings.as_os_str().as_bytes())[..8]);
    format!("{}-{hash}", if names_node { "own" } else { "default" }).into()
}
