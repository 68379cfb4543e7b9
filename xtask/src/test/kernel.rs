//! The kernel of the emulated machine in which tests use cgroup v2.
//!
//! Debian's package is unpacked below the target directory, and never installed.

use std::process::Command;

use anyhow::{Context as _, Result};

use super::debian;
use crate::workspace;

/// The package that depends on the current kernel for virtual machines.
const LATEST: &str = "linux-image-cloud-amd64";

/// Fetches the kernel, unless it is there.
pub(super) fn fetch() -> Result<()> {
    let kernel = workspace::target_directory()?.join("kernel");
    if kernel.exists() || !cfg!(target_arch = "x86_64") {
        return Ok(());
    }
    let depends = Command::new("apt-cache")
        .args(["depends", LATEST])
        .output()
        .context("starting `apt-cache`")?;
    let depends = String::from_utf8_lossy(&depends.stdout);
    let package = depends.lines().find_map(|line| line.trim().strip_prefix("Depends: "));
    let package = package.with_context(|| format!("apt does not know `{LATEST}`"))?;
    debian::unpack(&[package], &kernel)
}
