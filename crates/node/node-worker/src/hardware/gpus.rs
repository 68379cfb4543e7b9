//! Finds the GPUs of the machine, without loading a library of their makers.

use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;
use std::process::{Command, Stdio};

use model::{Counted, gpus};
use task_variables::gpus::Gpus;

/// The PCI id of AMD.
const AMD: &str = "0x1002";

/// What the machine has.
#[derive(Debug, Default, PartialEq, Eq)]
struct Found {
    count: usize,
    is_amd: bool,
    /// NVIDIA's GPUs, if any of them is divided by MIG.
    divided: Vec<Card>,
}

/// A GPU as `nvidia-smi -L` lists it.
#[derive(Debug, PartialEq, Eq)]
struct Card {
    uuid: String,
    /// The UUIDs of its MIG devices.
    slices: Vec<String>,
}

/// The GPUs of the node, and its counted resources with them. Without a `device_dir`, `counted`
/// already says how many it has.
pub fn offered(mut counted: Counted, device_dir: Option<&Path>) -> (Gpus, Counted) {
    let dir = device_dir.unwrap_or(Path::new("/dev"));
    // NVIDIA's driver creates its device files on first use, and in WSL there are none.
    let may_have_nvidia =
        device_dir == Some(Path::new("/dev")) || !numbered(dir, "nvidia").is_empty();
    let listed = if may_have_nvidia { ask_nvidia() } else { String::new() };
    let (mut gpus, count) = choose(&find(dir, &listed), |name| std::env::var(name).ok());
    // A slice or a choice by UUID names no device file.
    if gpus.ids.is_empty() {
        gpus.devices = devices(dir, gpus.is_amd);
    }
    if device_dir.is_some() {
        let amount = (count as u64).min(gpus::MAX) * gpus::WHOLE;
        counted.add(&[(gpus::NAME.to_owned(), amount)].into_iter().collect());
    }
    (gpus, counted)
}

/// Those that the node offers, and how many. It may itself have been given only some, as by another scheduler.
fn choose(found: &Found, variable: impl Fn(&str) -> Option<String>) -> (Gpus, usize) {
    let Found { count, is_amd, divided } = found;
    let visible = variable(if *is_amd { "ROCR_VISIBLE_DEVICES" } else { "CUDA_VISIBLE_DEVICES" });
    let visible = visible.as_deref().map(visible_ids);
    let order = variable("CUDA_DEVICE_ORDER").filter(|order| !order.is_empty());
    // Whoever has chosen them by number has counted as CUDA does.
    let order = order.or_else(|| visible.as_ref().map(|_| "FASTEST_FIRST".to_owned()));
    let all =
        || (!divided.is_empty()).then(|| divided.iter().map(|card| card.uuid.clone()).collect());
    let ids = visible
        .or_else(all)
        .map(|ids| Vec::from_iter(ids.into_iter().flat_map(|id| units(divided, id))));
    let count = ids.as_ref().map_or(*count, |ids| {
        let slices = ids.iter().filter(|id| *count > 0 && id.starts_with("MIG-")).count();
        ids.len().min(count + slices)
    });
    (Gpus { ids: ids.unwrap_or_default(), is_amd: *is_amd, order, ..Gpus::default() }, count)
}

/// What tasks can be given of the GPU with this number or UUID: its slices, or itself.
fn units(cards: &[Card], id: String) -> Vec<String> {
    let by_uuid = || cards.iter().find(|card| card.uuid.starts_with(&id));
    match id.parse().map_or_else(|_| by_uuid(), |at: usize| cards.get(at)) {
        Some(card) if !card.slices.is_empty() => card.slices.clone(),
        Some(card) => vec![card.uuid.clone()],
        None => vec![id],
    }
}

/// As CUDA reads the variable: the list ends at the first entry that names no device, such as `-1`.
fn visible_ids(list: &str) -> Vec<String> {
    let is_id =
        |id: &&str| id.parse::<u32>().is_ok() || id.starts_with("GPU-") || id.starts_with("MIG-");
    list.split(',').map(str::trim).take_while(is_id).map(str::to_owned).collect()
}

/// The GPUs that have device files in `dir`, or that `nvidia-smi` has `listed`. Beside those of NVIDIA, one of AMD is
/// most likely a part of the CPU.
fn find(dir: &Path, listed: &str) -> Found {
    let mut cards = cards(listed);
    let count =
        Some(numbered(dir, "nvidia").len()).filter(|count| *count > 0).unwrap_or(cards.len());
    if count == 0 {
        let count = amd_files(dir).len();
        return Found { count, is_amd: count > 0, divided: Vec::new() };
    }
    if cards.iter().all(|card| card.slices.is_empty()) {
        cards.clear();
    }
    Found { count, is_amd: false, divided: cards }
}

fn cards(listed: &str) -> Vec<Card> {
    let mut cards = Vec::new();
    for line in listed.lines().map(str::trim) {
        let uuid =
            line.rsplit_once("(UUID: ").map(|(_, rest)| rest.trim_end_matches(')').to_owned());
        if line.starts_with("GPU ") {
            cards.push(Card {
                uuid: uuid.unwrap_or_else(|| cards.len().to_string()),
                slices: Vec::new(),
            });
        } else if line.starts_with("MIG ")
            && let Some(card) = cards.last_mut()
        {
            card.slices.extend(uuid);
        }
    }
    cards
}

/// An MI300 has a render node for each of the eight partitions that it could have. The topology lists those that it has.
fn amd_files(dir: &Path) -> Vec<String> {
    // Only with `kfd` can AMD's GPUs compute.
    if !dir.join("kfd").exists() {
        return Vec::new();
    }
    let mut renders = numbered(&dir.join("dri"), "renderD");
    let classes = dir.join("../sys/class");
    if let Ok(nodes) = fs::read_dir(classes.join("kfd/kfd/topology/nodes")) {
        let render = |node: fs::DirEntry| {
            let properties = fs::read_to_string(node.path().join("properties")).ok()?;
            let get = |key: &str| properties.lines().find_map(|line| line.strip_prefix(key));
            get("simd_count ").filter(|count| *count != "0")?;
            Some(format!("renderD{}", get("drm_render_minor ")?))
        };
        let mut nodes: Vec<_> = nodes.flatten().collect();
        nodes.sort_by_key(|node| (node.file_name().len(), node.file_name()));
        return nodes
            .into_iter()
            .filter_map(render)
            .filter(|name| renders.contains(name))
            .collect();
    }
    if classes.exists() {
        let vendor =
            |name: &str| fs::read_to_string(classes.join(format!("drm/{name}/device/vendor")));
        renders.retain(|name| vendor(name).is_ok_and(|vendor| vendor.trim() == AMD));
    }
    renders
}

/// Those of NVIDIA in the order of the bus, which the names of the driver's directories have.
fn nvidia_files(dir: &Path) -> Vec<String> {
    let cards =
        fs::read_dir(dir.join("../proc/driver/nvidia/gpus")).into_iter().flatten().flatten();
    let mut cards: Vec<_> = cards.map(|card| card.path()).collect();
    cards.sort();
    let file = |card: &std::path::PathBuf| {
        let text = fs::read_to_string(card.join("information")).ok()?;
        Some(format!(
            "nvidia{}",
            text.lines().find_map(|line| line.strip_prefix("Device Minor:"))?.trim()
        ))
    };
    let mut files = numbered(dir, "nvidia");
    let by_bus = Vec::from_iter(cards.iter().filter_map(file));
    files.sort_by_key(|name| by_bus.iter().position(|own| own == name));
    files
}

/// The numbers of the device file of each GPU; empty unless all are devices.
fn devices(dir: &Path, is_amd: bool) -> Vec<(u32, u32)> {
    let (files, dir) = if is_amd {
        (amd_files(dir), dir.join("dri"))
    } else {
        (nvidia_files(dir), dir.to_owned())
    };
    let numbers = |name: &String| {
        let device = fs::metadata(dir.join(name))
            .ok()
            .filter(|file| file.file_type().is_char_device())?
            .rdev();
        Some((rustix::fs::major(device), rustix::fs::minor(device)))
    };
    files.iter().map(numbers).collect::<Option<_>>().unwrap_or_default()
}

/// The names in a directory that consist of `prefix` and a number, in the order of that.
fn numbered(dir: &Path, prefix: &str) -> Vec<String> {
    let names = fs::read_dir(dir).into_iter().flatten().flatten();
    let is_numbered =
        |name: &String| name.strip_prefix(prefix).is_some_and(|rest| rest.parse::<u32>().is_ok());
    let mut names: Vec<_> = names
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(is_numbered)
        .collect();
    names.sort_by_key(|name| (name.len(), name.clone()));
    names
}

/// What `nvidia-smi -L` prints.
fn ask_nvidia() -> String {
    // With a GPU that has failed, the tool can hang.
    let mut command = Command::new("timeout");
    command.args(["-s", "KILL", "10", "nvidia-smi", "-L"]).stdin(Stdio::null());
    let paths = std::env::var_os("PATH").unwrap_or_default();
    let is_installed = std::env::split_paths(&paths).any(|dir| dir.join("nvidia-smi").exists());
    let listed = is_installed.then(|| command.output().ok()).flatten().map(|output| output.stdout);
    String::from_utf8_lossy(&listed.unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const WITH_MIG: &str = "GPU 0: NVIDIA A100 (UUID: GPU-aa)
  MIG 3g.20gb     Device  0: (UUID: MIG-a0)
  MIG 1g.5gb      Device  1: (UUID: MIG-a1)
GPU 1: NVIDIA A100 (UUID: GPU-bb)
";

    /// Each file is its path, and after a colon its text.
    fn found(files: &[String], listed: &str) -> Found {
        let root = tempfile::tempdir().unwrap();
        for file in files {
            let (path, text) = file.split_once(':').unwrap_or((file, ""));
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        find(&root.path().join("dev"), listed)
    }

    fn counted(files: &[String], listed: &str) -> (usize, bool) {
        let found = found(files, listed);
        (found.count, found.is_amd)
    }

    /// An MI300 beside a card of Intel.
    fn mi300() -> Vec<String> {
        let vendor = |minor, id| format!("sys/class/drm/renderD{minor}/device/vendor:{id}\n");
        let renders = (128..137).map(|minor| format!("dev/dri/renderD{minor}"));
        renders.chain([vendor(128, AMD), vendor(136, "0x8086"), "dev/kfd".to_owned()]).collect()
    }

    #[test]
    fn an_mi300_counts_as_the_partitions_that_it_has() {
        let node = |at, simds, minor| {
            format!(
                "sys/class/kfd/kfd/topology/nodes/{at}/properties:simd_count {simds}\ndrm_render_minor {minor}\n"
            )
        };
        let with = |partitions| {
            let gpus = (0..partitions).map(|at| node(at + 2, 152, 128 + at));
            // The first is the CPU, and the second was not passed into the node's container.
            let files = mi300().into_iter().chain([node(0, 0, 0), node(1, 152, 200)]).chain(gpus);
            counted(&files.collect::<Vec<_>>(), "")
        };
        assert_eq!([with(1), with(8), counted(&mi300(), "")], [(1, true), (8, true), (1, true)]);
        assert_eq!(counted(&mi300()[..11], ""), (0, false));
    }

    #[test]
    fn nvidia_is_preferred_even_before_it_has_device_files() {
        let nvidia =
            ["dev/nvidia0", "dev/nvidia3", "dev/nvidiactl", "dev/nvidia-uvm"].map(str::to_owned);
        assert_eq!(counted(&[&mi300()[..], &nvidia].concat(), ""), (2, false));
        assert_eq!(counted(&mi300(), "GPU 0: NVIDIA L4 (UUID: GPU-aa)\n"), (1, false));
    }

    #[test]
    fn each_slice_of_a_divided_gpu_is_offered() {
        let offered = |listed, visible: Option<&str>| {
            let variable = |name: &str| {
                if name == "CUDA_VISIBLE_DEVICES" { visible.map(str::to_owned) } else { None }
            };
            let found = found(&["dev/nvidia0", "dev/nvidia1"].map(str::to_owned), listed);
            let (gpus, count) = choose(&found, variable);
            format!("{count} {}", gpus.ids.join(","))
        };
        assert_eq!(offered(WITH_MIG, None), "3 MIG-a0,MIG-a1,GPU-bb");
        assert_eq!(
            [offered(WITH_MIG, Some("0")), offered(WITH_MIG, Some("GPU-a"))],
            ["2 MIG-a0,MIG-a1"; 2]
        );
        assert_eq!(offered(WITH_MIG, Some("MIG-a1")), "1 MIG-a1");
        assert_eq!(offered("", Some("MIG-a,MIG-b,MIG-c")), "3 MIG-a,MIG-b,MIG-c");
        assert_eq!([offered("", None), offered("", Some("0,1,2"))], ["2 ", "2 0,1,2"]);
    }

    #[test]
    fn tasks_count_gpus_in_the_order_in_which_the_node_was_given_them() {
        let order = |set: &[(&str, &str)]| {
            let variable =
                |name: &str| set.iter().find(|one| one.0 == name).map(|one| one.1.to_owned());
            choose(&Found::default(), variable).0.order.unwrap_or_default()
        };
        let set = [("CUDA_VISIBLE_DEVICES", "1"), ("CUDA_DEVICE_ORDER", "PCI_BUS_ID")];
        assert_eq!(
            [order(&set), order(&set[..1]), order(&[])],
            ["PCI_BUS_ID", "FASTEST_FIRST", ""]
        );
    }

    #[test]
    fn a_node_may_see_only_some() {
        assert_eq!(visible_ids("2, GPU-8f,-1,3"), ["2", "GPU-8f"]);
        assert!(visible_ids("").is_empty() && visible_ids("NoDevFiles").is_empty());
    }
}
