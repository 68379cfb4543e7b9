//! The configuration of a Raft journal, and the timing of its group.

use std::path::PathBuf;
use std::time::Duration;

use crate::SyncObserver;

/// The configuration of a Raft journal.
#[derive(Debug, Clone)]
pub struct Config {
    /// The directory for the journal's files only. It is created if it does not exist.
    pub dir: PathBuf,
    /// The number of this node. It must never change for a directory.
    pub node: u64,
    /// What to do if the directory is empty.
    pub start: Start,
    /// The cluster; it is part of every message.
    pub cluster: Cluster,
    /// The timing of the group.
    pub timing: Timing,
    /// The size of a segment file. Space for the next one is always preallocated.
    pub segment_bytes: u64,
    /// How much of the end of the log is kept in memory for subscriptions.
    pub cache_bytes: usize,
    /// The total size of proposals in flight, in bytes. Further proposals wait.
    pub in_flight_bytes: usize,
    /// Notified of the duration of each sync that proposals wait for.
    pub sync_observer: SyncObserver,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            dir: PathBuf::from("journal"),
            node: 0,
            start: Start::Create,
            cluster: Cluster::default(),
            timing: Timing::default(),
            segment_bytes: 64 << 20,
            cache_bytes: 16 << 20,
            in_flight_bytes: 64 << 20,
            sync_observer: SyncObserver::default(),
        }
    }
}

/// What to do if the directory is empty. It has no effect if there is a journal already.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// Create a group of one member, which becomes its leader immediately.
    Create,
    /// Wait until the leader of an existing group adds this member. It never votes before that.
    Join,
}

/// Identifies the cluster. Messages from another one are rejected.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Cluster {
    /// A random id, chosen when the cluster was created.
    pub id: u128,
    /// Raised by a restore or a recovery, so that messages from before it are rejected.
    pub incarnation: u64,
}

/// The timing of a group. It should be the same for all members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// The heartbeat interval. Followers hear from the leader at least every one and a half intervals.
    pub heartbeat: Duration,
    /// A member that has heard from a leader does not vote for another one within this time.
    pub election_min: Duration,
    /// The longest time without a leader after which a member starts an election.
    pub election_max: Duration,
    /// The timeout for a message with entries.
    pub append_timeout: Duration,
    /// The longest time without progress while a snapshot is sent.
    pub stall: Duration,
    /// The seed for randomized election timeouts, combined with the member's number.
    pub seed: u64,
}

impl Default for Timing {
    /// With these values, a new leader is elected about 0.6 to 1.3 s after the old one has failed.
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(600),
            election_max: Duration::from_millis(1200),
            append_timeout: Duration::from_secs(10),
            stall: Duration::from_secs(30),
            seed: crate::member::random_id(),
        }
    }
}
