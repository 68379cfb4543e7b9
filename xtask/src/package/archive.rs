//! The archive, which is unpacked into a prefix such as `/usr/local` or `~/.local`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use super::prefix;
use crate::files::{clear, install};
use crate::tools::run_program;
use crate::workspace;

/// Builds the archive in `work` and writes it to `out`.
pub(super) fn build(binary: &Path, work: &Path, out: &Path) -> Result<PathBuf> {
    let name = format!("windlass-{}-{}-linux", workspace::VERSION, std::env::consts::ARCH);
    let tree = work.join(&name);
    clear(&tree)?;
    prefix::fill(binary, &tree, "site-functions")?;
    install(&workspace::root().join("LICENSE"), &tree.join("share/doc/windlass/LICENSE"), 0o644)?;
    pack(&tree, &name, out)
}

/// Writes `NAME.tar.gz` to `out`, with all of `tree` in the directory `NAME`.
pub(crate) fn pack(tree: &Path, name: &str, out: &Path) -> Result<PathBuf> {
    let archive = out.join(format!("{name}.tar.gz"));
    let mut tar = Command::new("tar");
    tar.args(["--create", "--gzip", "--sort=name", "--owner=0", "--group=0", "--numeric-owner"]);
    tar.args(["--mode=u+rw,go=rX", &format!("--transform=s,^\\.,{name},"), "--file"]).arg(&archive);
    run_program(tar.arg("--directory").arg(tree).arg("."), "install GNU tar")?;
    Ok(archive)
}
