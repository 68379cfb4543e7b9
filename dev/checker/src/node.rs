//! What the checker needs of a node, wherever that runs.

use std::process::Output;
use std::time::{Duration, SystemTime};

use testkit::{Rng, text};

/// The API address of every node; each machine has its own loopback interface.
pub const API: &str = "127.0.0.1:7400";

/// A node on a machine of its own.
pub trait Node: Sync {
    /// The lease that the node was started with.
    const LEASE: Duration;

    /// The name of its machine, for messages.
    fn name(&self) -> &str;

    /// Whether it is a control node.
    fn is_control(&self) -> bool;

    /// Fails if the daemon has exited by itself.
    fn assert_alive(&self);

    /// The admin token in its data directory, or why that cannot be read now.
    fn token(&self) -> Result<String, String>;

    /// Runs something in the network of its machine.
    fn within<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T;

    /// Runs `windlass` with these arguments on its machine.
    fn output(&self, words: &[&str]) -> Output;

    /// Runs `windlass`, which has to succeed, and returns its stdout.
    fn succeed(&self, words: &[&str]) -> String {
        let done = self.output(words);
        assert!(done.status.success(), "{words:?} on {}: {}", self.name(), text(&done.stderr));
        text(&done.stdout)
    }

    /// The correct time for its cluster, in Unix milliseconds.
    fn now_ms(&self) -> u64 {
        SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64
    }
}

/// A random item.
pub fn any<'a, T>(all: &'a [T], rng: &mut Rng) -> &'a T {
    &all[rng.from(0, all.len() as u64) as usize]
}
