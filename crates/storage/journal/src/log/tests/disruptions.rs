//! A disk that fails on demand and tracks what has been synced.

use std::io;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use crate::simulated::{Durable, Operation};

/// The disruptions to inject.
#[derive(Debug)]
pub(crate) struct Disruptions {
    pub(crate) write: AtomicBool,
    pub(crate) sync: AtomicBool,
    pub(crate) allocate: AtomicBool,
    /// No file can be created until one is deleted.
    pub(crate) full: AtomicBool,
    /// Writes and syncs fail for lack of space.
    pub(crate) no_room: AtomicBool,
    /// Whether the log waits for space on a full disk instead of failing.
    pub(crate) room_comes: AtomicBool,
    /// The number of operations that failed for lack of space.
    pub(crate) refused: AtomicU64,
    /// After this many operations a single one fails.
    pub(crate) once: AtomicI64,
    /// Operations block while this is locked.
    pub(crate) stall: Mutex<()>,
    /// The number of operations that succeed before all others fail.
    pub(crate) operations: AtomicI64,
    /// How long a sync takes, in microseconds.
    pub(crate) sync_micros: AtomicU64,
    /// Report syncs as done without syncing, for tests that do not depend on it.
    pub(crate) pretend_sync: AtomicBool,
    /// Simulate bugs by panicking: in the writer thread, and in `append`.
    pub(crate) panic: AtomicBool,
    pub(crate) panic_append: AtomicBool,
    pub(crate) durable: Mutex<Durable>,
}

impl Default for Disruptions {
    fn default() -> Self {
        Self {
            write: false.into(),
            sync: false.into(),
            allocate: false.into(),
            full: false.into(),
            no_room: false.into(),
            room_comes: false.into(),
            refused: 0.into(),
            once: i64::MAX.into(),
            stall: Mutex::new(()),
            operations: i64::MAX.into(),
            sync_micros: 0.into(),
            pretend_sync: false.into(),
            panic: false.into(),
            panic_append: false.into(),
            durable: Mutex::default(),
        }
    }
}

impl Disruptions {
    pub(crate) fn inject(&self, operation: Operation<'_>) -> io::Result<()> {
        assert!(!self.panic.load(SeqCst), "injected panic");
        if self.operations.fetch_sub(1, SeqCst) <= 0 {
            return Err(rustix::io::Errno::IO.into());
        }
        if self.once.fetch_sub(1, SeqCst) == 0 {
            return Err(rustix::io::Errno::IO.into());
        }
        drop(self.stall.lock().unwrap());
        let slow = Duration::from_micros(self.sync_micros.load(SeqCst));
        if matches!(operation, Operation::Sync(_)) && !slow.is_zero() {
            std::thread::sleep(slow);
            // The power may have failed during the sync.
            if self.operations.load(SeqCst) <= 0 {
                return Err(rustix::io::Errno::IO.into());
            }
        }
        if matches!(operation, Operation::Remove) {
            self.full.store(false, SeqCst);
        }
        if self.no_room.load(SeqCst) && matches!(operation, Operation::Write | Operation::Sync(_)) {
            self.refused.fetch_add(1, SeqCst);
            return Err(rustix::io::Errno::NOSPC.into());
        }
        let (fails, error) = match operation {
            Operation::Create => (&self.full, rustix::io::Errno::NOSPC),
            Operation::Write | Operation::Remove => (&self.write, rustix::io::Errno::IO),
            Operation::Sync(_) | Operation::SyncDir(_) => (&self.sync, rustix::io::Errno::IO),
            Operation::Allocate => (&self.allocate, rustix::io::Errno::NOSPC),
        };
        if fails.load(SeqCst) {
            return Err(error.into());
        }
        if self.pretend_sync.load(SeqCst) {
            self.durable.lock().unwrap().note(operation)?;
        }
        Ok(())
    }
}

/// A repeatable random number generator.
pub(crate) struct SeededRandom(pub(crate) u64);

impl SeededRandom {
    pub(crate) fn coin(&mut self) -> bool {
        self.next() >> 63 == 1
    }

    /// A number in `0..end`.
    pub(crate) fn below(&mut self, end: u64) -> u64 {
        (self.next() >> 11) % end
    }

    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0.wrapping_mul(0x2545_f491_4f6c_dd1d)
    }
}
