//! GPUs: a counted resource whose units have numbers, and can be shared.

/// The name of the counted resource, whose amounts are thousandths of a GPU.
pub const NAME: &str = "gpu_milli";
/// The name for amounts of whole GPUs, as users write them.
pub const SHORT_NAME: &str = "gpu";
/// The label in which a node reports the model of its GPUs, or repeats its admin's label `gpu`.
/// A node never sets `gpu` by itself, because that would change which nodes `!gpu` selects.
pub const MODEL_LABEL: &str = "windlass.gpu";
/// The label of a node that offers MIG slices.
pub const SLICES_LABEL: &str = "windlass.mig";
/// The amount of one GPU.
pub const WHOLE: u64 = 1000;
/// The maximum number of GPUs of a node.
pub const MAX: u64 = 64;

/// Some GPUs of a node: one bit for each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GpuSet(pub u64);

/// The GPUs that a node offers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeGpus {
    /// How many there are.
    pub count: u64,
    /// The numbers that they skip, because those GPUs are lost or left out.
    pub missing: GpuSet,
    /// Those that are only a slice of a card.
    pub slices: GpuSet,
    /// Those on which the last attempt has failed. Of GPUs that are equally free, they are given out last.
    pub failed: GpuSet,
}

impl NodeGpus {
    /// The numbers of those that may go to a task which wants this amount.
    ///
    /// A process cannot combine slices, so a task with several GPUs gets whole cards if the node has enough.
    pub fn usable_for(self, amount: u64) -> impl Iterator<Item = usize> {
        let numbers = (0..MAX as usize).filter(move |at| !self.missing.contains(*at));
        let offered = numbers.take(self.count as usize);
        let is_whole = move |at: &usize| !self.slices.contains(*at);
        let only_whole =
            amount > WHOLE && offered.clone().filter(is_whole).count() as u64 * WHOLE >= amount;
        offered.filter(move |at| !only_whole || is_whole(at))
    }

    /// The value of `failed` after a failure on these GPUs. It begins anew when it has all, so that they take turns.
    pub fn failed_after(self, used: GpuSet) -> GpuSet {
        let failed = GpuSet(self.failed.0 | used.0);
        let has_all = self.usable_for(WHOLE).all(|at| failed.contains(at));
        if has_all && used.0 != 0 { used } else { failed }
    }

    /// Whether one of them has this number.
    pub fn contains(self, number: usize) -> bool {
        self.usable_for(WHOLE).any(|at| at == number)
    }

    /// The same GPUs without the one that has this number.
    #[must_use]
    pub fn without(self, number: usize) -> NodeGpus {
        if !self.contains(number) {
            return self;
        }
        NodeGpus { count: self.count - 1, missing: GpuSet(self.missing.0 | 1 << number), ..self }
    }

    /// Whether a task which wants this amount gets several GPUs, and slices among them.
    pub fn combines_slices_for(self, amount: u64) -> bool {
        amount > WHOLE
            && self.slices.0 != 0
            && self.usable_for(amount).any(|at| self.slices.contains(at))
    }
}

impl GpuSet {
    /// Whether it has the GPU with this number, which is below [`MAX`].
    pub fn contains(self, number: usize) -> bool {
        self.0 >> number & 1 == 1
    }

    /// Their numbers, counted from 0.
    pub fn iter(self) -> impl Iterator<Item = usize> {
        let end = (u64::BITS - self.0.leading_zeros()) as usize;
        (0..end).filter(move |at| self.contains(*at))
    }
}
