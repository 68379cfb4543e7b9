//! What the archive and the Debian package have in common: the binary, manual pages, completions, the changelog
//! and the alert rules for Prometheus.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::files::install;
use crate::tools::run_program;
use crate::workspace;

const HINT: &str = "it was built just now";

/// Writes these below `prefix`. Debian has a directory of its own for the completions of zsh.
pub(super) fn fill(binary: &Path, prefix: &Path, zsh_directory: &str) -> Result<()> {
    install(binary, &prefix.join("bin/windlass"), 0o755)?;
    let (share, changes) = (prefix.join("share"), workspace::root().join("CHANGELOG.md"));
    install(&changes, &share.join("doc/windlass/CHANGELOG.md"), 0o644)?;
    let rules = workspace::root().join("contrib/prometheus/alerts.yml");
    install(&rules, &share.join("windlass/prometheus/alerts.yml"), 0o644)?;
    fs::create_dir_all(share.join("man/man1"))?;
    run_program(Command::new(binary).arg("man").arg(share.join("man/man1")), HINT)?;
    for (shell, path) in [
        ("bash", "bash-completion/completions/windlass"),
        ("zsh", &format!("zsh/{zsh_directory}/_windlass")),
        ("fish", "fish/vendor_completions.d/windlass.fish"),
    ] {
        let script = run_program(Command::new(binary).args(["completions", shell]), HINT)?;
        let path = share.join(path);
        fs::create_dir_all(path.parent().expect("the path has a parent"))?;
        fs::write(&path, script).with_context(|| format!("writing `{}`", path.display()))?;
    }
    Ok(())
}
