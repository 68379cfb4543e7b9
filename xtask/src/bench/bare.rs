//! The bare loops that Windlass is compared with.
//!
//! Two threads start a process, wait for its end, and start the next one. `two_threads` does nothing else, on the fast path
//! of `posix_spawn`. `contained` adds the same pipes and containment as Windlass; it is a program of the crate
//! `runner`. Each loop runs in its own process, since spawning gets slower with the memory of the parent.

use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context as _, Result, bail};

use crate::{programs, workspace};

const THREADS: usize = 2;

/// The command that runs the bare loop.
pub(super) fn two_threads(count: u32) -> Result<Command> {
    let mut command = Command::new(std::env::current_exe().context("finding the own program")?);
    command.arg("__bare-spawn").arg(count.to_string());
    command.stdin(Stdio::null()).stdout(Stdio::null());
    Ok(command)
}

/// The same with `xargs`.
pub(super) fn xargs(count: u32) -> Command {
    let mut command = Command::new("sh");
    command.arg("-c").arg(format!("seq {count} | xargs -P{THREADS} -n1 /bin/true"));
    command.stdin(Stdio::null()).stdout(Stdio::null());
    command
}

/// The command that runs the loop with pipes and containment.
pub(super) fn contained(program: &std::path::Path, count: u32) -> Command {
    let mut command = Command::new(program);
    command.arg(count.to_string()).arg(THREADS.to_string());
    command.stdin(Stdio::null()).stdout(Stdio::null());
    command
}

/// Builds the loop with pipes and containment, if the runner contains it.
pub(super) fn build_contained() -> Result<Option<PathBuf>> {
    if !workspace::root().join("crates/exec/runner/examples/bare_loop.rs").exists() {
        eprintln!("warning: the runner brings no bare loop, so its row is left out");
        return Ok(None);
    }
    programs::build(&["--package", "runner", "--example", "bare_loop"], "examples/bare_loop")
        .map(Some)
}

/// The bare loop, started as `cargo xtask __bare-spawn COUNT`.
pub(crate) fn child(args: &[String]) -> Result<ExitCode> {
    let [count] = args else { bail!("usage: cargo xtask __bare-spawn COUNT") };
    let count: u32 = count.parse().with_context(|| format!("reading the count `{count}`"))?;
    let taken = AtomicU32::new(0);
    std::thread::scope(|scope| {
        let threads: Vec<_> =
            (0..THREADS).map(|_| scope.spawn(|| spawn_until(count, &taken))).collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("the loop does not panic"))
    })?;
    Ok(ExitCode::SUCCESS)
}

/// A command without hooks and with an unchanged environment and directory takes the fast path.
fn spawn_until(count: u32, taken: &AtomicU32) -> Result<()> {
    while taken.fetch_add(1, Ordering::Relaxed) < count {
        super::run_well(&mut Command::new("/bin/true"), "/bin/true")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loops_succeed() {
        assert_eq!(child(&["5".to_owned()]).unwrap(), ExitCode::SUCCESS);
        assert!(child(&["five".to_owned()]).is_err());
        assert!(xargs(5).status().unwrap().success());
    }
}
