//! GPUs: a counted resource whose units have numbers, and can be shared.

/// The name of the counted resource, whose amounts are thousandths of a GPU.
pub const NAME: &str = "gpu_milli";
/// The name for amounts of whole GPUs, as users write them.
pub const SHORT_NAME: &str = "gpu";
/// The amount of one GPU.
pub const WHOLE: u64 = 1000;
/// The maximum number of GPUs of a node.
pub const MAX: u64 = 64;

/// Some GPUs of a node: one bit for each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GpuSet(pub u64);

impl GpuSet {
    /// Their numbers, counted from 0.
    pub fn iter(self) -> impl Iterator<Item = usize> {
        let end = (u64::BITS - self.0.leading_zeros()) as usize;
        (0..end).filter(move |at| self.0 >> at & 1 == 1)
    }
}
