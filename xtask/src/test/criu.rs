//! CRIU, for the tests of dumps.
//!
//! That of Debian 12 does not start on new kernels, so that of Debian 13 is unpacked below the target directory.

use std::fs;
use std::process::Command;

use anyhow::{Context as _, Result};

use super::debian;
use crate::workspace;

/// Fetches it, unless it is there. Its directory appears only when it is complete.
pub(super) fn fetch() -> Result<()> {
    let dir = workspace::target_directory()?.join("criu");
    if dir.exists() {
        return Ok(());
    }
    let unpacked = dir.with_extension("new");
    fs::create_dir_all(&unpacked).with_context(|| format!("making `{}`", unpacked.display()))?;
    debian::run(Command::new("sh").args(["-c", include_str!("criu.sh")]).current_dir(&unpacked))?;
    fs::rename(&unpacked, &dir).with_context(|| format!("making `{}`", dir.display()))
}
