//! Learns what the processes that were asked for a checkpoint have answered, although they are the children of others.
//!
//! `train | tee log` exits with 0 after `train` has saved its state and exited with 85, and so does a script that goes
//! on. Nothing else tells that from a training that has finished: both may have written to their checkpoint, and end
//! soon after the signal. Since Linux 6.15, a pidfd keeps the exit code of a process that somebody else has reaped.

use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

use model::{Checkpoint, Ending};
use rustix::process::{Pid, PidfdFlags, pidfd_open};

/// How many processes of one attempt are watched. Each takes a file descriptor.
const WATCHED_MAX: usize = 16;

/// The processes that have got the signal for a checkpoint.
#[derive(Debug, Default)]
pub struct Asked {
    processes: Vec<OwnedFd>,
}

impl Asked {
    /// Call it before the signal is sent, because a process that was reaped cannot be opened.
    pub fn watch(pids: &[i32]) -> Asked {
        let open = |pid: &i32| pidfd_open(Pid::from_raw(*pid)?, PidfdFlags::empty()).ok();
        Asked { processes: pids.iter().filter_map(open).take(WATCHED_MAX).collect() }
    }

    /// Turns the exit code 0 of the attempt into 85, if one of them has exited with that.
    pub fn reveal_answer(&self, ending: &mut Ending) {
        let answer = Checkpoint::EXIT_CODE.into();
        let mut codes = self.processes.iter().filter_map(exit_code);
        if *ending == (Ending::Exited { code: 0 }) && codes.any(|code| code == answer) {
            *ending = Ending::Exited { code: answer };
        }
    }
}

/// `None` if the process was not reaped yet or was killed, and on an older kernel.
fn exit_code(process: &OwnedFd) -> Option<i32> {
    let wanted = u64::from(libc::PIDFD_INFO_EXIT);
    // SAFETY: the struct has only integers.
    let mut info: libc::pidfd_info = unsafe { std::mem::zeroed() };
    info.mask = wanted;

    // SAFETY: the number of the request includes the size of the struct, and the kernel writes no more.
    let status = unsafe { libc::ioctl(process.as_raw_fd(), libc::PIDFD_GET_INFO, &raw mut info) };
    if status != 0 || info.mask & wanted == 0 {
        return None;
    }
    ExitStatus::from_raw(info.exit_code).code()
}
