//! The location of the workspace, and information from cargo.
//!
//! All tasks start cargo through this module, so that they use the same version as the user.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail};
use serde_json::Value;

/// The version of all its crates.
pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The stable test harness can report times, but hides the flag unless this variable is set. For the compiler, the value
/// names the crates that may use unstable features, and there is no such crate.
pub(crate) const UNLOCK_TIMES: (&str, &str) = ("RUSTC_BOOTSTRAP", "test_times");

/// The root of the workspace: the parent of this package.
pub(crate) fn root() -> PathBuf {
    // Determined at run time, since two copies of the repository may share a target directory.
    let package = std::env::var_os("CARGO_MANIFEST_DIR")
        .map_or_else(|| PathBuf::from(env!("CARGO_MANIFEST_DIR")), PathBuf::from);
    package.parent().map(PathBuf::from).unwrap_or(package)
}

/// A cargo command in the root of the workspace, with the environment of the user.
///
/// Variables that `cargo run` or `cargo xtask test` set for this process are removed. Build scripts depend on some of
/// them, and alternating values would trigger rebuilds.
pub(crate) fn cargo() -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(root()).stdin(Stdio::null());
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    names.filter(|name| is_of_package(name)).for_each(|name| _ = command.env_remove(name));

    let (variable, value) = UNLOCK_TIMES;
    if std::env::var_os(variable).is_some_and(|set| set == value) {
        command.env_remove(variable);
    }
    command
}

fn is_of_package(name: &str) -> bool {
    name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")
}

/// The output of `cargo metadata` with additional arguments such as `--no-deps`.
pub(crate) fn metadata(args: &[&str]) -> Result<Value> {
    let output = cargo()
        .args(["metadata", "--format-version", "1"])
        .args(args)
        .stderr(Stdio::inherit())
        .output()
        .context("starting `cargo metadata`")?;
    if !output.status.success() {
        bail!("`cargo metadata {}` failed: {}", args.join(" "), output.status);
    }
    serde_json::from_slice(&output.stdout).context("reading the answer of `cargo metadata`")
}

/// The build directory of cargo.
pub(crate) fn target_directory() -> Result<PathBuf> {
    let metadata = metadata(&["--no-deps"])?;
    let path = metadata["target_directory"].as_str();
    Ok(PathBuf::from(path.context("`cargo metadata` names no target directory")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cargo_gets_the_environment_of_the_user() {
        assert!(std::env::var_os("CARGO_MANIFEST_DIR").is_some(), "started by cargo");
        let command = cargo();
        let removed: Vec<&str> = command
            .get_envs()
            .filter(|(_, value)| value.is_none())
            .filter_map(|(name, _)| name.to_str())
            .collect();
        assert!(removed.contains(&"CARGO_MANIFEST_DIR"), "{removed:?}");
        assert!(removed.contains(&"CARGO_PKG_VERSION_MAJOR"), "{removed:?}");
        assert!(!removed.contains(&"PATH") && !removed.contains(&"CARGO_HOME"), "{removed:?}");
    }
}
