//! Upgrades a cluster of the previous release under load, one node at a time, with one downgrade.
//!
//! It runs the test for rolling restarts, starting with the binary of an older commit. The ordinary test run only
//! restarts the current version, because building another one takes minutes.

use std::path::PathBuf;
use std::process::{Command, ExitCode};

use anyhow::{Context as _, Result, bail};

use crate::workspace;

/// The previous release.
const PREVIOUS: &str = "c8e2ce7a";
/// The name of the test.
const TEST: &str = "rolling_restart::a_rolling_restart_does_not_disturb_tasks";

/// Builds the older version, runs the test and passes its output on.
pub(crate) fn run(args: &[String]) -> Result<ExitCode> {
    let commit = match args {
        [] => PREVIOUS,
        [commit] => commit,
        _ => bail!("one commit is upgraded from, {PREVIOUS} unless another one is named"),
    };
    let older = build(commit)?;
    let mut test = workspace::cargo();
    // `--package` would choose other features than `cargo xtask test`, and compile most crates again.
    test.args(["test", "--workspace", "--test", "cluster", "--"]);
    test.args([TEST, "--exact", "--nocapture"]).env("WINDLASS_OLDER", older);
    let status = test.status().context("starting `cargo test`")?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Checks a commit out in a separate worktree, and returns its root.
pub(crate) fn sources(commit: &str) -> Result<PathBuf> {
    let place = workspace::target_directory()?.join("upgrade").join(commit);
    if !place.exists() {
        let mut git = Command::new("git");
        git.current_dir(workspace::root()).args(["worktree", "add", "--force", "--detach"]);
        let made = git.arg(&place).arg(commit).status().context("starting `git`")?;
        if !made.success() {
            bail!("the sources of {commit} cannot be laid out in `{}`", place.display());
        }
    }
    Ok(place)
}

/// Builds the debug binary of a commit.
pub(crate) fn build(commit: &str) -> Result<PathBuf> {
    let place = sources(commit)?;
    let mut cargo = workspace::cargo();
    cargo.current_dir(&place).args(["build", "--package", "windlass", "--target-dir", "target"]);
    if !cargo.status().context("starting `cargo build`")?.success() {
        bail!("{commit} does not build");
    }
    Ok(place.join("target/debug/windlass"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_test_exists() {
        let path = workspace::root().join("crates/front/windlass/tests/cluster/rolling_restart.rs");
        let name = TEST.strip_prefix("rolling_restart::").unwrap();
        assert!(std::fs::read_to_string(path).unwrap().contains(&format!("fn {name}()")));
    }
}
