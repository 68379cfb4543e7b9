//! Debian's packages: installed into the system by root, or unpacked below the target directory by anybody.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use anyhow::{Context as _, Result, bail};

use crate::workspace;

/// Whether this process may install packages into the system.
pub(super) fn may_install() -> bool {
    rustix::process::geteuid().is_root() && testkit::needs::is_in_path("apt-get")
}

/// Installs packages into the system.
pub(super) fn install(packages: &[&str]) -> Result<()> {
    let mut apt = with_lists("apt-get")?;
    apt.args(["install", "--yes", "--quiet", "--no-install-recommends"]).args(packages);
    run(apt.env("DEBIAN_FRONTEND", "noninteractive"))
}

/// Unpacks packages into a new directory without installing them. It appears only when it is complete.
pub(super) fn unpack(packages: &[&str], dir: &Path) -> Result<()> {
    let script = r#"apt-get download --quiet=2 "$@" && for deb in *.deb; do dpkg-deb --extract "$deb" . && rm "$deb" || exit; done"#;
    make_with(script, packages, dir)
}

/// Installs a minimal system of a release that can boot into a new directory, from the mirror that apt uses.
pub(super) fn bootstrap(release: &str, dir: &Path) -> Result<()> {
    if !may_install() {
        bail!("it takes root and `apt-get`");
    }
    if !testkit::needs::is_in_path("debootstrap") {
        eprintln!("installing into the system, with apt-get: debootstrap");
        install(&["debootstrap"])?;
    }
    make_with(include_str!("bootstrap.sh"), &[release], dir)
}

/// Has a script that uses apt fill a new directory, which appears only when it is complete.
pub(super) fn make_with(script: &str, args: &[&str], dir: &Path) -> Result<()> {
    let mut sh = with_lists("sh")?;
    let new = dir.with_extension("new");
    fs::create_dir_all(&new).with_context(|| format!("making `{}`", new.display()))?;
    run(sh.args(["-c", script, "sh"]).args(args).current_dir(&new))?;
    fs::rename(&new, dir).with_context(|| format!("making `{}`", dir.display()))
}

/// A command for which apt has current lists of packages. A new machine may have none, and old ones name files that
/// are gone. Anybody but root gets lists of their own.
pub(super) fn with_lists(program: &str) -> Result<Command> {
    static SETTINGS: OnceLock<Result<Option<PathBuf>, String>> = OnceLock::new();
    let settings = SETTINGS.get_or_init(|| update().map_err(|error| format!("{error:#}")));
    let settings = settings.clone().map_err(anyhow::Error::msg)?;
    let mut command = Command::new(program);
    command.envs(settings.map(|file| ("APT_CONFIG", file)));
    Ok(command)
}

/// Updates the lists, and returns the file of settings that leads apt to them if they are not the system's.
fn update() -> Result<Option<PathBuf>> {
    if !testkit::needs::is_in_path("apt-get") {
        bail!("it comes from Debian's packages, and this machine has no `apt-get`");
    }
    let mut settings = None;
    if !may_install() {
        let dir = workspace::target_directory()?.join("apt");
        for part in ["lists/partial", "archives/partial"] {
            fs::create_dir_all(dir.join(part))
                .with_context(|| format!("making `{}`", dir.display()))?;
        }
        let text =
            format!("Dir::State::Lists \"{0}/lists\";\nDir::Cache \"{0}\";\n", dir.display());
        fs::write(settings.insert(dir.join("apt.conf")), text)?;
    }
    let mut apt = Command::new("apt-get");
    apt.args(["update", "--quiet=2"]).envs(settings.iter().map(|file| ("APT_CONFIG", file)));
    // A single source that is away fails it, and the others may be enough.
    if let Err(error) = run(&mut apt) {
        eprintln!("warning: apt's lists may be out of date: {error:#}");
    }
    Ok(settings)
}

/// Runs a command to its end and fails unless it succeeds.
pub(super) fn run(command: &mut Command) -> Result<()> {
    let program = command.get_program().to_string_lossy().into_owned();
    let status = command.stdin(Stdio::null()).status();
    let status = status.with_context(|| format!("starting `{program}`"))?;
    if !status.success() {
        bail!("`{program}` failed: {status}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_names_the_program() {
        let error = run(&mut Command::new("false")).unwrap_err();
        assert!(error.to_string().starts_with("`false` failed: "), "{error}");
    }
}
