//! What can be wrong with the cluster's time, in the words that every interface shows.

use std::fmt;

use model::text::duration_ms;

/// A clock that is certainly wrong, or a disagreement between the cluster's time and the leader's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeFault {
    /// The leader's clock shows a time that is certainly wrong.
    ClockUnset,
    /// The same for the answering node, which therefore reaches no leader. It is never in the state.
    LocalClockUnset,
    /// The cluster's time is ahead of the leader's clock.
    Ahead {
        /// How far, in milliseconds.
        by_ms: u64,
    },
    /// The cluster's time is behind the leader's clock.
    Behind {
        /// How far, in milliseconds.
        by_ms: u64,
    },
}

const REMEDY: &str =
    "if that clock is wrong, set it; if it is right, run `windlass cluster reset-time`";

impl fmt::Display for TimeFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            TimeFault::ClockUnset => f.write_str(
                "the leader's clock shows a time before this version of Windlass was made, so no schedule runs; set that clock",
            ),
            TimeFault::LocalClockUnset => f.write_str(
                "this node's clock shows a time before this version of Windlass was made, so it accepts no other node's certificate; set the clocks of all nodes, for example with `timedatectl set-ntp true`",
            ),
            TimeFault::Ahead { by_ms } => {
                let by = duration_ms(by_ms);
                write!(f, "the cluster's time is {by} ahead of the leader's clock; {REMEDY}")
            }
            TimeFault::Behind { by_ms } => {
                let by = duration_ms(by_ms);
                write!(f, "the cluster's time is {by} behind the leader's clock; {REMEDY}")
            }
        }
    }
}
