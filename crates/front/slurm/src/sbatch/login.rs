//! `--get-user-env`: the variables that the caller's login shell sets.
//!
//! Slurm reads them on the node. Here the shell runs at the submission, so that no node has to wait for a profile.

use std::ffi::{OsStr, OsString};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use client::failure::Failure;

use crate::command::failed;
use crate::job::links_directory;

/// How long the shell may take by default, as in Slurm.
const SECONDS: u64 = 8;
const OUTPUT_BYTES_MAX: u64 = 4 << 20;
/// The line after which the variables follow. A profile may print anything before it.
const MARK: &str = "WINDLASS-LOGIN-VARIABLES";

/// `value` is that of the flag: seconds, a letter for Slurm's way to log in, or both.
pub(super) async fn variables(value: &str) -> Result<Vec<(OsString, OsString)>, Failure> {
    let seconds = value.trim_end_matches(char::is_alphabetic).parse().ok();
    let limit = Duration::from_secs(seconds.filter(|seconds| *seconds > 0).unwrap_or(SECONDS));
    let shell = std::env::var_os("SHELL").unwrap_or_else(|| "/bin/sh".into());
    // Every shell takes a dash before its name for a login.
    let name = format!("-{}", Path::new(&shell).file_name().unwrap_or_default().display());
    let kept = ["HOME", "USER", "LOGNAME", "SHELL"].into_iter();

    let mut child = Command::new(&shell)
        .arg0(name)
        .args(["-c", &format!("echo {MARK}; exec /usr/bin/env -0")])
        .env_clear()
        .envs(kept.filter_map(|name| Some((name, std::env::var_os(name)?))))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .map_err(failed("start your login shell for --get-user-env"))?;
    let stdout = child.stdout.take().expect("it is piped");
    let read = tokio::task::spawn_blocking(move || {
        let mut output = Vec::new();
        stdout.take(OUTPUT_BYTES_MAX).read_to_end(&mut output).map(|_| output)
    });
    let output = tokio::time::timeout(limit, read).await;
    let _ = child.kill(); // It has usually ended.
    let _ = child.wait();

    let found = if let Ok(Ok(Ok(output))) = output { parse(&output) } else { None };
    found.ok_or_else(|| {
        Failure::new("--get-user-env: your login shell has not printed its variables in time")
            .hint("allow it more with `--get-user-env=SECONDS`, or leave the flag out")
    })
}

fn parse(output: &[u8]) -> Option<Vec<(OsString, OsString)>> {
    let mark = format!("{MARK}\n");
    let start = output.windows(mark.len()).position(|window| window == mark.as_bytes())?;
    let variable = |entry: &[u8]| {
        let at = entry.iter().position(|byte| *byte == b'=')?;
        let name = OsStr::from_bytes(&entry[..at]).to_owned();
        let mut value = OsString::new();
        // The script still has to find `srun`.
        if name == "PATH"
            && let Some(links) = links_directory()
        {
            value.push(links + ":");
        }
        value.push(OsStr::from_bytes(&entry[at + 1..]));
        Some((name, value))
    };
    Some(output[start + mark.len()..].split(|byte| *byte == 0).filter_map(variable).collect())
}
