//! rsyslog and MinIO, to which the tests of forwarding send output. Both stay below the target directory.

use std::process::Command;

use anyhow::{Context as _, Result};

use super::debian;
use crate::workspace;

/// Unpacks Debian's rsyslog with its libraries, unless it is there. Installing it would start a service.
pub(super) fn fetch_rsyslog() -> Result<()> {
    let dir = workspace::target_directory()?.join("rsyslog");
    if dir.exists() {
        return Ok(());
    }
    debian::unpack(&["rsyslog", "rsyslog-gnutls", "libestr0", "libfastjson4"], &dir)
}

/// Installs MinIO from conda-forge, unless it is there. Debian does not have it.
pub(super) fn fetch_minio() -> Result<()> {
    let dir = workspace::target_directory()?.join("minio");
    if dir.join("bin/minio").exists() {
        return Ok(());
    }
    let mut micromamba = Command::new("micromamba");
    micromamba.args(["create", "--yes", "--quiet", "--channel", "conda-forge", "--prefix"]);
    debian::run(micromamba.arg(dir).arg("minio-server=2025.01.20.14.49.07"))
        .context("it comes from conda-forge, with `micromamba`")
}
