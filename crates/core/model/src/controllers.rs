//! The kinds of limits that a node can enforce.

use std::fmt;

/// A set of the kinds of limits, each of which is a controller of cgroups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Controllers(u8);

impl Controllers {
    /// The limit of memory.
    pub const MEMORY: Controllers = Controllers(1);
    /// The limit of CPUs.
    pub const CPU: Controllers = Controllers(2);
    /// The limit of processes.
    pub const PIDS: Controllers = Controllers(4);
    /// The limits of block devices.
    pub const IO: Controllers = Controllers(8);
    /// All of them.
    pub const ALL: Controllers = Controllers(15);
    /// Those that a node can also enforce without a cgroup, by measuring. The others only slow a task down.
    pub const MEASURABLE: Controllers = Controllers(Self::MEMORY.0 | Self::PIDS.0);
    /// Each of them, with its name in cgroup v2.
    pub const EACH: [(Controllers, &str); 4] =
        [(Self::MEMORY, "memory"), (Self::CPU, "cpu"), (Self::PIDS, "pids"), (Self::IO, "io")];

    /// The set that is stored and sent as these bits.
    pub fn from_bits(bits: u32) -> Controllers {
        Controllers((bits & u32::from(Self::ALL.0)) as u8)
    }

    /// The set as it is stored and sent.
    pub fn bits(self) -> u32 {
        self.0.into()
    }

    /// Whether it has none.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether it has all of `other`.
    pub fn contains(self, other: Controllers) -> bool {
        other.without(self).is_empty()
    }

    /// Those that `other` does not have.
    #[must_use]
    pub fn without(self, other: Controllers) -> Controllers {
        Controllers(self.0 & !other.0)
    }

    /// Those that `other` has too.
    #[must_use]
    pub fn among(self, other: Controllers) -> Controllers {
        Controllers(self.0 & other.0)
    }

    /// Their names.
    pub fn names(self) -> Vec<&'static str> {
        Self::EACH.iter().filter(|(one, _)| self.contains(*one)).map(|(_, name)| *name).collect()
    }
}

impl FromIterator<Controllers> for Controllers {
    fn from_iter<I: IntoIterator<Item = Controllers>>(sets: I) -> Controllers {
        Controllers(sets.into_iter().fold(0, |all, one| all | one.0))
    }
}

impl fmt::Display for Controllers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names().join(", "))
    }
}
