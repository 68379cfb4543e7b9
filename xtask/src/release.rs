//! Makes the files of a release from a commit, and installs each of them as a user would.
//!
//! It publishes nothing. The checksums are written last, so a directory that has them holds only what has passed.

use std::fs;
use std::process::{Command, ExitCode};

use anyhow::{Context as _, Result, ensure};

use crate::files::{below, clear};
use crate::tools::run_program;
use crate::{package, site, tools, workspace};

/// Builds everything into `target/release-files`, and prints the checksums.
pub(crate) fn run(args: &[String]) -> Result<ExitCode> {
    ensure!(args.is_empty(), "`release` takes no arguments; `package` builds single files");
    let (root, target) = (workspace::root(), workspace::target_directory()?);
    let git = |words: &[&str]| {
        run_program(Command::new("git").current_dir(&root).args(words), "install git")
    };
    let changed = git(&["status", "--porcelain"])?;
    ensure!(
        changed.is_empty(),
        "the binary will name its commit, so commit these first:\n{changed}"
    );
    let commit = git(&["rev-parse", "--short=8", "HEAD"])?;
    let changes = fs::read_to_string(root.join("CHANGELOG.md")).context("reading the changelog")?;
    let heading = format!("## {}", workspace::VERSION);
    ensure!(changes.lines().any(|line| line == heading), "the changelog has no `{heading}`");

    let out = target.join("release-files");
    clear(&out)?;
    let site = site::build(&target.join("site"))?;
    package::pack(&site, &format!("windlass-{}-manual", workspace::VERSION), &out)?;
    let binary = package::build_all(&out)?;
    let said = run_program(Command::new(&binary).arg("--version"), "it was built just now")?;
    let wanted = format!("windlass {} ({})", workspace::VERSION, commit.trim());
    ensure!(said.trim() == wanted, "the binary calls itself `{}`, not `{wanted}`", said.trim());

    tools::install(&["busybox", "ip", "mkfs.ext4", "target/debian-12"])?;
    let mut tests = workspace::cargo();
    tests.args(["test", "--locked", "--package", "xtask", "--test", "package", "--"]);
    let tried = tests.arg("--test-threads=1").env("WINDLASS_PACKAGES", &out).status();
    ensure!(
        tried.context("starting `cargo test`")?.success(),
        "a file of the release does not work"
    );

    let mut sums = Command::new("sha256sum");
    let sums = run_program(sums.current_dir(&out).args(below(&out)?), "install GNU coreutils")?;
    fs::write(out.join("SHA256SUMS"), &sums).context("writing the checksums")?;
    println!("{sums}in {}", out.display());
    Ok(ExitCode::SUCCESS)
}
