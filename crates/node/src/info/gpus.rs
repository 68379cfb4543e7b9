//! Finds the GPUs of the machine, without loading a library of their makers.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use model::{Counted, gpus};
use reactor::worker::Gpus;

/// The PCI id of AMD.
const AMD: &str = "0x1002";

/// The GPUs of the node, and its counted resources with them. Without a `device_dir`, `counted`
/// already says how many it has.
pub(super) fn offered(mut counted: Counted, device_dir: Option<&Path>) -> (Gpus, Counted) {
    let (count, is_amd) = find(device_dir.unwrap_or(Path::new("/dev")));
    // The node may itself have been given only some, as by another scheduler.
    let visible =
        std::env::var(if is_amd { "ROCR_VISIBLE_DEVICES" } else { "CUDA_VISIBLE_DEVICES" });
    let ids = visible.ok().as_deref().map(visible_ids);
    if let Some(dir) = device_dir {
        let count = if count == 0 && dir == Path::new("/dev") { ask_nvidia() } else { count };
        let count = ids.as_ref().map_or(count, |ids| ids.len().min(count)) as u64;
        counted.add(
            &[(gpus::NAME.to_owned(), count.min(gpus::MAX) * gpus::WHOLE)].into_iter().collect(),
        );
    }
    (Gpus { ids: ids.unwrap_or_default(), is_amd }, counted)
}

/// As CUDA reads the variable: the list ends at the first entry that names no device, such as `-1`.
fn visible_ids(list: &str) -> Vec<String> {
    let is_id =
        |id: &&str| id.parse::<u32>().is_ok() || id.starts_with("GPU-") || id.starts_with("MIG-");
    list.split(',').map(str::trim).take_while(is_id).map(str::to_owned).collect()
}

/// How many GPUs have device files, and whether they are AMD's.
fn find(dir: &Path) -> (usize, bool) {
    let nvidia = numbered(dir, "nvidia").len();
    // Only with `kfd` can AMD's GPUs compute.
    if nvidia > 0 || !dir.join("kfd").exists() {
        return (nvidia, false);
    }
    let is_amd = |name: &&String| {
        let vendor = fs::read_to_string(dir.join(format!("../sys/class/drm/{name}/device/vendor")));
        vendor.map_or(true, |vendor| vendor.trim() == AMD)
    };
    (numbered(&dir.join("dri"), "renderD").iter().filter(is_amd).count(), true)
}

/// The names in a directory that consist of `prefix` and a number.
fn numbered(dir: &Path, prefix: &str) -> Vec<String> {
    let names = fs::read_dir(dir).into_iter().flatten().flatten();
    let is_numbered =
        |name: &String| name.strip_prefix(prefix).is_some_and(|rest| rest.parse::<u32>().is_ok());
    names.filter_map(|entry| entry.file_name().into_string().ok()).filter(is_numbered).collect()
}

/// NVIDIA's driver creates its device files on first use, and in WSL there are none.
fn ask_nvidia() -> usize {
    // With a GPU that has failed, the tool can hang.
    let mut command = Command::new("timeout");
    command.args(["-s", "KILL", "10", "nvidia-smi", "-L"]).stdin(Stdio::null());
    let paths = std::env::var_os("PATH").unwrap_or_default();
    let is_installed = std::env::split_paths(&paths).any(|dir| dir.join("nvidia-smi").exists());
    let listed = is_installed.then(|| command.output().ok()).flatten().map(|output| output.stdout);
    String::from_utf8_lossy(&listed.unwrap_or_default())
        .lines()
        .filter(|line| line.starts_with("GPU "))
        .count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(files: &[(&str, &str)]) -> (usize, bool) {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        find(&root.path().join("dev"))
    }

    #[test]
    fn only_devices_that_compute_are_counted() {
        let nvidia =
            ["dev/nvidia0", "dev/nvidia3", "dev/nvidiactl", "dev/nvidia-uvm", "dev/dri/renderD128"];
        assert_eq!(found(&nvidia.map(|path| (path, ""))), (2, false));
        let render = [
            ("dev/dri/renderD128", ""),
            ("dev/dri/renderD129", ""),
            ("sys/class/drm/renderD128/device/vendor", "0x8086\n"),
            ("sys/class/drm/renderD129/device/vendor", "0x1002\n"),
            ("dev/kfd", ""),
        ];
        assert_eq!((found(&render), found(&render[..4])), ((1, true), (0, false)));
    }

    #[test]
    fn a_node_may_see_only_some() {
        assert_eq!(visible_ids("2, GPU-8f,-1,3"), ["2", "GPU-8f"]);
        assert!(visible_ids("").is_empty() && visible_ids("NoDevFiles").is_empty());
    }
}
