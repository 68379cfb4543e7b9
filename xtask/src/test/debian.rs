//! Programs that the tests need, installed from Debian packages if they are missing.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail};

/// Programs and their packages: `curl` for the REST examples, `ip` and `nft` for simulated networks, `faketime` for
/// wrong clocks, btrfs for the journal, QEMU with busybox for cgroup v2, Docker with a registry and
/// Podman with its init and its id maps for containers, compressors for root file systems, `git` for uploads, and
/// Chromium and npm for the dashboard.
const PROGRAMS: [(&str, &str); 19] = [
    ("git", "git"),
    ("newuidmap", "uidmap"),
    ("podman", "podman"),
    ("catatonit", "catatonit"),
    ("chromedriver", "chromium-driver"),
    ("npm", "npm"),
    ("dockerd", "docker.io"),
    ("docker-registry", "docker-registry"),
    ("busybox", "busybox-static"),
    ("zstd", "zstd"),
    ("xz", "xz-utils"),
    ("bzip2", "bzip2"),
    ("qemu-system-x86_64", "qemu-system-x86"),
    ("curl", "curl"),
    ("ip", "iproute2"),
    ("nft", "nftables"),
    ("faketime", "faketime"),
    ("mkfs.btrfs", "btrfs-progs"),
    ("mpirun", "openmpi-bin"),
];

/// Installs the packages whose programs are missing.
pub(crate) fn install_missing() -> Result<()> {
    let missing = PROGRAMS.iter().filter(|(program, _)| !is_installed(program));
    missing.map(|(_, package)| *package).try_for_each(install)
}

/// Installs a package.
pub(super) fn install(package: &str) -> Result<()> {
    let mut apt = Command::new("apt-get");
    apt.args(["install", "--yes", "--quiet", "--no-install-recommends", package])
        .env("DEBIAN_FRONTEND", "noninteractive");
    run(&mut apt).with_context(|| format!("installing the Debian package `{package}`"))
}

/// Unpacks packages into a new directory without installing them. It appears only when it is complete.
pub(super) fn unpack(packages: &[&str], dir: &Path) -> Result<()> {
    let unpacked = dir.with_extension("new");
    fs::create_dir_all(&unpacked).with_context(|| format!("making `{}`", unpacked.display()))?;
    let script =
        r#"apt-get download --quiet "$1" && dpkg-deb --extract "$1"_*.deb . && rm ./*.deb"#;
    for package in packages {
        run(Command::new("sh").args(["-c", script, "sh", package]).current_dir(&unpacked))?;
    }
    fs::rename(&unpacked, dir).with_context(|| format!("making `{}`", dir.display()))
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

/// Whether the program can be started; not all of them support `--version`.
fn is_installed(program: &str) -> bool {
    let mut command = Command::new(program);
    command.arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).stdin(Stdio::null());
    command.status().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_programs_and_failures_are_reported() {
        assert!(is_installed("sh") || is_installed("cargo"));
        assert!(!is_installed("no-such-program-of-windlass"));
        let error = run(&mut Command::new("false")).unwrap_err();
        assert!(error.to_string().starts_with("`false` failed: "), "{error}");
    }
}
