//! Detects the shutdown of the machine, during which every process gets SIGTERM, tasks included.
//! Tasks that end this way have not failed: their end gets the cause `down`, and they are queued
//! again.
//!
//! The supervisor gets the same signal, and uses it for nothing else: it may also come from a user
//! who signals all processes of this name. So the supervisor first asks systemd whether the machine
//! is shutting down, and no end is final until systemd has answered.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

use super::poll::Poll;
use super::{clock, log};

/// How long to wait for the answer.
const ANSWER_US: u64 = 5_000_000;
/// How long tasks may go on during a shutdown, whatever their grace period: systemd kills
/// everything after 90 s.
const SHUTDOWN_US: u64 = 45_000_000;
/// A process may have ended by the same SIGTERM up to this long before the supervisor saw its own.
/// A main process that ended earlier, and left others running, ended by itself.
pub(super) const SIGNAL_DELAY_US: u64 = 1_000_000;
/// How soon to check again whether a delayed end is final.
pub(super) const RETRY_US: u64 = 10_000;

const UNKNOWN: u8 = 0;
const RUNNING: u8 = 1;
const STOPPING: u8 = 2;

/// What is known about a shutdown of the machine.
#[derive(Debug, Default)]
pub(super) enum HostState {
    /// There is no sign of one.
    #[default]
    Running,
    /// SIGTERM arrived at this time; systemd has not answered yet.
    Checking { at: u64, answer: Arc<AtomicU8> },
    /// The machine is shutting down. Remaining tasks are killed at this time.
    ShuttingDown { kill_at: Option<u64> },
}

/// What to do with all tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    /// `since`: when SIGTERM arrived.
    Stop {
        since: u64,
    },
    Kill,
}

impl HostState {
    /// Asks systemd, on a thread of its own, unless that has been done.
    pub(super) fn check(&mut self, poll: &Poll) {
        if !matches!(self, HostState::Running) {
            return;
        }
        let answer = Arc::new(AtomicU8::new(UNKNOWN));
        let shared = Arc::clone(&answer);
        let checking = poll.waker().and_then(|waker| {
            let thread = std::thread::Builder::new().name("machine".to_owned());
            thread.spawn(move || ask_systemd(&shared, waker))
        });
        match checking {
            Ok(_) => *self = HostState::Checking { at: clock::boot_us(), answer },
            Err(error) => log::line(format_args!("cannot ask whether the machine stops: {error}")),
        }
    }

    pub(super) fn is_checking(&self) -> bool {
        matches!(self, HostState::Checking { .. })
    }

    /// Moves on by the answer or by time; returns what that calls for.
    pub(super) fn advance(&mut self, now: u64) -> Option<Order> {
        match self {
            HostState::Running => None,
            HostState::Checking { at, answer } => match answer.load(Relaxed) {
                STOPPING => {
                    let since = *at;
                    *self = HostState::ShuttingDown { kill_at: Some(now + SHUTDOWN_US) };
                    Some(Order::Stop { since })
                }
                UNKNOWN if now < *at + ANSWER_US => None,
                _ => {
                    *self = HostState::Running;
                    None
                }
            },
            HostState::ShuttingDown { kill_at } => {
                kill_at.take_if(|at| *at <= now).map(|_| Order::Kill)
            }
        }
    }

    /// The next time at which something changes by itself.
    pub(super) fn next(&self) -> Option<u64> {
        match self {
            HostState::Running => None,
            HostState::Checking { at, .. } => Some(at + ANSWER_US),
            HostState::ShuttingDown { kill_at } => *kill_at,
        }
    }
}

/// Stores the answer, and wakes the event loop.
fn ask_systemd(answer: &AtomicU8, waker: OwnedFd) {
    let is_shutting_down = is_shutting_down().unwrap_or_else(|error| {
        log::line(format_args!("cannot ask systemd whether the machine stops: {error}"));
        false
    });
    answer.store(if is_shutting_down { STOPPING } else { RUNNING }, Relaxed);
    let _ = rustix::io::write(&waker, &1_u64.to_ne_bytes());
}

/// Whether this machine is shutting down.
fn is_shutting_down() -> io::Result<bool> {
    // At the end of a shutdown, systemd replaces itself with `systemd-shutdown`.
    if fs::read_to_string("/proc/1/comm").is_ok_and(|name| name.starts_with("systemd-shutdow")) {
        return Ok(true);
    }
    // The same check as in sd_booted(3).
    if !Path::new("/run/systemd/system").is_dir() {
        return Ok(false);
    }
    let mut command = Command::new("/usr/bin/systemctl");
    command.arg("is-system-running").stdin(Stdio::null()).stderr(Stdio::null());
    // Not waited for here: the event loop reaps every child.
    let mut child = command.stdout(Stdio::piped()).spawn()?;
    let mut said = String::new();
    if let Some(output) = child.stdout.take() {
        File::from(OwnedFd::from(output)).take(64).read_to_string(&mut said)?;
    }
    Ok(said.trim() == "stopping")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checking(answer: u8) -> HostState {
        HostState::Checking { at: 1_000, answer: Arc::new(AtomicU8::new(answer)) }
    }

    #[test]
    fn tasks_are_killed_before_the_machine_is_down() {
        let mut host_state = checking(STOPPING);
        assert_eq!(host_state.advance(2_000), Some(Order::Stop { since: 1_000 }));
        assert_eq!(host_state.next(), Some(2_000 + SHUTDOWN_US));
        assert_eq!(host_state.advance(1_999 + SHUTDOWN_US), None);
        assert_eq!(host_state.advance(2_000 + SHUTDOWN_US), Some(Order::Kill));
        assert_eq!((host_state.advance(u64::MAX), host_state.next()), (None, None));
    }

    #[test]
    fn ends_wait_for_an_answer_only_for_a_while() {
        let mut host_state = checking(UNKNOWN);
        assert_eq!(host_state.next(), Some(1_000 + ANSWER_US));
        assert_eq!(host_state.advance(999 + ANSWER_US), None);
        assert!(matches!(host_state, HostState::Checking { .. }));
        assert_eq!(host_state.advance(1_000 + ANSWER_US), None);
        assert!(matches!(host_state, HostState::Running));
        let mut host_state = checking(RUNNING);
        assert_eq!(host_state.advance(1_001), None);
        assert!(matches!(host_state, HostState::Running));
    }
}
