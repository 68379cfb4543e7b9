//! What an engine is asked to create for an attempt.

use std::ffi::OsStr;
use std::path::Path;

use model::Limits;
use serde_json::{Value, json};

use crate::launch::{RESULTS_DIR, Task};

/// The label with the id of the node that has made a container.
pub(super) const NODE_LABEL: &str = "windlass.node";
/// The label with its attempt.
pub(super) const ATTEMPT_LABEL: &str = "windlass.attempt";
/// The fields for [`model::IoLimit::RATES`].
const IO_FIELDS: [&str; 4] =
    ["BlkioDeviceReadBps", "BlkioDeviceWriteBps", "BlkioDeviceReadIOps", "BlkioDeviceWriteIOps"];

/// The name of the container. Several nodes may share an engine.
pub(super) fn name(task: &Task) -> String {
    format!("windlass-{}-{:.8}", task.dir.name, task.launch.node_id)
}

/// The body of the request; `None` if a text is not UTF-8.
pub(super) fn create(task: &Task, results: &Path, has_amd_gpus: bool) -> Option<Value> {
    let (launch, container) = (&task.launch, &task.container);
    let gpus = task.variable("WINDLASS_GPU").and_then(OsStr::to_str);
    // NVIDIA's runtime passes only the chosen devices, and numbers them anew.
    let is_wrong = |name: &OsStr| gpus.is_some() && !has_amd_gpus && name == "CUDA_VISIBLE_DEVICES";
    let env = task.env.iter().filter(|(name, _)| !is_wrong(name));
    let env: Option<Vec<_>> =
        env.map(|(name, value)| Some(format!("{}={}", name.to_str()?, value.to_str()?))).collect();
    let command: Vec<_> = task.command.iter().map(|word| word.to_str()).collect::<Option<_>>()?;
    let volumes = container.volumes.iter().map(|volume| {
        let path = task.path_of(volume);
        let kind = if path.is_some() { "bind" } else { "volume" };
        json!({ "Type": kind, "Source": path.as_ref().unwrap_or(&volume.source), "Target": volume.target, "ReadOnly": volume.read_only })
    });
    let results = json!({ "Type": "bind", "Source": results.to_str()?, "Target": RESULTS_DIR });
    let ulimits = launch.ulimits.iter();
    let mut host = json!({
        "Init": !container.no_init,
        "Mounts": volumes.chain([results]).collect::<Vec<_>>(),
        // The output is attached to, which is much faster than the engine's log.
        "LogConfig": { "Type": "none" },
        "NetworkMode": if container.network.is_empty() { "default" } else { &container.network },
        "CpuShares": (launch.weight.saturating_mul(1024) / 1000).clamp(2, 1 << 18),
        "Ulimits": ulimits.map(|one| json!({ "Name": one.name, "Soft": one.soft as i64, "Hard": one.hard as i64 })).collect::<Vec<_>>(),
    });
    add_limits(&mut host, &launch.limits.as_ref().map(Limits::from).unwrap_or_default());
    gpus.inspect(|ids| add_gpus(&mut host, ids, has_amd_gpus));
    let mut user = container.user.clone();
    if task.keeps_user() {
        user = format!("{}:{}", launch.uid, launch.gid);
        host["GroupAdd"] = launch.groups.iter().map(u32::to_string).collect();
    }
    if launch.is_other_user {
        (host["CapDrop"], host["SecurityOpt"]) = (json!(["ALL"]), json!(["no-new-privileges"]));
    }
    Some(json!({
        "Image": launch.image_id,
        "Cmd": (!command.is_empty()).then_some(command),
        "Entrypoint": container.entrypoint.as_ref().map(|program| [program]),
        "Env": env?,
        "WorkingDir": launch.cwd,
        "User": user,
        "Labels": { NODE_LABEL: launch.node_id, ATTEMPT_LABEL: task.dir.name },
        "Healthcheck": { "Test": ["NONE"] },
        "AttachStdout": true,
        "AttachStderr": true,
        "AttachStdin": launch.has_stdin,
        "OpenStdin": launch.has_stdin,
        "StdinOnce": launch.has_stdin,
        "HostConfig": host,
    }))
}

fn add_limits(host: &mut Value, limits: &Limits) {
    let amounts = [
        ("Memory", limits.memory_bytes),
        ("MemorySwap", limits.memory_bytes),
        // Unlike `NanoCpus`, these may be more than the machine has.
        ("CpuQuota", limits.cpu_milli * 100),
        ("PidsLimit", limits.pids),
    ];
    amounts
        .into_iter()
        .filter(|(_, amount)| *amount > 0)
        .for_each(|(field, amount)| host[field] = amount.into());
    for (at, field) in IO_FIELDS.into_iter().enumerate() {
        let rates = limits.io.iter().filter(|limit| limit.rates[at] > 0).map(|limit| {
            let numbers = limit.device_numbers().map(|_| format!("/dev/block/{}", limit.device));
            json!({ "Path": numbers.as_ref().unwrap_or(&limit.device), "Rate": limit.rates[at] })
        });
        host[field] = rates.collect();
    }
}

fn add_gpus(host: &mut Value, ids: &str, is_amd: bool) {
    if is_amd {
        let device = |path| json!({ "PathOnHost": path, "PathInContainer": path, "CgroupPermissions": "rw" });
        host["Devices"] = json!([device("/dev/kfd"), device("/dev/dri")]);
    } else {
        let ids: Vec<_> = ids.split(',').collect();
        host["DeviceRequests"] =
            json!([{ "Driver": "nvidia", "DeviceIDs": ids, "Capabilities": [["gpu"]] }]);
    }
}

#[cfg(test)]
mod tests {
    use model::{Attempt, Element, RunId};
    use proto::supervisor::Launch;

    use super::*;

    #[test]
    fn a_container_gets_only_the_gpus_of_its_attempt() {
        let env = ["WINDLASS_GPU", "CUDA_VISIBLE_DEVICES"].map(|name| (name.into(), "1,3".into()));
        let attempt = Attempt { element: Element { run: RunId(1), task: 0, index: 0 }, number: 1 };
        let task = Task::new(Launch::default(), attempt, Vec::new(), env.into());
        let [nvidia, amd] =
            [false, true].map(|is_amd| create(&task, Path::new("/r"), is_amd).unwrap());
        assert_eq!(nvidia["HostConfig"]["DeviceRequests"][0]["DeviceIDs"], json!(["1", "3"]));
        assert_eq!(amd["HostConfig"]["Devices"][0]["PathOnHost"], "/dev/kfd");
        let is_told = |request: &Value| request["Env"].to_string().contains("CUDA_VISIBLE_DEVICES");
        assert_eq!([is_told(&nvidia), is_told(&amd)], [false, true]);
    }
}
