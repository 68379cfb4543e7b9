//! What tells a task its GPUs, in the words of CUDA and of ROCm.

use crate::{Variable, owned};

/// The ids of its GPUs.
pub const IDS: &str = "WINDLASS_GPU";
/// Who has made them: [`AMD`] or `nvidia`.
pub const VENDOR: &str = "WINDLASS_GPU_VENDOR";
/// A value of [`VENDOR`].
pub const AMD: &str = "amd";

/// The GPUs of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gpus {
    /// What their driver calls them. Those beyond this list go by their number.
    pub ids: Vec<String>,
    /// Whether they are AMD's.
    pub is_amd: bool,
    /// How CUDA numbers them, if not by their place on the bus as NVIDIA's other tools do.
    pub order: Option<String>,
    /// Whether tasks get only those that they have reserved.
    pub are_closed: bool,
    /// The major and minor number of the device file of each; empty if they are not known for all.
    pub devices: Vec<(u32, u32)>,
}

impl Gpus {
    /// The variables of a task that has the GPUs with these numbers.
    pub fn variables(&self, own: impl Iterator<Item = usize>) -> Vec<Variable> {
        let id = |at: usize| self.ids.get(at).cloned().unwrap_or_else(|| at.to_string());
        let ids: Vec<_> = own.map(id).collect();
        // AMD's HIP applies CUDA's variable to what that of ROCr has left.
        let from_zero = (0..ids.len()).map(|at| at.to_string()).collect::<Vec<_>>().join(",");
        let ids = ids.join(",");
        let all = [
            (IDS, ids.as_str()),
            ("ROCR_VISIBLE_DEVICES", &ids),
            ("CUDA_VISIBLE_DEVICES", if self.is_amd { &from_zero } else { &ids }),
            (VENDOR, if self.is_amd { AMD } else { "nvidia" }),
        ];
        // A number names the same GPU only for tasks that count in the same order.
        let order = ("CUDA_DEVICE_ORDER", self.order.as_deref().unwrap_or("PCI_BUS_ID"));
        owned(all.into_iter().chain((!self.is_amd).then_some(order)))
    }

    /// The variables that differ for a task that can open only its own `count` GPUs, and so numbers them from 0.
    pub fn among_own(count: usize) -> Vec<Variable> {
        if count == 0 {
            return Vec::new();
        }

        let from_zero = (0..count).map(|at| at.to_string()).collect::<Vec<_>>().join(",");
        owned([("ROCR_VISIBLE_DEVICES", from_zero.as_str()), ("CUDA_VISIBLE_DEVICES", &from_zero)])
    }

    /// The variables of a task that is to see none. ROCr takes an empty list for all, and NVIDIA's runtime for
    /// containers gives an image all that its variable asks for.
    pub fn none() -> Vec<Variable> {
        owned([
            ("CUDA_VISIBLE_DEVICES", ""),
            ("ROCR_VISIBLE_DEVICES", "-1"),
            ("NVIDIA_VISIBLE_DEVICES", "void"),
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_is_told_its_gpus_as_their_driver_counts() {
        let told = |gpus: Gpus| -> Vec<_> {
            gpus.variables(1..3).into_iter().map(|(_, value)| value).collect()
        };
        assert_eq!(told(Gpus::default()), ["1,2", "1,2", "1,2", "nvidia", "PCI_BUS_ID"]);
        assert_eq!(told(Gpus { is_amd: true, ..Gpus::default() }), ["1,2", "1,2", "0,1", "amd"]);
        let ids = ["3", "5", "GPU-8f"].map(str::to_owned).to_vec();
        let chosen =
            Gpus { ids, is_amd: false, order: Some("FASTEST_FIRST".to_owned()), ..Gpus::default() };
        assert_eq!(told(chosen)[2..], ["5,GPU-8f", "nvidia", "FASTEST_FIRST"]);
    }
}
