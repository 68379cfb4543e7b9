//! Runs the programs and scripts that the machines are made with.

use std::ffi::OsStr;
use std::process::{Command, Stdio};

use testkit::{CommandOutput, text};

/// A command that inherits nothing from the environment of the user, such as the address of another node.
pub(crate) fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.env_clear().env("PATH", "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
    command.env("HOME", "/root").stdin(Stdio::null());
    command
}

/// Runs a command, and returns its stdout, or all that it has printed if it fails.
pub(crate) fn run(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|error| format!("cannot start {command:?}: {error}"))?;
    if !output.status.success() {
        return Err(CommandOutput(output).to_string());
    }
    Ok(text(&output.stdout))
}

/// Runs a command that has to succeed, and returns its stdout.
#[track_caller]
pub(crate) fn succeed(command: &mut Command) -> String {
    match run(command) {
        Ok(stdout) => stdout,
        Err(failure) => panic!("{command:?}: {failure}"),
    }
}
