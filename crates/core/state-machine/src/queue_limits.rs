//! Bounds the unfinished runs, which are all kept in memory.
//!
//! An owner may hold only a multiple of what is still free. As the queue fills, the largest owner is
//! therefore refused first, and room remains for the others.

use model::text;

/// An owner is refused when it holds this many times the free room. Alone, it gets four fifths.
const FREE_FACTOR: u64 = 4;

/// A number of unfinished runs, and the size of their encoded jobs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct QueueUse {
    pub(crate) runs: u64,
    pub(crate) bytes: u64,
}

impl QueueUse {
    /// The limits for all owners together.
    pub(crate) const MAX: QueueUse = QueueUse { runs: 2_500_000, bytes: 2 << 30 };
}

/// Why `owner`, who holds `own` of `all`, may not add a run. `None` if it may.
pub(crate) fn refusal(owner: &str, own: QueueUse, all: QueueUse) -> Option<String> {
    let max = QueueUse::MAX;
    let held = if is_too_much(own.runs, all.runs, max.runs) {
        format!("{} of at most {} unfinished runs", own.runs, max.runs)
    } else if is_too_much(own.bytes, all.bytes, max.bytes) {
        format!("{} of at most {} of jobs", text::size(own.bytes), text::size(max.bytes))
    } else {
        return None;
    };
    Some(format!(
        "the queue has no more room for `{owner}`, who has {held}; wait for runs to end, or cancel some"
    ))
}

/// Whether an owner who holds `own` of `all` may not add anything under the limit `max`.
pub(crate) fn is_too_much(own: u64, all: u64, max: u64) -> bool {
    own >= FREE_FACTOR * max.saturating_sub(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_owner_is_refused_first() {
        let runs = |runs| QueueUse { runs, bytes: 0 };
        let is_refused = |own, all| refusal("ann", runs(own), runs(all)).is_some();
        assert!(!is_refused(1_999_999, 1_999_999));
        assert!(is_refused(2_000_000, 2_000_000));

        assert!(is_refused(1_300_000, 2_200_000));
        assert!(!is_refused(900_000, 2_200_000));

        assert!(!is_refused(0, 2_499_999));
        assert!(is_refused(0, 2_500_000));
    }
}
