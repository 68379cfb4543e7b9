//! Builds the programs that the benchmarks and the soak test start, with the profile of the packages.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};

use crate::workspace;

/// Windlass, and the program that generates load on a node.
#[derive(Clone)]
pub(crate) struct Programs {
    pub(crate) windlass: PathBuf,
    pub(crate) load: PathBuf,
}

impl Programs {
    /// Builds both, with these features of `windlass`. An existing binary is used as it is.
    ///
    /// Cargo keeps what it has built for each set of features, so builds with and without them do not get into each
    /// other's way.
    pub(crate) fn build(existing: Option<&Path>, features: &[&str]) -> Result<Programs> {
        let mut what = vec!["--package", "load"];
        let features = features.join(",");
        if existing.is_none() {
            what.extend(["--package", "windlass", "--features", &features]);
        }
        let load = build(&what, "load")?;
        let windlass = existing.map_or_else(|| load.with_file_name("windlass"), Path::to_owned);
        Ok(Programs { windlass, load })
    }

    /// Builds only Windlass, unless there is an existing binary.
    pub(crate) fn without_load(existing: Option<&Path>) -> Result<Programs> {
        let windlass = match existing {
            Some(path) => path.to_owned(),
            None => build(&["--package", "windlass"], "windlass")?,
        };
        Ok(Programs { load: windlass.with_file_name("load"), windlass })
    }
}

/// The profile of what is packaged and installed.
const PROFILE: &str = "dist";

/// Builds and returns the path of `program`, which is relative to the directory of such builds.
pub(crate) fn build(what: &[&str], program: &str) -> Result<PathBuf> {
    let built = workspace::cargo()
        .args(["build", "--profile", PROFILE])
        .args(what)
        .status()
        .context("starting `cargo build`")?;
    if !built.success() {
        bail!("`cargo build --profile {PROFILE} {}` failed", what.join(" "));
    }
    Ok(workspace::target_directory()?.join(PROFILE).join(program))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_packages_inherit_no_unoptimized_crate() {
        let manifest = include_str!("../../Cargo.toml");
        let (release, dist) = manifest.split_once("[profile.dist.package]").unwrap();
        for name in release.lines().filter_map(|line| line.strip_suffix(" = { opt-level = 0 }")) {
            assert!(dist.contains(&format!("\n{name} = {{ opt-level = \"s\" }}")), "{name}");
        }
    }
}
