//! Finds the commit that `--version` names, and passes it on as `WINDLASS_BUILD`.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // Otherwise each commit would have this crate and all of its tests compiled again.
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        return println!("cargo::rustc-env=WINDLASS_BUILD=debug build");
    }
    let branch = git(&["symbolic-ref", "HEAD"]).unwrap_or_else(|| "HEAD".to_owned());
    for name in ["HEAD", "logs/HEAD", &branch] {
        let path = git(&["rev-parse", "--git-path", name]);
        // For cargo, a missing file has always changed.
        if let Some(path) = path.filter(|path| Path::new(path).exists()) {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    let commit = git(&["rev-parse", "--short=8", "HEAD"]);
    println!("cargo::rustc-env=WINDLASS_BUILD={}", commit.as_deref().unwrap_or("unknown commit"));
}

/// Asks only this repository, since sources without one may lie inside of another.
fn git(words: &[&str]) -> Option<String> {
    let output = Command::new("git").arg("--git-dir=../../../.git").args(words).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
