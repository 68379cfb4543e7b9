//! Where a reader begins in the output of each attempt.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::Attempt;

/// After this much of each attempt was not enough, all is read.
const LAST_BYTES_MAX: u64 = 4 << 20;
const GROWTH: u64 = 16;

/// Where a reader begins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Start {
    /// At the first byte.
    #[default]
    Beginning,
    /// About this many bytes before the end of each attempt, or earlier if its source cannot skip. The first chunk
    /// of an attempt tells what was left out. From the last such chunk on, the merged output is complete.
    NearEnd(u64),
    /// At the positions that an earlier reader was told of what it had skipped, and at the first byte of other attempts.
    At(Arc<BTreeMap<Attempt, u64>>),
}

impl Start {
    /// Where to try next if the complete part of the output was too short.
    pub fn earlier(&self) -> Start {
        match *self {
            Start::NearEnd(bytes) if (1..LAST_BYTES_MAX).contains(&bytes) => {
                Start::NearEnd(GROWTH * bytes)
            }
            _ => Start::Beginning,
        }
    }
}
