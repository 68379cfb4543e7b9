//! Which GPUs of a node are reserved.
//!
//! A task takes whole GPUs, or a share of a single one. So the sum of what is free does not tell
//! whether a task fits.

use crate::counted::Counted;
use crate::gpus::{GpuSet, NAME, NodeGpus, WHOLE};

/// How much of each GPU of a node is reserved. Unused ones at the end are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GpuUse(Vec<u64>);

impl GpuUse {
    /// Nothing is reserved.
    pub const NONE: GpuUse = GpuUse(Vec::new());

    /// The free amount and the number of each GPU that may go to an element which wants this amount.
    fn free(&self, has: NodeGpus, amount: u64) -> impl Iterator<Item = (u64, usize)> {
        has.usable_for(amount).map(|at| (WHOLE.saturating_sub(self.used(at)), at))
    }

    /// How much is reserved of the GPU with this number.
    pub fn used(&self, at: usize) -> u64 {
        self.0.get(at).copied().unwrap_or(0)
    }

    /// How many elements that want these resources fit on the GPUs of a node.
    pub fn fit_count(&self, has: NodeGpus, wants: &Counted) -> u64 {
        match wants.get(NAME) {
            0 => u64::MAX,
            share @ ..WHOLE => self.free(has, share).map(|(free, _)| free / share).sum(),
            all => {
                self.free(has, all).filter(|(free, _)| *free == WHOLE).count() as u64
                    / all.div_ceil(WHOLE)
            }
        }
    }

    /// The GPUs for the next element. A share goes to the fullest one that has room, so that whole
    /// ones stay free.
    pub fn choose(&self, has: NodeGpus, wants: &Counted) -> GpuSet {
        let wants = wants.get(NAME);
        if wants == 0 {
            return GpuSet::default();
        }
        let mut able: Vec<(u64, usize)> =
            self.free(has, wants).filter(|(free, _)| *free >= wants.min(WHOLE)).collect();
        able.sort_unstable_by_key(|(free, at)| (*free, has.failed.contains(*at), *at));
        GpuSet(able.iter().take(wants.div_ceil(WHOLE) as usize).map(|(_, at)| 1 << at).sum())
    }

    /// Reserves these GPUs for an element that wants these resources.
    pub fn add(&mut self, gpus: GpuSet, wants: &Counted) {
        for at in gpus.iter() {
            self.0.resize(self.0.len().max(at + 1), 0);
            self.0[at] += wants.get(NAME).min(WHOLE);
        }
    }

    /// Starts an element on the GPUs that it gets `now`, and adds it to `self` too, which is the
    /// planned use at a later time. Returns false if those GPUs have no room for it then.
    pub fn try_add_early(&mut self, now: &mut GpuUse, has: NodeGpus, wants: &Counted) -> bool {
        let share = wants.get(NAME).min(WHOLE);
        for at in now.choose(has, wants).iter() {
            if self.used(at) + share > WHOLE {
                // What is planned for an idle GPU can just as well take another idle one.
                let is_alike = |other| has.slices.contains(other) == has.slices.contains(at);
                let spare =
                    self.free(has, WHOLE).find(|&(free, other)| free == WHOLE && is_alike(other));
                let Some((_, spare)) = spare else { return false };
                if now.used(at) > 0 {
                    return false;
                }
                self.0.resize(self.0.len().max(spare + 1), 0);
                self.0.swap(at, spare);
            }
            self.add(GpuSet(1 << at), wants);
            now.add(GpuSet(1 << at), wants);
        }
        true
    }

    /// The reverse of [`GpuUse::add`].
    pub fn sub(&mut self, gpus: GpuSet, wants: &Counted) {
        for at in gpus.iter() {
            if let Some(used) = self.0.get_mut(at) {
                *used = used.saturating_sub(wants.get(NAME).min(WHOLE));
            }
        }
        while self.0.pop_if(|used| *used == 0).is_some() {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gpus(amount: &str) -> Counted {
        [Counted::parse_one(&format!("gpu={amount}")).unwrap()].into_iter().collect()
    }

    #[test]
    fn several_gpus_are_whole_cards_if_the_node_has_enough() {
        let has = NodeGpus {
            count: 4,
            missing: GpuSet(0b00100),
            slices: GpuSet(0b00011),
            ..NodeGpus::default()
        };
        let chosen = ["1", "2", "3"].map(|amount| GpuUse::NONE.choose(has, &gpus(amount)).0);
        assert_eq!(chosen, [0b00001, 0b11000, 0b01011]);
        assert_eq!(GpuUse::NONE.fit_count(has, &gpus("2")), 1);
        assert_eq!(
            [1000, 2000, 3000].map(|amount| has.combines_slices_for(amount)),
            [false, false, true]
        );
    }

    #[test]
    fn shares_fill_one_gpu_first_and_never_span_two() {
        let (has, mut used) = (NodeGpus { count: 3, ..NodeGpus::default() }, GpuUse::default());
        let mut take = |amount| {
            let chosen = used.choose(has, &gpus(amount));
            used.add(chosen, &gpus(amount));
            chosen.iter().collect::<Vec<_>>()
        };
        assert_eq!([take("0.6"), take("0.6"), take("0.25")], [[0], [1], [0]]);
        let fit = |amount| used.fit_count(has, &gpus(amount));
        assert_eq!([fit("0.5"), fit("0.4"), fit("1"), fit("2")], [2, 3, 1, 0]);
        used.sub(GpuSet(0b10), &gpus("0.6"));
        assert_eq!(used.choose(has, &gpus("2")), GpuSet(0b110));
        used.sub(GpuSet(1), &gpus("0.85"));
        assert_eq!(used, GpuUse::NONE);
    }
}
