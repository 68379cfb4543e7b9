//! The numbers of a world, which all follow from its seed.

pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u64) -> Random {
        Random(seed)
    }

    /// A number from `low` to `high`, both included.
    pub(crate) fn within(&mut self, low: u64, high: u64) -> u64 {
        low + splitmix::next(&mut self.0) % (high - low + 1)
    }

    pub(crate) fn chance(&mut self, per_mille: u64) -> bool {
        self.within(0, 999) < per_mille
    }

    /// One of some values, of which there has to be one.
    pub(crate) fn pick<T: Clone>(&mut self, from: &[T]) -> T {
        from[self.within(0, from.len() as u64 - 1) as usize].clone()
    }
}
