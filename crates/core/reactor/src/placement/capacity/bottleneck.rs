//! The resources that a task lacks on a node. Only for these does it compete with others there.

use model::Amounts;
use state_machine::{Demand, Misfit, Room};

#[derive(Clone, Debug, Default)]
pub(crate) struct Scarce<'a> {
    /// It lacks nothing in particular, or something that every task takes.
    is_everything: bool,
    cpus: bool,
    memory: bool,
    counted: Vec<&'a str>,
}

impl<'a> Scarce<'a> {
    /// What `count` elements lack.
    pub(crate) fn of(room: Room<'_>, demand: &Demand<'a>, count: u64) -> Scarce<'a> {
        let limit = demand.placement.limit(room.node.capacity);
        let mut all = demand.wants.times(count);
        all.add(room.allocated);
        // Enough of the GPUs may be free, but in shares of several.
        let split = if let Err(Misfit::InUse(name)) = room.fit(demand, count) {
            name
        } else {
            String::new()
        };
        let lacks = |(name, wanted): &(&str, u64)| {
            *name == split
                || room.counted.get(name).saturating_add(wanted.saturating_mul(count))
                    > room.node.counted.get(name)
        };
        let counted: Vec<&str> =
            demand.counted().iter().filter(lacks).map(|(name, _)| name).collect();
        let cpus = all.cpu_milli > limit.cpu_milli;
        let memory = all.memory_bytes > limit.memory_bytes;
        Scarce { is_everything: !cpus && !memory && counted.is_empty(), cpus, memory, counted }
    }

    /// Whether these amounts have any of it.
    pub(crate) fn is_in(&self, amounts: &Amounts) -> bool {
        self.is_everything
            || self.cpus && amounts.resources.cpu_milli > 0
            || self.memory && amounts.resources.memory_bytes > 0
            || self.counted.iter().any(|name| amounts.counted.get(name) > 0)
    }

    pub(crate) fn overlaps(&self, other: &Scarce<'_>) -> bool {
        self.is_everything
            || other.is_everything
            || self.cpus && other.cpus
            || self.memory && other.memory
            || self.counted.iter().any(|name| other.counted.contains(name))
    }
}
