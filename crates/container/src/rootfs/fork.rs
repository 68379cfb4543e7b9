//! Processes and namespaces of a shim, which has a single thread.

use std::io;

use model::Ending;
use rustix::thread::UnshareFlags;

/// Runs `child` in a copy of this process, which exits with its result. This process drops it.
pub(super) fn spawn(child: impl FnOnce() -> u8) -> io::Result<i32> {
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
pub(super) fn wait(pid: i32) -> Option<(i32, Ending)> {
    let mut status = 0;
    // SAFETY: the call writes to `status`.
    let pid = unsafe { libc::waitpid(pid, &mut status, 0) };
    let ending = match libc::WIFSIGNALED(status) {
        true => Ending::Signaled { signal: libc::WTERMSIG(status) },
        false => Ending::Exited { code: libc::WEXITSTATUS(status) },
    };
    (pid > 0).then_some((pid, ending))
}

pub(super) fn unshare(namespaces: UnshareFlags) -> io::Result<()> {
    // SAFETY: only the table of descriptors would be unsafe to unshare.
    Ok(unsafe { rustix::thread::unshare_unsafe(namespaces - UnshareFlags::FILES) }?)
}
