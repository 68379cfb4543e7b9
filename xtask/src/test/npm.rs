//! The packages from npm that check the dashboard, below the target directory.

use std::fs;
use std::process::Command;

use anyhow::{Context as _, Result};

use super::debian;
use crate::workspace;

const LOCK: &str = "package-lock.json";

/// Installs them, unless those of the same lock file are there.
pub(super) fn install() -> Result<()> {
    let (from, to) = (
        workspace::root().join("crates/front/dashboard"),
        workspace::target_directory()?.join("npm"),
    );
    let (wanted, installed) = (fs::read(from.join(LOCK))?, to.join("installed.json"));
    if fs::read(&installed).is_ok_and(|lock| lock == wanted) {
        return Ok(());
    }
    fs::create_dir_all(&to)?;
    for name in ["package.json", LOCK] {
        fs::copy(from.join(name), to.join(name)).with_context(|| format!("copying {name}"))?;
    }
    let mut npm = Command::new("npm");
    debian::run(
        npm.args(["ci", "--ignore-scripts", "--no-audit", "--no-fund", "--silent"])
            .current_dir(&to),
    )?;
    Ok(fs::write(installed, wanted)?)
}
