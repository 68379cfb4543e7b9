//! Much at a glance, for pages and for scripts that would otherwise read many lists.
//!
//! These routes only read, and are open to every token that may use REST. gRPC has the facts that they
//! sum up, but not the sums.

pub(super) mod actions;
pub(super) mod changes;
pub(super) mod cluster;
pub(super) mod days;
pub(super) mod job;
pub(super) mod pipeline;
pub(super) mod preview;
pub(super) mod results;
pub(super) mod run;

use std::fmt::Write as _;
use std::ops::RangeInclusive;

/// `3,7-9`
fn text(ranges: &[RangeInclusive<u32>]) -> String {
    let mut text = String::new();
    for range in ranges {
        let _ = match (range.start(), range.end()) {
            (first, last) if first == last => write!(text, "{first},"),
            (first, last) => write!(text, "{first}-{last},"),
        };
    }
    text.pop();
    text
}
