//! What the event loop waits for: descriptors, ended children and deadlines, all in one epoll
//! instance.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, FromRawFd, OwnedFd};

use rustix::buffer::spare_capacity;
use rustix::event::{EventfdFlags, Timespec, epoll, eventfd};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, timerfd_create, timerfd_settime,
};

/// The source of an event. `key` is a running attempt's; `generation` tells successive owners of a
/// key apart, so that a late event does not reach the wrong one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Token {
    Listener,
    Connection {
        generation: u32,
    },
    Writer,
    Children,
    Timer,
    /// SIGTERM arrived.
    Terminate,
    /// Another thread left work to do, or the loop is ending.
    Wake,
    Pipe {
        pipe_index: usize,
        key: usize,
        generation: u32,
    },
    Tree {
        key: usize,
        generation: u32,
    },
}

impl Token {
    fn pack(self) -> u64 {
        let pack = |kind: u64, key: usize, generation: u32| {
            kind << 56 | (key as u64 & 0xff_ffff) << 32 | u64::from(generation)
        };
        match self {
            Token::Listener => pack(0, 0, 0),
            Token::Connection { generation } => pack(1, 0, generation),
            Token::Writer => pack(2, 0, 0),
            Token::Children => pack(3, 0, 0),
            Token::Timer => pack(4, 0, 0),
            Token::Wake => pack(5, 0, 0),
            Token::Terminate => pack(9, 0, 0),
            Token::Tree { key, generation } => pack(6, key, generation),
            Token::Pipe { pipe_index, key, generation } => {
                pack(7 + pipe_index as u64, key, generation)
            }
        }
    }

    fn unpack(packed: u64) -> Token {
        let key = (packed >> 32 & 0xff_ffff) as usize;
        let generation = packed as u32;
        match packed >> 56 {
            0 => Token::Listener,
            1 => Token::Connection { generation },
            2 => Token::Writer,
            3 => Token::Children,
            4 => Token::Timer,
            5 => Token::Wake,
            6 => Token::Tree { key, generation },
            9 => Token::Terminate,
            kind => Token::Pipe { pipe_index: kind as usize - 7, key, generation },
        }
    }
}

/// The epoll instance, and the descriptors that belong to the loop itself.
#[derive(Debug)]
pub(super) struct Poll {
    epoll: OwnedFd,
    children: OwnedFd,
    terminate: OwnedFd,
    timer: OwnedFd,
    wake: OwnedFd,
    armed: Option<u64>,
    watches_children: bool,
}

/// A thread's handle for waiting; the only place where the event loop blocks.
pub(super) struct Waiter {
    epoll: OwnedFd,
    events: Vec<epoll::Event>,
    pub(super) tokens: Vec<Token>,
}

// SAFETY: the events carry numbers, not pointers, which the type would also allow.
unsafe impl Send for Waiter {}

impl Waiter {
    /// Waits for events and puts their sources into `tokens`. With `nonblocking` it returns at
    /// once.
    pub(super) fn wait(&mut self, nonblocking: bool) -> io::Result<()> {
        const NOW: Timespec = Timespec { tv_sec: 0, tv_nsec: 0 };
        self.events.clear();
        let timeout = nonblocking.then_some(&NOW);
        match epoll::wait(&self.epoll, spare_capacity(&mut self.events), timeout) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(errno) => return Err(errno.into()),
        }
        self.tokens.clear();
        self.tokens.extend(self.events.iter().map(|event| Token::unpack(event.data.u64())));
        Ok(())
    }
}

impl Poll {
    pub(super) fn new() -> io::Result<Poll> {
        let poll = Poll {
            epoll: epoll::create(epoll::CreateFlags::CLOEXEC)?,
            children: signal(libc::SIGCHLD)?,
            terminate: signal(libc::SIGTERM)?,
            timer: timerfd_create(
                TimerfdClockId::Boottime,
                TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK,
            )?,
            wake: eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?,
            armed: None,
            watches_children: true,
        };
        poll.add(&poll.children, Token::Children, epoll::EventFlags::IN)?;
        poll.add(&poll.terminate, Token::Terminate, epoll::EventFlags::IN)?;
        poll.add(&poll.timer, Token::Timer, epoll::EventFlags::IN)?;
        let data = epoll::EventData::new_u64(Token::Wake.pack());
        epoll::add(&poll.epoll, &poll.wake, data, epoll::EventFlags::IN)?;
        Ok(poll)
    }

    /// Watches a descriptor for `flags` until it is closed or removed.
    ///
    /// It is edge-triggered: otherwise every thread would wake for an event that one of them
    /// handles. The handler must therefore read everything there is, or remember that there is
    /// more.
    pub(super) fn add(
        &self,
        fd: impl AsFd,
        token: Token,
        flags: epoll::EventFlags,
    ) -> io::Result<()> {
        let data = epoll::EventData::new_u64(token.pack());
        Ok(epoll::add(&self.epoll, fd, data, flags | epoll::EventFlags::ET)?)
    }

    /// Changes the flags that a descriptor is watched for.
    pub(super) fn modify(
        &self,
        fd: impl AsFd,
        token: Token,
        flags: epoll::EventFlags,
    ) -> io::Result<()> {
        let data = epoll::EventData::new_u64(token.pack());
        Ok(epoll::modify(&self.epoll, fd, data, flags | epoll::EventFlags::ET)?)
    }

    /// Changes whether the end of a child wakes a thread. If one ended while that was off, a thread is
    /// woken when it is turned on.
    pub(super) fn watch_children(&mut self, watches_children: bool) -> io::Result<()> {
        if std::mem::replace(&mut self.watches_children, watches_children) == watches_children {
            return Ok(());
        }
        let flags =
            if watches_children { epoll::EventFlags::IN } else { epoll::EventFlags::empty() };
        self.modify(&self.children, Token::Children, flags)
    }

    /// Stops watching a descriptor that stays open.
    pub(super) fn remove(&self, fd: impl AsFd) {
        let _ = epoll::delete(&self.epoll, fd);
    }

    /// A new handle for a thread to wait with.
    pub(super) fn waiter(&self) -> io::Result<Waiter> {
        let epoll = self.epoll.try_clone()?;
        Ok(Waiter { epoll, events: Vec::with_capacity(64), tokens: Vec::new() })
    }

    /// Makes [`Token::Timer`] fire at this time of the boot clock.
    ///
    /// An earlier setting is kept: one spurious wake-up is cheaper than setting the timer for every
    /// attempt that starts and ends.
    pub(super) fn arm(&mut self, deadline: Option<u64>) -> io::Result<()> {
        let Some(at) = deadline else { return Ok(()) };
        if self.armed.is_some_and(|armed| armed <= at) {
            return Ok(());
        }
        // Zero would disarm it.
        let at = at.max(1);
        let it_value =
            Timespec { tv_sec: (at / 1_000_000) as i64, tv_nsec: (at % 1_000_000 * 1000) as i64 };
        let it_interval = Timespec { tv_sec: 0, tv_nsec: 0 };
        let value = Itimerspec { it_interval, it_value };
        timerfd_settime(&self.timer, TimerfdTimerFlags::ABSTIME, &value)?;
        self.armed = Some(at);
        Ok(())
    }

    /// Acknowledges the timer.
    pub(super) fn disarm(&mut self) {
        self.armed = None;
        clear(self.timer.as_fd());
    }

    /// Wakes all waiting threads, until [`Poll::clear_wake`].
    pub(super) fn wake(&self) {
        let _ = rustix::io::write(&self.wake, &1_u64.to_ne_bytes());
    }

    /// A descriptor through which another thread can do the same as [`Poll::wake`], by writing an
    /// integer.
    pub(super) fn waker(&self) -> io::Result<OwnedFd> {
        self.wake.try_clone()
    }

    pub(super) fn clear_wake(&self) {
        clear(self.wake.as_fd());
    }

    /// Acknowledges SIGCHLD, which does not say how many children have ended.
    pub(super) fn clear_children(&self) {
        clear(self.children.as_fd());
    }

    /// Whether SIGTERM has arrived since the last call.
    pub(super) fn take_terminate(&self) -> bool {
        clear(self.terminate.as_fd())
    }
}

/// Reads what is there; returns whether there was anything.
fn clear(fd: BorrowedFd<'_>) -> bool {
    // A signal's description is the longest value read here.
    let mut buffer = [0; 4 * size_of::<libc::signalfd_siginfo>()];
    rustix::io::read(fd, &mut buffer).is_ok()
}

/// A descriptor that becomes readable when `signal` arrives. One for SIGCHLD covers all children
/// and orphans, where pidfds would have to be opened, watched and closed for each.
fn signal(signal: i32) -> io::Result<OwnedFd> {
    // SAFETY: fills the set it is given.
    let fd = unsafe {
        let mut set = std::mem::zeroed::<libc::sigset_t>();
        libc::sigemptyset(&mut set);
        libc::sigaddset(&mut set, signal);
        libc::signalfd(-1, &set, libc::SFD_CLOEXEC | libc::SFD_NONBLOCK)
    };
    if fd < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: just opened, and owned by nothing else.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

/// The key of the loop's own deadline among the timers.
pub(super) const LOOP_TIMER: usize = usize::MAX;

/// The deadlines of the loop itself and of running attempts, at most one each.
#[derive(Debug, Default)]
pub(super) struct Timers {
    order: BTreeSet<(u64, usize)>,
    loop_at: Option<u64>,
}

impl Timers {
    /// Replaces the deadline of `key`.
    pub(super) fn set(&mut self, key: usize, old: Option<u64>, new: Option<u64>) {
        if old == new {
            return;
        }
        if let Some(old) = old {
            self.order.remove(&(old, key));
        }
        if let Some(new) = new {
            self.order.insert((new, key));
        }
    }

    /// Replaces the loop's own deadline.
    pub(super) fn set_loop(&mut self, at: Option<u64>) {
        let old = std::mem::replace(&mut self.loop_at, at);
        self.set(LOOP_TIMER, old, at);
    }

    pub(super) fn first(&self) -> Option<u64> {
        self.order.first().map(|(at, _)| *at)
    }

    /// The keys whose deadlines have passed. They stay until they are replaced.
    pub(super) fn due(&self, now: u64) -> Vec<usize> {
        self.order.iter().take_while(|(at, _)| *at <= now).map(|(_, key)| *key).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_packed_and_unpacked() {
        for token in [
            Token::Listener,
            Token::Connection { generation: 7 },
            Token::Writer,
            Token::Children,
            Token::Timer,
            Token::Wake,
            Token::Terminate,
            Token::Pipe { pipe_index: 1, key: 0xff_fffe, generation: u32::MAX },
            Token::Tree { key: 3, generation: 4 },
        ] {
            assert_eq!(Token::unpack(token.pack()), token);
        }
    }
}
