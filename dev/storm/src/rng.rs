//! A random number generator with a seed, which replaces every other source of randomness in this
//! process.
//!
//! Hash maps, the choice between the branches of `tokio::select!`, and the ids that journals draw
//! all depend on `getrandom` of the C library. This module provides its own version of that
//! function, driven by the seed, so that the seed determines the run. This is why each process runs
//! one seed, and why this crate must not become a library.
//!
//! Rejected alternative: `--cfg tokio_unstable` with a seeded runtime rebuilds every dependency and
//! does not cover hash maps.

use std::ffi::{c_uint, c_void};
use std::sync::atomic::{AtomicU64, Ordering};

use splitmix::mix;

/// The state of the process-wide generator.
static STATE: AtomicU64 = AtomicU64::new(0);

/// Seeds the process-wide generator. Threads and maps created before keep their keys, which are the
/// same in each run.
pub(crate) fn seed_process(seed: u64) {
    STATE.store(mix(seed ^ 0x5eed), Ordering::SeqCst);
}

/// Replaces the function of this name in the C library for this process.
///
/// # Safety
///
/// `buffer` must be valid for writes of `len` bytes, as the C library requires.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, len: usize, _flags: c_uint) -> isize {
    for at in 0..len {
        let drawn = mix(STATE.fetch_add(1, Ordering::SeqCst)) as u8;
        // SAFETY: `at` is below `len`, and the caller guarantees `len` bytes.
        unsafe { buffer.cast::<u8>().add(at).write(drawn) };
    }
    len as isize
}

/// A small generator (the counter and the finalizer of SplitMix64).
#[derive(Debug, Clone)]
pub(crate) struct Rng(u64);

impl Rng {
    /// Creates a generator that is independent of those for other purposes.
    pub(crate) fn new(seed: u64, purpose: u64) -> Self {
        Self(mix(seed ^ mix(purpose)))
    }

    fn next(&mut self) -> u64 {
        splitmix::next(&mut self.0);
        mix(self.0)
    }

    /// A number below `end`, which must not be 0.
    pub(crate) fn below(&mut self, end: u64) -> u64 {
        self.next() % end
    }

    /// A number between `low` and `high`, both included.
    pub(crate) fn within(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high - low + 1)
    }

    /// True with this probability in percent.
    pub(crate) fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// One of the elements. `None` if there are none.
    pub(crate) fn pick<T: Clone>(&mut self, from: &[T]) -> Option<T> {
        match from.len() {
            0 => None,
            len => Some(from[self.below(len as u64) as usize].clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn purposes_have_independent_sequences() {
        let (mut a, mut b) = (Rng::new(7, 1), Rng::new(7, 1));
        assert!((0..100).all(|_| a.within(3, 9) == b.within(3, 9)));
        assert_ne!(Rng::new(7, 1).next(), Rng::new(7, 2).next());
    }
}
