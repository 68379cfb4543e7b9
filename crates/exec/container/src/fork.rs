//! Processes and namespaces of a shim, which has a single thread.

use std::io::{self, PipeReader, PipeWriter, Read, Write};

use model::{Ending, Outcome};
use rustix::process::WaitOptions;
use rustix::thread::UnshareFlags;

use crate::signals;
use crate::state::EndNote;

/// Runs `child` in a copy of this process, which exits with its result. This process drops it.
pub(crate) fn spawn(child: impl FnOnce() -> u8) -> io::Result<i32> {
    // SAFETY: there is no other thread, so the copy holds no lock that it cannot release.
    match unsafe { libc::fork() } {
        -1 => Err(io::Error::last_os_error()),
        0 => {
            let code = std::panic::catch_unwind(std::panic::AssertUnwindSafe(child)).unwrap_or(125);
            // SAFETY: a simple system call.
            unsafe { libc::_exit(code.into()) }
        }
        pid => Ok(pid),
    }
}

/// Waits for a child, or for any with -1; `None` if there is none.
pub(crate) fn wait(pid: i32) -> Option<(i32, Ending)> {
    wait_with(pid, 0)
}

/// Reaps a child that has ended, if there is one.
pub(crate) fn reap() -> Option<(i32, Ending)> {
    wait_with(-1, libc::WNOHANG)
}

fn wait_with(pid: i32, flags: i32) -> Option<(i32, Ending)> {
    let mut status = 0;
    // SAFETY: the call writes to `status`.
    let pid = unsafe { libc::waitpid(pid, &mut status, flags) };
    let ending = if libc::WIFSIGNALED(status) {
        Ending::Signaled { signal: libc::WTERMSIG(status) }
    } else {
        Ending::Exited { code: libc::WEXITSTATUS(status) }
    };
    (pid > 0).then_some((pid, ending))
}

pub(crate) fn unshare(namespaces: UnshareFlags) -> io::Result<()> {
    // SAFETY: only the table of descriptors would be unsafe to unshare.
    Ok(unsafe { rustix::thread::unshare_unsafe(namespaces - UnshareFlags::FILES) }?)
}

/// For process 1 of a namespace: notes the end of its command, and returns when no process is left. If some outlive the
/// command, its code is sent to `linger`.
pub(crate) fn finish(outcome: Outcome, end: &EndNote, mut linger: PipeWriter) {
    let code = signals::exit_code(&outcome.ending);
    end.write(Outcome { cpu_us: children_cpu_us(), ..outcome });
    if rustix::process::wait(WaitOptions::NOHANG).is_ok() {
        let _ = linger.write_all(&[code]);
        while wait(-1).is_some() {}
    }
}

/// For its parent: waits for the end of the command. Process 1 stays while that has left processes, which the supervisor
/// treats like those of any task.
pub(crate) fn until_finished(first: i32, mut lingers: PipeReader) -> Ending {
    let mut code = [0];
    match lingers.read(&mut code) {
        Ok(1) => Ending::Exited { code: code[0].into() },
        _ => wait(first).map_or(Ending::Gone, |(_, ending)| ending),
    }
}

/// The CPU time of all descendants of this process that have been waited for.
pub fn children_cpu_us() -> u64 {
    // SAFETY: all zeros is a valid `rusage`, which the call fills in.
    let usage = unsafe {
        let mut usage = std::mem::zeroed::<libc::rusage>();
        libc::getrusage(libc::RUSAGE_CHILDREN, &mut usage);
        usage
    };
    [usage.ru_utime, usage.ru_stime]
        .iter()
        .map(|time| (time.tv_sec * 1_000_000 + time.tv_usec).unsigned_abs())
        .sum()
}
