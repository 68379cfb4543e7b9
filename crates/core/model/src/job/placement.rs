//! What a job specifies about placement.
//!
//! How a policy chooses a node is up to the leader and may change between versions.

use crate::resources::Resources;
use crate::text::InvalidAmount;

/// How nodes are chosen for a task's elements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Placement {
    /// The policy for choosing among nodes with room.
    pub policy: Policy,
    /// The share of each resource that must stay free on the node, in percent; only for `spread`.
    pub headroom_percent: u32,
    /// What happens to an element if no node has room.
    pub when_full: WhenFull,
    /// What tells how much room a node has; only for `spread`.
    pub by: By,
    /// Whether the headroom and [`By::Measured`] apply to the node's disk too.
    pub count_disk: bool,
}

/// What tells how much room a node has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum By {
    /// What its tasks have reserved.
    #[default]
    Reserved,
    /// Also what its machine is measured to be busy with.
    Measured,
}

/// A policy for choosing among nodes with room.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Policy {
    /// A node that has requested work; the one with the most free resources first.
    #[default]
    Pull,
    /// The node with the most free resources.
    Spread,
    /// The node with the least free resources that are still sufficient.
    Pack,
    /// Each node in turn.
    RoundRobin,
    /// A pseudo-random node.
    Random,
}

/// What happens to an element if no node has room when it is first considered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum WhenFull {
    /// It waits.
    #[default]
    Wait,
    /// It ends as `dead`.
    Fail,
}

impl Policy {
    /// All policies.
    pub const ALL: [Policy; 5] =
        [Policy::Pull, Policy::Spread, Policy::Pack, Policy::RoundRobin, Policy::Random];

    /// The name used in the API, the command line and the documentation.
    pub fn name(self) -> &'static str {
        match self {
            Policy::Pull => "pull",
            Policy::Spread => "spread",
            Policy::Pack => "pack",
            Policy::RoundRobin => "round_robin",
            Policy::Random => "random",
        }
    }
}

impl WhenFull {
    /// The name used in the API, the command line and the documentation.
    pub fn name(self) -> &'static str {
        match self {
            WhenFull::Wait => "wait",
            WhenFull::Fail => "fail",
        }
    }
}

impl Placement {
    /// The maximum headroom, in percent. With 100 % nothing could run.
    pub const HEADROOM_PERCENT_MAX: u32 = 99;

    /// How much of a node's `capacity` may be allocated once an element has been placed there.
    pub fn limit(&self, capacity: Resources) -> Resources {
        let used_percent = 100 - self.headroom_percent.min(100);
        let part = |amount: u64| (u128::from(amount) * u128::from(used_percent) / 100) as u64;
        match self.headroom_percent {
            0 => capacity,
            _ => Resources {
                cpu_milli: part(capacity.cpu_milli),
                memory_bytes: part(capacity.memory_bytes),
            },
        }
    }

    /// Whether elements may be prefetched, that is, placed on a node that has no room yet. They
    /// then get whatever resources become free, which would violate a headroom.
    pub fn allows_prefetch(&self) -> bool {
        self.headroom_percent == 0 && self.when_full == WhenFull::Wait && self.by == By::Reserved
    }

    /// Parses `pack` or `spread,headroom=25%,by=measured,count=disk`.
    pub fn parse(text: &str) -> Result<Placement, InvalidAmount> {
        let fault = || InvalidAmount {
            text: text.to_owned(),
            expected: "a policy: `pull`, `spread`, `spread,headroom=25%,by=measured,count=disk`, `pack`, `round_robin` or `random`",
        };
        let mut words = text.split(',').map(str::trim);
        let name = words.next().unwrap_or_default();
        let policy = Policy::ALL.into_iter().find(|policy| policy.name() == name);
        let mut placement = Placement { policy: policy.ok_or_else(fault)?, ..Placement::default() };
        for word in words {
            match word.split_once('=').ok_or_else(fault)? {
                ("by", "measured") => placement.by = By::Measured,
                ("by", "reserved") => placement.by = By::Reserved,
                ("count", "disk") => placement.count_disk = true,
                ("headroom", share) => {
                    let percent = share.strip_suffix('%').and_then(|percent| percent.parse().ok());
                    placement.headroom_percent = percent.ok_or_else(fault)?;
                }
                _ => return Err(fault()),
            }
        }
        Ok(placement)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_may_have_headroom() {
        let spread = Placement { policy: Policy::Spread, ..Placement::default() };
        let roomy = Placement { headroom_percent: 25, ..spread };
        for policy in Policy::ALL {
            assert_eq!(Placement::parse(policy.name()).map(|p| p.policy), Ok(policy));
        }
        assert_eq!(Placement::parse("spread"), Ok(spread));
        assert_eq!(Placement::parse("spread, headroom=25%"), Ok(roomy));
        for bad in ["", "best", "spread,", "spread,25%", "spread,headroom=25", "pack,headroom=1%,x"]
        {
            assert!(Placement::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn headroom_is_a_share_of_each_resource() {
        let capacity = Resources { cpu_milli: 3_000, memory_bytes: u64::MAX };
        let keeps = |headroom_percent| Placement { headroom_percent, ..Placement::default() };
        assert_eq!(keeps(0).limit(capacity), capacity);
        let limit = keeps(25).limit(capacity);
        assert_eq!((limit.cpu_milli, limit.memory_bytes), (2_250, u64::MAX / 4 * 3 + 2));
        assert_eq!(keeps(100).limit(capacity), Resources::default());
    }
}
