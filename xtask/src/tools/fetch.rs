//! How each thing gets below the target directory, where it changes nothing about the machine and needs no root.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result};

use super::debian;
use crate::workspace;

/// A copy of the list that a directory was made from, which is written when all of it has been installed.
pub(super) const INSTALLED: &str = "installed.txt";

/// Installing the server would start a service.
pub(super) fn etcd(dir: &Path, _: &str) -> Result<()> {
    debian::unpack(&["etcd-server", "etcd-client"], dir)
}

/// Installing it would start a service.
pub(super) fn rsyslog(dir: &Path, _: &str) -> Result<()> {
    debian::unpack(&["rsyslog", "rsyslog-gnutls", "libestr0", "libfastjson4"], dir)
}

/// A server, and the name service that asks it. Installing them would start services and change how users log in.
/// The server needs exactly its own version of `libldap`, and the system may have an older one.
pub(super) fn ldap(dir: &Path, _: &str) -> Result<()> {
    let server = ["slapd", "ldap-utils", "libldap-2.5-0", "libltdl7", "libwrap0"];
    debian::unpack(&[&server[..], &["nslcd", "libnss-ldapd"]].concat(), dir)
}

/// Installing it would start a service.
pub(super) fn nginx(dir: &Path, _: &str) -> Result<()> {
    debian::unpack(&["nginx"], dir)
}

/// For its `promtool`. Installing it would start a service.
pub(super) fn prometheus(dir: &Path, _: &str) -> Result<()> {
    debian::unpack(&["prometheus"], dir)
}

/// The tests of Python's standard library, and the library, which has their helpers.
pub(super) fn cpython(dir: &Path, _: &str) -> Result<()> {
    debian::unpack(&["libpython3.11-testsuite", "libpython3.11-stdlib"], dir)
}

/// That of Debian 12 does not start on new kernels, so this is the one of Debian 13.
pub(super) fn criu(dir: &Path, _: &str) -> Result<()> {
    debian::make_with(include_str!("criu.sh"), &[], dir)
}

/// The system of the fleet's machines.
pub(super) fn debian_12(dir: &Path, _: &str) -> Result<()> {
    debian::bootstrap("bookworm", dir)
}

/// The same with a newer systemd.
pub(super) fn debian_13(dir: &Path, _: &str) -> Result<()> {
    debian::bootstrap("trixie", dir)
}

/// The current kernel for virtual machines.
pub(super) fn kernel(dir: &Path, _: &str) -> Result<()> {
    const LATEST: &str = "linux-image-cloud-amd64";
    let depends = debian::with_lists("apt-cache")?.args(["depends", LATEST]).output()?;
    let depends = String::from_utf8_lossy(&depends.stdout);
    let package = depends.lines().find_map(|line| line.trim().strip_prefix("Depends: "));
    debian::unpack(&[package.with_context(|| format!("apt does not know `{LATEST}`"))?], dir)
}

/// Installing it would start services.
pub(super) fn slurm(dir: &Path, _: &str) -> Result<()> {
    debian::make_with(include_str!("slurm.sh"), &[], dir)
}

/// Installing it would start a service.
pub(super) fn sshd(dir: &Path, _: &str) -> Result<()> {
    debian::unpack(&["openssh-server", "libwrap0"], dir)
}

/// Debian does not have it.
pub(super) fn minio(dir: &Path, _: &str) -> Result<()> {
    from_conda_forge(dir, &["minio-server=2025.01.20.14.49.07"])
}

/// Building it would take minutes.
pub(super) fn mdbook(dir: &Path, _: &str) -> Result<()> {
    from_conda_forge(dir, &["mdbook=0.5.2"])
}

/// With the linter that it calls for scripts.
pub(super) fn actionlint(dir: &Path, _: &str) -> Result<()> {
    from_conda_forge(dir, &["actionlint=1.7.12", "shellcheck"])
}

/// Debian 12 has Open MPI 4.1, which behaves otherwise.
pub(super) fn open_mpi_5(dir: &Path, _: &str) -> Result<()> {
    from_conda_forge(dir, &["openmpi=5.0", "mpi4py"])
}

fn from_conda_forge(dir: &Path, packages: &[&str]) -> Result<()> {
    let mut micromamba = Command::new("micromamba");
    micromamba.args(["create", "--yes", "--quiet", "--channel", "conda-forge", "--prefix"]);
    let made = debian::run(micromamba.arg(dir).args(packages));
    made.context("it comes from conda-forge, with `micromamba`")
}

/// The packages of a lock file of npm.
pub(super) fn npm(dir: &Path, lock: &str) -> Result<()> {
    let lock = workspace::root().join(lock);
    fs::create_dir_all(dir)?;
    for name in ["package.json", "package-lock.json"] {
        fs::copy(lock.with_file_name(name), dir.join(name))
            .with_context(|| format!("copying {name}"))?;
    }
    let mut npm = Command::new("npm");
    npm.args(["ci", "--ignore-scripts", "--no-audit", "--no-fund", "--silent"]);
    debian::run(npm.current_dir(dir))
}

/// An environment of Python with the pinned packages of a list.
pub(super) fn python(dir: &Path, list: &str) -> Result<()> {
    let mut venv = Command::new("python3");
    venv.args(["-m", "venv"]).arg(dir);
    if let Err(error) = debian::run(&mut venv) {
        let error =
            error.context("it takes Python 3 with `venv`, which Debian has in `python3-venv`");
        if !debian::may_install() {
            return Err(error);
        }
        eprintln!("installing into the system, with apt-get: python3-venv");
        debian::install(&["python3-venv"]).context(error)?;
        debian::run(&mut venv)?;
    }
    let mut pip = Command::new(dir.join("bin/pip"));
    // The tests import few of the modules, and Python compiles those when they do.
    pip.args([
        "install",
        "--quiet",
        "--disable-pip-version-check",
        "--no-compile",
        "--requirement",
    ]);
    debian::run(pip.arg(workspace::root().join(list)))
}
