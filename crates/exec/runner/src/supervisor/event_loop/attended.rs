//! Short tasks: the thread that has started a process waits for its end for a moment.
//!
//! Most short tasks end within that time. Their thread then starts the next one at once, on the
//! CPU that has become free. If the ends were left to whichever thread waits for events, it
//! would first have to wake up, often on another CPU.
//!
//! One thread always waits for all other events, so this is only done while as few attempts run as
//! there are other threads.

use std::os::fd::OwnedFd;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, pidfd_open};

use super::EventLoop;
use crate::containment::Kind as ContainmentKind;
use crate::supervisor::running::MainExit;
use crate::supervisor::threads::THREADS;

/// How long a thread waits for its process.
const WAIT: Timespec = Timespec { tv_sec: 0, tv_nsec: 4_000_000 };
/// After how many such ends other children are reaped too: orphans whose signals were not watched.
const REAP_EVERY: u32 = 256;

/// A process that the calling thread waits for.
pub(in crate::supervisor) struct Attended {
    key: usize,
    generation: u32,
    process: OwnedFd,
}

impl Attended {
    /// Waits for the end of the process; returns whether it has ended.
    pub(in crate::supervisor) fn wait(&self) -> bool {
        let mut process = [PollFd::new(&self.process, PollFlags::IN)];
        poll(&mut process, Some(&WAIT)).is_ok_and(|ready| ready > 0)
    }
}

impl EventLoop {
    /// Leaves a process that was just started to the calling thread, unless that would keep others
    /// from starting.
    pub(in crate::supervisor) fn attend(&mut self, key: usize) -> Option<Attended> {
        let is_weak = self.containment().kind() == ContainmentKind::Weak;
        if is_weak || self.running.len() >= THREADS {
            return None;
        }
        let running = self.running.get(key)?;
        if running.main_exit.is_some() {
            return None;
        }
        let process = pidfd_open(Pid::from_raw(running.main_pid)?, PidfdFlags::empty()).ok()?;
        self.attended += 1;
        Some(Attended { key, generation: running.generation, process })
    }

    /// Takes a process back. If it has `ended`, its attempt ends now.
    pub(in crate::supervisor) fn end_attending(&mut self, attended: &Attended, ended: bool) {
        self.attended -= 1;
        if !ended {
            return;
        }

        let Attended { key, generation, .. } = *attended;
        let running = self.running.get(key).filter(|running| running.generation == generation);
        let Some(main_pid) = running.map(|running| running.main_pid) else {
            return;
        };
        // Another thread may have reaped it in the meantime.
        if self.running.has_main(main_pid)
            && let Some((_, reaped)) = super::lifecycle::wait_for(main_pid)
        {
            self.running.main_reaped(main_pid);
            self.main_ended(key, MainExit { reaped: Some(reaped) });
        }

        self.attended_ends = self.attended_ends.wrapping_add(1);
        if self.attended_ends.is_multiple_of(REAP_EVERY) {
            self.reap();
        }
    }

    /// Whether the ends of children have to be watched, because not every running attempt is
    /// attended by a thread. Between two short tasks they are not: the signal of the one that has
    /// just been reaped would wake another thread for nothing.
    pub(super) fn must_watch_children(&self) -> bool {
        self.running.len() > self.attended || self.attended + self.pending_starts.awaited() == 0
    }
}
