//! Handles a data directory that may have moved here from another machine, where its tasks may
//! still be running.
//!
//! A volume can be detached from a machine that has lost its network. The tasks there end when
//! their lease expires, but no supervisor on this machine can confirm that. So the node must not be
//! registered before that lease has expired: the supervisor's confirmation of its lease is held
//! back until then. The leader stops waiting for the other machine as soon as this node asks to be
//! registered.
//!
//! A restart or reboot of the same machine needs no such wait. Two machines must never be taken for
//! the same one merely because nothing distinguishes them.

mod fingerprint;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use model::LEASE_MARGIN_MS;
use proto::supervisor::{Hello, Lease};
use system::blocking::in_place;
use system::durable;
use tokio::time::Instant;

/// The file in the data directory that identifies the machine it was last used on.
const FILE: &str = "machine";

/// Delays registration if the data directory may have been on another machine.
#[derive(Debug)]
pub struct HostChangeGuard {
    dir: PathBuf,
    /// The fingerprint of this machine and this boot.
    current: String,
    /// The directory may have been on another machine, and the node has not been registered since.
    is_waiting: bool,
    /// When the supervisor first confirmed a lease.
    since: Option<Instant>,
    /// The confirmation that is held back.
    held_back: Option<Lease>,
}

impl HostChangeGuard {
    /// Compares the machine on which the directory was last used with this one.
    pub fn open(dir: &Path) -> HostChangeGuard {
        let previous = fs::read_to_string(dir.join(FILE)).unwrap_or_default();
        HostChangeGuard::with_previous(dir, &previous, fingerprint::current())
    }

    fn with_previous(dir: &Path, previous: &str, current: String) -> HostChangeGuard {
        let is_waiting = fingerprint::may_differ(previous, &current);
        let host_change = HostChangeGuard {
            dir: dir.to_owned(),
            current,
            is_waiting,
            since: None,
            held_back: None,
        };
        if !is_waiting && previous != host_change.current {
            host_change.save();
        }
        host_change
    }

    /// Removes an existing lease from a supervisor's hello: it was granted before this wait began.
    pub(crate) fn filter_hello(&self, hello: Hello) -> Hello {
        let lease = hello.lease.filter(|_| !self.is_waiting);
        Hello { lease, ..hello }
    }

    /// Takes the supervisor's confirmation of a lease. Returns whether it is held back.
    pub(crate) fn hold_back(&mut self, lease: Lease, now: Instant) -> bool {
        if !self.is_waiting {
            return false;
        }
        if self.since.is_none() {
            tracing::warn!(
                lease_ms = lease.lease_ms,
                "this data directory may have been on another machine, where its tasks may still run; the node accepts work when their lease has expired"
            );
        }
        self.since.get_or_insert(now);
        self.held_back = Some(lease);
        true
    }

    /// When the held-back confirmation may be released.
    pub(crate) fn release_at(&self) -> Option<Instant> {
        let lease = self.held_back.as_ref()?;
        Some(self.since? + Duration::from_millis(lease.lease_ms + LEASE_MARGIN_MS))
    }

    /// Returns the held-back confirmation and ends the wait.
    pub(crate) fn release(&mut self) -> Option<Lease> {
        self.is_waiting = false;
        self.held_back.take()
    }

    /// The node is registered. What it ran elsewhere no longer counts, and from now on its tasks
    /// run on this machine.
    pub(crate) fn confirm_registered(&mut self) {
        if self.is_waiting || self.since.take().is_some() {
            self.release();
            self.save();
        }
    }

    /// If this fails, the next start waits for a lease unnecessarily.
    fn save(&self) {
        if let Err(error) =
            in_place(|| durable::write(&self.dir.join(FILE), self.current.as_bytes()))
        {
            tracing::warn!(%error, "cannot record which machine the data directory is on");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: &str = "start 1\nhardware a\nsystem b\n";

    #[tokio::test]
    async fn a_lease_is_held_back_until_that_of_the_other_machine_has_expired() {
        let dir = tempfile::tempdir().unwrap();
        let other = "start 2\nhardware x\n";
        fs::write(dir.path().join(FILE), other).unwrap();
        let saved = || fs::read_to_string(dir.path().join(FILE)).unwrap();
        let mut host_change = HostChangeGuard::with_previous(dir.path(), other, HERE.to_owned());
        let lease = Lease { lease_ms: 5_000, deadline_ms: 1, term: 1 };
        assert_eq!(
            host_change.filter_hello(Hello { lease: Some(lease), ..Hello::default() }).lease,
            None
        );
        let now = Instant::now();
        assert!(host_change.hold_back(lease, now));
        let again = Lease { deadline_ms: 2, ..lease };
        assert!(host_change.hold_back(again, now + Duration::from_secs(3)));
        assert_eq!(host_change.release_at(), Some(now + Duration::from_secs(7)));
        assert_eq!(host_change.release(), Some(again));
        assert!(!host_change.hold_back(again, now));
        assert_eq!(saved(), other, "a daemon that restarts now has to wait again");
        host_change.confirm_registered();
        assert_eq!(saved(), HERE);
        assert!(
            !HostChangeGuard::with_previous(dir.path(), &saved(), HERE.to_owned())
                .hold_back(lease, now)
        );
    }
}
