//! Signals for a process that only passes them on.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, FromRawFd, OwnedFd};
use std::process::ExitCode;
use std::time::Duration;

use model::Ending;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// The signal whose value is another one. So a shim can also pass on SIGKILL and SIGSTOP.
const CARRIER: i32 = 64;

/// The signals that have reached this process, which blocks all of them.
pub struct Signals(OwnedFd);

/// A signal for the task.
pub(crate) struct Received {
    pub(crate) signal: i32,
    /// Whether a user has named it, so that it means nothing to the shim.
    pub(crate) is_named: bool,
}

impl Signals {
    /// Blocks all signals. After a fork, the child reads its own from the same value.
    pub fn block() -> io::Result<Signals> {
        let all = set_mask(libc::sigfillset);
        // SAFETY: the set is initialised, and the new descriptor has no other owner.
        unsafe {
            match libc::signalfd(-1, &all, libc::SFD_CLOEXEC | libc::SFD_NONBLOCK) {
                -1 => Err(io::Error::last_os_error()),
                fd => Ok(Signals(OwnedFd::from_raw_fd(fd))),
            }
        }
    }

    /// The next one that is meant for the task.
    pub fn next(&self) -> Option<i32> {
        self.next_received().map(|received| received.signal)
    }

    /// The same, with how it was sent.
    pub(crate) fn next_received(&self) -> Option<Received> {
        loop {
            let mut info = [0; size_of::<libc::signalfd_siginfo>()];
            rustix::io::read(&self.0, &mut info).ok()?;
            let (fields, _) = info.as_chunks();
            let [signal, code, value] = [0, 2, 11].map(|at| i32::from_ne_bytes(fields[at]));
            if signal == CARRIER && code == libc::SI_QUEUE {
                return Some(Received { signal: value, is_named: true });
            }
            // The supervisor sends SIGCONT after SIGTERM.
            if ![libc::SIGCHLD, libc::SIGCONT, libc::SIGPIPE].contains(&signal) {
                return Some(Received { signal, is_named: false });
            }
        }
    }

    /// Waits until a signal has arrived, or until the time is over.
    pub(crate) fn wait(&self, time: Option<Duration>) {
        let time = time.and_then(|time| Timespec::try_from(time).ok());
        let _ = poll(&mut [PollFd::new(&self.0, PollFlags::IN)], time.as_ref());
    }

    /// Sends those that have arrived so far to a process that did not exist then.
    pub(crate) fn pass_on(&self, pid: i32) {
        while let Some(signal) = self.next() {
            // SAFETY: a simple system call.
            unsafe { libc::kill(pid, signal) };
        }
    }
}

impl AsFd for Signals {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

fn set_mask(fill: unsafe extern "C" fn(*mut libc::sigset_t) -> i32) -> libc::sigset_t {
    // SAFETY: all zeros is a valid set, and the calls use only that.
    unsafe {
        let mut set = std::mem::zeroed();
        fill(&mut set);
        libc::pthread_sigmask(libc::SIG_SETMASK, &set, std::ptr::null_mut());
        set
    }
}

/// Has the shim for an image pass a signal on as it is, to all processes.
pub fn send_named_signal(shim: i32, signal: i32) {
    let sival_ptr = std::ptr::without_provenance_mut(signal.unsigned_abs() as usize);
    // SAFETY: a simple system call, whose value is only read as a number.
    unsafe { libc::sigqueue(shim, CARRIER, libc::sigval { sival_ptr }) };
}

/// Keeps named signals until [`Signals::block`]. They would end this process, which a stop may still do.
pub(crate) fn defer_named() {
    // SAFETY: all zeros is a valid set, and the calls use only that.
    unsafe {
        let mut only = std::mem::zeroed();
        libc::sigaddset(&mut only, CARRIER);
        libc::pthread_sigmask(libc::SIG_BLOCK, &only, std::ptr::null_mut());
    }
}

/// Lets all signals through again, for a program that is about to be executed.
pub fn unblock() {
    set_mask(libc::sigemptyset);
}

/// Lets only these signals through.
pub(crate) fn unblock_only(signals: &[i32]) {
    let mut set = set_mask(libc::sigfillset);
    // SAFETY: the set is initialised, and the calls use only that.
    unsafe {
        for signal in signals {
            libc::sigdelset(&mut set, *signal);
        }
        libc::pthread_sigmask(libc::SIG_SETMASK, &set, std::ptr::null_mut());
    }
}

/// The code with which a shell would report an ending.
pub(crate) fn exit_code(ending: &Ending) -> u8 {
    match ending {
        Ending::Exited { code } => *code as u8,
        Ending::Signaled { signal } => 128 + *signal as u8,
        Ending::NotStarted(_) | Ending::Gone => 125,
    }
}

/// Ends this process as another one has ended, but without a core dump.
pub(crate) fn end_like(ending: &Ending) -> ExitCode {
    if let Ending::Signaled { signal } = *ending {
        let _ =
            rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable);
        // SAFETY: simple system calls.
        unsafe {
            libc::signal(signal, libc::SIG_DFL);
            libc::raise(signal);
            let mut only = std::mem::zeroed();
            libc::sigaddset(&mut only, signal);
            libc::pthread_sigmask(libc::SIG_UNBLOCK, &only, std::ptr::null_mut());
        }
    }
    ExitCode::from(exit_code(ending))
}
