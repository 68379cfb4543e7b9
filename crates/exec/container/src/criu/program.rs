//! Calls of the program `criu`, by process 1 of the namespaces that a task has to itself.
//!
//! CRIU runs inside of them, so it dumps no namespace, and a restore finds all pids free.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::mount::{MountFlags, MountPropagationFlags, mount, mount_change};
use rustix::process::WaitOptions;
use rustix::thread::UnshareFlags;

use crate::{dump, fork, signals};

const LOG: &str = "criu.log";
/// The file among the images that says which pipes were standard output and error.
const PIPES: &str = "pipes";
/// Tasks get pids above this, and the kernel never comes back to those below. They are left for CRIU.
const RESERVED_PIDS: &str = "300";

/// The program.
#[derive(Clone, Copy)]
pub(super) struct Criu<'a>(pub(super) &'a Path);

/// Gives process 1 of a new namespace its own mounts, and a `/proc` with its own pids.
pub(super) fn mount_proc() -> std::io::Result<()> {
    fork::unshare(UnshareFlags::NEWNS)?;
    mount_change("/", MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC)?;
    let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
    Ok(mount("proc", "/proc", "proc", flags, None)?)
}

/// Must come before the start of a task. Without it, a restore may find a pid taken, and says so.
pub(super) fn reserve_pids() {
    let _ = fs::write("/proc/sys/kernel/ns_last_pid", RESERVED_PIDS);
}

/// Sends a signal to all other processes of the namespace.
pub(super) fn signal_all(signal: i32) {
    assert_eq!(std::process::id(), 1, "anywhere else, this would reach the whole machine");
    // SAFETY: a simple system call.
    unsafe { libc::kill(-1, signal) };
}

/// Ends all other processes of the namespace.
pub(super) fn kill_all() {
    signal_all(libc::SIGKILL);
    while rustix::process::wait(WaitOptions::empty()).is_ok() {}
}

impl Criu<'_> {
    /// Dumps `main` with its descendants, and leaves them stopped. After an error they run.
    pub(super) fn dump(self, main: i32, images: &Path) -> Result<(), String> {
        let pipe = |fd| fs::read_link(format!("/proc/self/fd/{fd}")).unwrap_or_default();
        let pipes = format!("{}\n{}", pipe(1).display(), pipe(2).display());
        let made = fs::create_dir_all(images).and_then(|()| fs::write(images.join(PIPES), pipes));
        made.map_err(|error| format!("cannot write `{}`: {error}", images.display()))?;
        self.run(images, &["dump", "--leave-stopped", "--tree", &main.to_string()])?;
        let Some(name) = orphan(main) else { return Ok(()) };
        signal_all(libc::SIGCONT);
        Err(format!("the parent of its process `{name}` has ended, so that would be left behind"))
    }

    /// Restores a dump as a child of this process, with its output in the pipes of this process. Returns its pid.
    pub(super) fn restore(self, images: &Path) -> Result<i32, String> {
        let pipes = fs::read_to_string(images.join(PIPES)).unwrap_or_default();
        let mut pipes = Vec::from_iter(pipes.lines());
        pipes.dedup();
        let inherited =
            pipes.iter().zip(1..).map(|(pipe, fd)| format!("--inherit-fd=fd[{fd}]:{pipe}"));
        let inherited = Vec::from_iter(inherited);
        let mut words = vec!["restore", "--restore-detached", "--restore-sibling", "--pidfile=pid"];
        words.extend(inherited.iter().map(String::as_str));
        let restored = self.run(images, &words);
        reserve_pids();
        let main = restored.and_then(|()| {
            let pid = fs::read_to_string(images.join("pid")).unwrap_or_default();
            pid.trim().parse().map_err(|_| "CRIU has not named its process".to_owned())
        });
        main.inspect_err(|_| kill_all())
    }

    fn run(self, images: &Path, words: &[&str]) -> Result<(), String> {
        let mut command = Command::new(self.0);
        // The processes stay in the cgroup of the attempt, which is that of CRIU.
        command.args(words).args(["--manage-cgroups=ignore", "--file-locks", "--log-file", LOG]);
        command.arg("--images-dir").arg(images).current_dir(images).stdin(Stdio::null());
        command.env_clear().env("PATH", crate::rootfs::PATH);
        // A signal to all processes of the attempt must not end it while it holds the task.
        let own_signals = || {
            signals::unblock_only(&[libc::SIGCHLD, libc::SIGALRM, libc::SIGTRAP]);
            Ok(())
        };
        // SAFETY: the process has a single thread, so its copy may do anything.
        let status = unsafe { command.pre_exec(own_signals) }.status();
        let status =
            status.map_err(|error| format!("cannot run `{}`: {error}", self.0.display()))?;
        let log = images.join(LOG);
        let errors = dump::errors_in(&log);
        let _ = fs::remove_file(log);
        if status.success() {
            Ok(())
        } else {
            Err(errors.unwrap_or_else(|| format!("CRIU has ended with {status}")))
        }
    }
}

/// The name of a process that this one has inherited, and that is therefore not in the dump.
fn orphan(main: i32) -> Option<String> {
    let pids = fs::read_dir("/proc").ok()?.flatten();
    let pids = pids.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    pids.filter(|pid| *pid != main).find_map(|pid| {
        let status = fs::read(format!("/proc/{pid}/status")).ok()?;
        let status = String::from_utf8_lossy(&status);
        let is_orphan = status.contains("\nPPid:\t1\n") && !status.contains("\nState:\tZ");
        let name = status.lines().next()?.strip_prefix("Name:\t")?;
        is_orphan.then(|| name.to_owned())
    })
}
