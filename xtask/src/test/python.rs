//! Python environments with pinned packages for some of the tests.
//!
//! They are created below the target directory, so that nothing is installed into the system's Python, and recreated
//! when their package list changes.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result};

use super::debian;
use crate::workspace;

/// The environments with their package lists. Tests use `target/python/NAME/bin/python`.
const ENVIRONMENTS: [(&str, &str); 8] = [
    ("client", "docs/examples/python/requirements.txt"),
    ("etcd3", "xtask/src/test/etcd3.txt"),
    ("moto", "xtask/src/test/moto.txt"),
    ("otlp", "xtask/src/test/otlp.txt"),
    ("package", "xtask/src/test/package.txt"),
    ("smtp", "xtask/src/test/smtp.txt"),
    ("strangers", "xtask/src/test/requirements.txt"),
    ("submitit", "xtask/src/test/submitit.txt"),
];
/// The one that only long tests use.
const FOR_LONG_TESTS: (&str, &str) = ("workflows", "xtask/src/test/workflows.txt");
/// Written next to the packages after all of them have been installed.
const INSTALLED: &str = "installed.txt";

/// Creates missing and outdated environments.
pub(super) fn install(with_long: bool) -> Result<()> {
    let all = workspace::target_directory()?.join("python");
    ENVIRONMENTS.iter().chain(with_long.then_some(&FOR_LONG_TESTS)).try_for_each(|(name, list)| {
        make(&all.join(name), &workspace::root().join(list))
            .with_context(|| format!("the tests' Python environment `{name}`"))
    })
}

fn make(directory: &Path, list: &Path) -> Result<()> {
    let wanted =
        fs::read_to_string(list).with_context(|| format!("reading `{}`", list.display()))?;
    let installed = directory.join(INSTALLED);
    if fs::read_to_string(&installed).is_ok_and(|packages| packages == wanted) {
        return Ok(());
    }
    eprintln!("installing the packages of {} into {}", list.display(), directory.display());
    // Remove an incomplete or outdated environment.
    if directory.exists() {
        fs::remove_dir_all(directory)
            .with_context(|| format!("removing `{}`", directory.display()))?;
    }
    venv(directory)?;
    let mut pip = Command::new(directory.join("bin/pip"));
    // The tests import few of the modules, and Python compiles those when they do.
    pip.args(["install", "--quiet", "--disable-pip-version-check", "--no-compile"]);
    pip.arg("--requirement").arg(list);
    debian::run(&mut pip)
        .with_context(|| format!("installing the packages of `{}`", list.display()))?;
    fs::write(&installed, wanted).with_context(|| format!("writing `{}`", installed.display()))
}

/// Creates an environment without packages. On Debian this needs a separate package.
fn venv(directory: &Path) -> Result<()> {
    let mut venv = Command::new("python3");
    venv.args(["-m", "venv"]).arg(directory).stdin(Stdio::null());
    let Err(first) = debian::run(&mut venv) else { return Ok(()) };
    debian::install("python3-venv").with_context(|| format!("{first:#}"))?;
    debian::run(&mut venv)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_package_is_pinned() {
        for (_, list) in ENVIRONMENTS {
            let packages = fs::read_to_string(workspace::root().join(list)).unwrap();
            let named = |line: &&str| !line.starts_with('#') && !line.is_empty();
            let packages: Vec<_> = packages.lines().filter(named).collect();
            assert!(!packages.is_empty());
            assert!(packages.iter().all(|line| line.contains("==")), "{list}: {packages:?}");
        }
    }
}
