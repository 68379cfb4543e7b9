//! Waits for another process to exit, using a pidfd because a pid may be reused.

use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fd::OwnedFd;
use rustix::process::{Pid, PidfdFlags, pidfd_open};

/// Another process on this machine.
pub struct Process(OwnedFd);

impl Process {
    /// Returns `None` if there is no such process.
    pub fn open(pid: u32) -> Option<Process> {
        let pid = Pid::from_raw(i32::try_from(pid).ok()?)?;
        pidfd_open(pid, PidfdFlags::empty()).ok().map(Process)
    }

    /// Blocks the thread until the process exits or the limit has passed; returns whether it has exited.
    pub fn exits_within(&self, limit: Duration) -> bool {
        let timeout = Timespec { tv_sec: limit.as_secs() as i64, tv_nsec: 0 };
        let mut fds = [PollFd::new(&self.0, PollFlags::IN)];
        poll(&mut fds, Some(&timeout)).is_ok_and(|ready| ready > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exit_is_noticed() {
        let mut child = std::process::Command::new("cat")
            .stdin(std::process::Stdio::piped())
            .stdout(std::process::Stdio::null())
            .spawn()
            .unwrap();
        let process = Process::open(child.id()).unwrap();
        assert!(!process.exits_within(Duration::ZERO));
        drop(child.stdin.take());
        assert!(process.exits_within(Duration::from_secs(10)));
        child.wait().unwrap();
        assert!(Process::open(0).is_none());
    }
}
