//! Finds out whether CRIU works on this machine, by dumping and restoring a process.
//!
//! `criu check` passes on kernels on which every dump fails, and in containers that forbid what a shim needs.

use std::ffi::OsString;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use rustix::mount::{MountFlags, mount};
use rustix::thread::UnshareFlags;

use super::program::{self, Criu};
use crate::launch::DUMPED_WORK_DIR;
use crate::{fork, rootfs, signals};

/// The hidden command that runs a trial. Its argument is the program.
pub const TRIAL: &str = "__criu-trial";
/// After so many seconds a trial has failed.
const TIMEOUT_S: u32 = 60;

/// The CRIU of this machine, if there is one and this user is root.
pub fn find() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let dirs = std::env::split_paths(&path).chain(std::env::split_paths(rootfs::PATH));
    let mut programs = dirs.filter(|dir| dir.is_absolute()).map(|dir| dir.join("criu"));
    rustix::process::geteuid().is_root().then(|| programs.find(|path| path.is_file())).flatten()
}

/// Has `exe`, which is this program, run a trial. Returns the version of CRIU, or why it has failed.
pub fn try_out(exe: &Path, criu: &Path) -> Result<String, String> {
    let ran = Command::new(exe).arg(TRIAL).arg(criu).stdin(Stdio::null()).output();
    let ran = ran.map_err(|error| format!("cannot start it: {error}"))?;
    let [out, err] = [&ran.stdout, &ran.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    let version = out.lines().find_map(|line| line.strip_prefix("Version: "));
    if ran.status.success()
        && let Some(version) = version
    {
        return Ok(format!("{:.40}", version.trim()));
    }
    Err(err.lines().last().map_or_else(|| ran.status.to_string(), str::to_owned))
}

/// Runs a trial. The process must have no other threads.
pub fn trial(mut arguments: impl Iterator<Item = OsString>) -> ExitCode {
    let criu = PathBuf::from(arguments.next().unwrap_or_default());
    // What the daemon has inherited would be dumped with the process.
    // SAFETY: a simple system call.
    unsafe { libc::syscall(libc::SYS_close_range, 3, u32::MAX, libc::CLOSE_RANGE_CLOEXEC) };
    let first = fork::unshare(UnshareFlags::NEWPID)
        .and_then(|()| fork::spawn(|| dump_and_restore(&criu).map_or_else(failed, |()| 0)));
    // SAFETY: a simple system call.
    unsafe { libc::alarm(TIMEOUT_S) };
    ExitCode::from(match first.map(fork::wait) {
        Ok(ended) => ended.map_or(1, |(_, ending)| signals::exit_code(&ending)),
        Err(error) => failed(format!("cannot make a namespace, which needs root: {error}")),
    })
}

fn failed(why: String) -> u8 {
    eprintln!("{why}");
    1
}

fn dump_and_restore(criu: &Path) -> Result<(), String> {
    let _ = rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL));
    let images = Path::new(DUMPED_WORK_DIR);
    let mounted = program::mount_proc().and_then(|()| fs::create_dir_all(images));
    mounted
        .and_then(|()| Ok(mount("tmpfs", images, "tmpfs", MountFlags::empty(), None)?))
        .map_err(|error| format!("cannot mount what a task needs: {error}"))?;
    let version = Command::new(criu).arg("--version").status();
    version.map_err(|error| format!("cannot run `{}`: {error}", criu.display()))?;
    program::reserve_pids();
    let mut sleep = Command::new("sleep");
    sleep.arg("600").env("PATH", rootfs::PATH).current_dir("/").stdin(Stdio::null());
    // SAFETY: the process has a single thread, so its copy may do anything.
    unsafe { sleep.pre_exec(|| Ok(rustix::process::setsid().map(drop)?)) };
    let main = sleep.spawn().map_err(|error| format!("cannot run `sleep`: {error}"))?.id();
    Criu(criu).dump(main.cast_signed(), images)?;
    program::kill_all();
    Criu(criu).restore(images).map(drop)
}
