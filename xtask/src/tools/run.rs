//! Runs the programs of others that make packages and the site.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};

/// Runs a program to its end and returns its output. An error has its stderr, or the hint if it cannot start.
pub(crate) fn run_program(command: &mut Command, hint: &str) -> Result<String> {
    let shown = format!("`{}`", command.get_program().display());
    let output = command.output().with_context(|| format!("starting {shown}: {hint}"))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{shown} failed, {}: {}", output.status, stderr.trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
