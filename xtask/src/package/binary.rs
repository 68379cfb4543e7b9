//! Builds the static binary.
//!
//! Uses musl if the toolchain includes it, or otherwise links the C library of the machine statically. This is just as
//! independent, because users are looked up in files and not through a library loaded at run time.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use crate::files::install;
use crate::workspace;

/// For the program only, so that its dependencies can be shared with other builds.
const FLAGS: [&str; 2] = ["target-feature=+crt-static", "strip=symbols"];

/// The table of relocations, which each start reads, shrinks from megabytes to kilobytes. The C library has to know that format.
const PACKED: &str = "link-arg=-Wl,-z,pack-relative-relocs";
const GLIBC_THAT_UNPACKS: (u32, u32) = (2, 36);

/// Crates that are optimized for the simulation only. A quick build for tests does not need that.
const SIMULATED: [&str; 4] = ["model", "proto", "reactor", "state-machine"];

/// Builds the binary and copies it to `out`.
pub(super) fn build(profile: &str, out: &Path) -> Result<PathBuf> {
    let (mut cargo, built) = command(profile)?;
    let status = cargo.status().context("starting `cargo rustc`")?;
    ensure!(status.success(), "the static binary does not build");
    let to = out.join(format!("windlass-{}-{}-linux", workspace::VERSION, std::env::consts::ARCH));
    install(&built, &to, 0o755)?;
    Ok(to)
}

/// The build command, and the path of its result.
pub(super) fn command(profile: &str) -> Result<(Command, PathBuf)> {
    let target = workspace::target_directory()?;
    // The binary that is not static keeps its own directory.
    let mut built = target.join("static");
    let mut cargo = workspace::cargo();
    cargo.env("CARGO_BUILD_BUILD_DIR", &target).arg("rustc").arg("--target-dir").arg(&built);
    cargo.args(["--locked", "--package", "windlass", "--bin", "windlass", "--profile", profile]);
    if profile == "dev" {
        let quick = |name: &&str| format!("profile.dev.package.{name}.opt-level=0");
        cargo.args(SIMULATED.iter().map(quick).flat_map(|quick| ["--config".to_owned(), quick]));
        cargo.args(["--config", "profile.dev.debug=false"]);
    }
    let musl = musl()?;
    let packs = musl.is_some() || glibc().is_some_and(|version| version >= GLIBC_THAT_UNPACKS);
    if let Some(musl) = musl {
        cargo.args(["--target", &musl]);
        built.push(musl);
    }
    cargo
        .arg("--")
        .args(FLAGS.into_iter().chain(packs.then_some(PACKED)).flat_map(|flag| ["-C", flag]));
    built.push(if profile == "dev" { "debug" } else { profile });
    Ok((cargo, built.join("windlass")))
}

/// The version of the machine's C library.
fn glibc() -> Option<(u32, u32)> {
    let said = Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?.stdout;
    let mut numbers = str::from_utf8(&said).ok()?.trim().strip_prefix("glibc ")?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

/// The musl target, if the toolchain includes its standard library.
fn musl() -> Result<Option<String>> {
    let musl = format!("{}-unknown-linux-musl", std::env::consts::ARCH);
    let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let output = Command::new(rustc)
        .args(["--print", "target-libdir", "--target", &musl])
        .output()
        .context("starting `rustc`")?;
    let libdir = PathBuf::from(String::from_utf8_lossy(&output.stdout).trim());
    Ok((output.status.success() && libdir.is_dir()).then_some(musl))
}
