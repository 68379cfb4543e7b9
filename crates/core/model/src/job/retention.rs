//! How long history keeps ended runs.

/// A run is kept if either condition holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keep {
    /// It ended at most this many days ago.
    pub days: u32,
    /// It is among this many latest runs of its job.
    pub runs: u32,
}

impl Default for Keep {
    fn default() -> Keep {
        Keep { days: 30, runs: 1_000 }
    }
}

/// Retention by result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// For successful runs.
    pub success: Keep,
    /// For all other runs.
    pub failure: Keep,
}
