//! What tells a task its GPUs, in the words of CUDA and of ROCm.

use crate::{Variable, owned};

/// The ids of its GPUs.
pub const IDS: &str = "WINDLASS_GPU";
/// Who has made them: [`AMD`] or `nvidia`.
pub const VENDOR: &str = "WINDLASS_GPU_VENDOR";
/// With AMD, the minor numbers of their files `/dev/dri/renderD…`.
pub const RENDER_NODES: &str = "WINDLASS_GPU_RENDER_NODES";
/// A value of [`VENDOR`].
pub const AMD: &str = "amd";
/// The other variables that select GPUs. On a node with GPUs, a job cannot set them: their values
/// would name the devices of the submitter.
pub const SELECTORS: [&str; 3] =
    ["HIP_VISIBLE_DEVICES", "GPU_DEVICE_ORDINAL", "NVIDIA_VISIBLE_DEVICES"];

/// The GPUs of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gpus {
    /// Each GPU, at the number by which the cluster knows it. Those beyond this list go by their number.
    pub numbered: Vec<Gpu>,
    /// The short name of their model, such as `a100`, if all have the same.
    pub model: Option<String>,
    /// Whether the machine has cards, even if the node offers none of them.
    pub has_cards: bool,
    /// Whether they are AMD's.
    pub is_amd: bool,
    /// How CUDA numbers them, if not by their place on the bus as NVIDIA's other tools do.
    pub order: Option<String>,
    /// The major and minor number of the device file of each card in the machine, offered or not.
    /// Empty unless that of each offered GPU is known.
    pub devices: Vec<(u32, u32)>,
}

/// A card, or a slice of one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gpu {
    /// What its driver calls it: an index or a UUID.
    pub id: String,
    /// Whether it is lost or left out, and so is not offered.
    pub is_missing: bool,
    /// Whether it is a slice.
    pub is_slice: bool,
    /// The major and minor number of its card's device file.
    pub device: Option<(u32, u32)>,
}

impl Gpus {
    /// Whether the machine is known to have any, offered or not.
    pub fn exist(&self) -> bool {
        !self.numbered.is_empty() || self.has_cards
    }

    /// The variables of a task that has the GPUs with these numbers.
    pub fn variables(&self, own: impl Iterator<Item = usize>) -> Vec<Variable> {
        let own: Vec<_> = own.collect();
        let ids: Vec<_> = own.iter().map(|at| self.id(*at)).collect();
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
        let minors = self.minors(&own);
        let of_vendor = if self.is_amd {
            minors.as_deref().map(|minors| (RENDER_NODES, minors))
        } else {
            Some(order)
        };
        owned(all.into_iter().chain(of_vendor))
    }

    /// The minor numbers of the device files of these GPUs, if all are known.
    fn minors(&self, own: &[usize]) -> Option<String> {
        let minor = |at: &usize| self.numbered.get(*at)?.device.map(|(_, minor)| minor.to_string());
        Some(own.iter().map(minor).collect::<Option<Vec<_>>>()?.join(","))
    }

    fn id(&self, number: usize) -> String {
        self.numbered.get(number).map_or_else(|| number.to_string(), |gpu| gpu.id.clone())
    }

    /// The variables that differ for a task that can open only its own GPUs, and so numbers them from 0.
    pub fn among_own(&self, own: impl Iterator<Item = usize>) -> Vec<Variable> {
        let ids: Vec<_> = own.map(|at| self.id(at)).collect();
        // UUIDs stay valid, and only a UUID can name a slice.
        if ids.iter().all(|id| id.parse::<u32>().is_err()) {
            return Vec::new();
        }

        let from_zero = (0..ids.len()).map(|at| at.to_string()).collect::<Vec<_>>().join(",");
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
        let numbered = [128, 136, 144]
            .map(|minor| Gpu { device: Some((226, minor)), ..Gpu::default() })
            .to_vec();
        assert_eq!(told(Gpus { numbered, is_amd: true, ..Gpus::default() })[4], "136,144");
        let numbered =
            ["3", "5", "GPU-8f"].map(|id| Gpu { id: id.to_owned(), ..Gpu::default() }).to_vec();
        let chosen = Gpus { numbered, order: Some("FASTEST_FIRST".to_owned()), ..Gpus::default() };
        assert_eq!(told(chosen)[2..], ["5,GPU-8f", "nvidia", "FASTEST_FIRST"]);
    }

    #[test]
    fn closing_the_other_gpus_changes_an_index_but_no_uuid() {
        let numbered =
            ["3", "MIG-a"].map(|id| Gpu { id: id.to_owned(), ..Gpu::default() }).to_vec();
        let gpus = Gpus { numbered, ..Gpus::default() };
        assert_eq!(gpus.among_own(0..1)[1].1, "0");
        assert!(gpus.among_own(1..2).is_empty());
    }
}
