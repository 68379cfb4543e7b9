//! An expression after parsing: which seconds, minutes, hours and days it names.

use crate::days::Days;

/// The local times of an expression. In all sets, bit N stands for the value N.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pattern {
    pub(crate) seconds: u64,
    pub(crate) minutes: u64,
    pub(crate) hours: u32,
    pub(crate) days: Days,
    /// It names certain times of day: there is neither a `*` nor a step in the fields for minutes and hours.
    pub(crate) is_fixed: bool,
}

impl Pattern {
    /// Every second.
    pub(crate) const ALL: Pattern = Pattern {
        seconds: below(60),
        minutes: below(60),
        hours: below(24) as u32,
        days: Days::ALL,
        is_fixed: false,
    };
}

/// The set of all values below `end`, which is at most 63.
pub(crate) const fn below(end: u32) -> u64 {
    (1 << end) - 1
}
