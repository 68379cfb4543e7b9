//! Random times and sizes, reproducible by a seed that is printed on failure.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A random number generator; the same seed yields the same numbers.
#[derive(Clone, Debug)]
pub struct Rng(u64);

impl Rng {
    /// Seeded by `WINDLASS_TEST_SEED`, or by the clock. The seed is printed, and shown if the test fails.
    #[allow(clippy::new_without_default)]
    pub fn new() -> Rng {
        let named = std::env::var("WINDLASS_TEST_SEED").ok().and_then(|seed| seed.parse().ok());
        let seed = named.unwrap_or_else(|| {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
            now.as_nanos() as u64
        });
        println!("WINDLASS_TEST_SEED={seed}");
        // Spread the bits, because similar seeds would start with similar numbers.
        Rng(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1)
    }

    /// An independent generator for another thread.
    pub fn fork(&mut self) -> Rng {
        Rng(self.next() | 1)
    }

    /// From `low` up to but excluding `high`.
    pub fn from(&mut self, low: u64, high: u64) -> u64 {
        low + self.next() % (high - low)
    }

    /// A duration from `low` up to `high` milliseconds, with a resolution of microseconds.
    pub fn ms(&mut self, low: u64, high: u64) -> Duration {
        Duration::from_micros(self.from(low * 1000, high * 1000))
    }

    // xorshift64*
    fn next(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_F491_4F6C_DD1D) >> 16
    }
}
