//! Reads files and runs credential helpers with the rights of a task's user.
//!
//! The node may be root, and the user decides where a link leads and what a helper does. So it must never do either
//! with its own rights for another user, or wait for a helper without a limit.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Gid, Pid, Signal, Uid, kill_process_group};
use rustix::thread;

const OUTPUT_BYTES_MAX: usize = 1 << 20;
/// How often a program is looked at that has closed its output, but has not exited.
const EXIT_INTERVAL: Duration = Duration::from_millis(5);

/// The user that a task runs as.
#[derive(Clone, Debug)]
pub struct TaskUser {
    /// Its ids and its home directory.
    pub account: users::User,
    /// Whether it is not the user of the node.
    pub is_other: bool,
}

/// How a program has ended.
pub(super) struct Output {
    pub(super) is_success: bool,
    pub(super) stdout: Vec<u8>,
}

impl TaskUser {
    /// A path in a variable of the node. Those variables say nothing about other users.
    pub(super) fn variable(&self, name: &str) -> Option<PathBuf> {
        if self.is_other {
            return None;
        }
        std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
    }

    pub(super) fn home(&self) -> PathBuf {
        self.variable("HOME").unwrap_or_else(|| self.account.home.clone().into())
    }

    /// Where systemd keeps the files of the user's sessions.
    pub(super) fn runtime_dir(&self) -> PathBuf {
        let usual = || format!("/run/user/{}", self.account.uid).into();
        self.variable("XDG_RUNTIME_DIR").unwrap_or_else(usual)
    }

    /// The content of a file; `None` if the user cannot read it.
    pub(super) fn read(&self, path: &Path, timeout: Duration) -> io::Result<Option<Vec<u8>>> {
        if self.is_other {
            // Changing the ids of a thread instead would neither end at a named pipe nor at a file system that hangs.
            let output = self.run(Command::new("cat").arg("--").arg(path), "", timeout)?;
            return Ok(output.is_success.then_some(output.stdout));
        }

        let Ok(file) = File::open(path) else { return Ok(None) };
        let mut bytes = Vec::new();
        file.take(OUTPUT_BYTES_MAX as u64).read_to_end(&mut bytes)?;
        Ok(Some(bytes))
    }

    /// Runs a program with a short `input`. After `timeout` it is killed.
    pub(super) fn run(
        &self,
        command: &mut Command,
        input: &str,
        timeout: Duration,
    ) -> io::Result<Output> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        command.current_dir("/");
        if self.is_other {
            self.switch_to(command);
        }
        // In a session of its own, it cannot reach the node's terminal.
        // SAFETY: the closure makes one system call.
        unsafe { command.pre_exec(|| Ok(rustix::process::setsid().map(drop)?)) };

        let mut child = command.spawn()?;
        // A program may exit without reading.
        let _ = child.stdin.take().expect("it is piped").write_all(input.as_bytes());
        let output = collect(&mut child, Instant::now() + timeout);
        if output.is_err() {
            let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
            let _ = child.wait();
        }
        output
    }

    /// Gives a command the ids of the user, and none of the node's variables but the search path.
    fn switch_to(&self, command: &mut Command) {
        let users::User { name, uid, gid, groups, home, .. } = &self.account;
        let path = std::env::var("PATH").unwrap_or_else(|_| "/usr/local/bin:/usr/bin:/bin".into());
        command.env_clear().env("HOME", home).env("USER", name).env("LOGNAME", name);
        command.env("PATH", format!("{path}:{home}/.local/bin:{home}/bin"));
        command.env("XDG_RUNTIME_DIR", self.runtime_dir());

        // The kernel takes the highest id for "no change".
        let is_valid = *uid != u32::MAX && *gid != u32::MAX;
        let uid = Uid::from_raw_unchecked(*uid);
        let gid = Gid::from_raw_unchecked(*gid);
        let groups: Vec<Gid> = groups.iter().copied().map(Gid::from_raw_unchecked).collect();
        let switch = move || {
            if !is_valid {
                return Err(io::ErrorKind::InvalidInput.into());
            }
            thread::set_thread_groups(&groups)?;
            thread::set_thread_res_gid(gid, gid, gid)?;
            Ok(thread::set_thread_res_uid(uid, uid, uid)?)
        };
        // SAFETY: the closure only makes system calls, in a process with one thread.
        unsafe { command.pre_exec(switch) };
    }
}

fn collect(child: &mut Child, deadline: Instant) -> io::Result<Output> {
    let mut pipe = child.stdout.take().expect("it is piped");
    let mut stdout = Vec::new();
    let mut buffer = [0; 16 << 10];
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let left = Timespec::try_from(left).map_err(io::Error::other)?;
        match poll(&mut [PollFd::new(&pipe, PollFlags::IN)], Some(&left)) {
            Err(rustix::io::Errno::INTR) => continue,
            Ok(0) => return Err(io::ErrorKind::TimedOut.into()),
            ready => ready?,
        };
        match pipe.read(&mut buffer)? {
            0 => break,
            length => stdout.extend_from_slice(&buffer[..length]),
        }
        if stdout.len() > OUTPUT_BYTES_MAX {
            return Err(io::Error::other("it has more than 1 MiB"));
        }
    }

    while Instant::now() < deadline {
        if let Some(status) = child.try_wait()? {
            return Ok(Output { is_success: status.success(), stdout });
        }
        std::thread::sleep(EXIT_INTERVAL);
    }
    Err(io::ErrorKind::TimedOut.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_hangs_or_prints_without_end_is_killed() {
        let user = TaskUser { account: users::User::default(), is_other: false };
        let error = |script, timeout_ms| {
            let timeout = Duration::from_millis(timeout_ms);
            user.run(Command::new("sh").args(["-c", script]), "", timeout).err().unwrap().kind()
        };
        assert_eq!(error("tail -f /dev/null", 50), io::ErrorKind::TimedOut);
        assert_eq!(error("exec tail -f /dev/null >/dev/null", 50), io::ErrorKind::TimedOut);
        assert_eq!(error("yes", 600_000), io::ErrorKind::Other);
    }
}
