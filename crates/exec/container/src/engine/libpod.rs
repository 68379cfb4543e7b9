//! Podman's own form of a request for a container.
//!
//! Before version 5.4, Podman takes the CDI name of a GPU in no other form: it ignores `DeviceRequests`, and appends
//! colons to whatever is in `Devices`.

use serde_json::{Map, Value, json};

use super::request::IO_FIELDS;

/// The call that takes this form.
pub(super) const CREATE: &str = "POST /v4.0.0/libpod/containers/create";
/// Its names for [`IO_FIELDS`].
const THROTTLES: [&str; 4] = [
    "throttleReadBpsDevice",
    "throttleWriteBpsDevice",
    "throttleReadIOPSDevice",
    "throttleWriteIOPSDevice",
];

/// Whether a Podman of this version would ignore a part of a request in Docker's form.
pub(super) fn is_needed(version: &str, request: &Value) -> bool {
    let numbers: Vec<u32> = version.split('.').map_while(|part| part.parse().ok()).collect();
    request["HostConfig"]["DeviceRequests"][0]["Driver"] == "cdi" && numbers[..] < [5, 4][..]
}

/// Translates what [`super::request::create`] has made.
pub(super) fn translate(name: &str, request: &Value) -> Value {
    let host = &request["HostConfig"];
    let has_option = |option: &str| list(&host["SecurityOpt"]).any(|one| one == option);
    let env = list(&request["Env"]).filter_map(|variable| variable.as_str()?.split_once('='));
    let ulimit = |one: &Value| {
        let [soft, hard] =
            ["Soft", "Hard"].map(|which| one[which].as_i64().map(i64::cast_unsigned));
        json!({ "type": one["Name"], "soft": soft, "hard": hard })
    };
    let devices = list(&host["DeviceRequests"][0]["DeviceIDs"]);
    let entrypoint = request["Entrypoint"]
        .as_array()
        .map(|words| Vec::from_iter(words.iter().filter(|word| *word != "")));

    let mut spec = json!({
        "name": name, "image": request["Image"], "command": request["Cmd"], "entrypoint": entrypoint,
        "env": env.map(|(name, value)| (name.to_owned(), value.into())).collect::<Map<_, _>>(),
        "work_dir": request["WorkingDir"], "create_working_dir": true,
        "user": request["User"], "groups": host["GroupAdd"], "labels": request["Labels"],
        "healthconfig": request["Healthcheck"], "stdin": request["OpenStdin"], "init": host["Init"],
        "terminal": request["Tty"], "shm_size": host["ShmSize"],
        "log_configuration": { "driver": "none" },
        "cap_drop": host["CapDrop"], "no_new_privileges": has_option("no-new-privileges"),
        "selinux_opts": has_option("label=disable").then_some(["disable"]),
        "userns": { "nsmode": host["UsernsMode"] },
        "r_limits": list(&host["Ulimits"]).map(ulimit).collect::<Value>(),
        "devices": devices.map(|name| json!({ "path": name })).collect::<Value>(),
    });

    add_mounts(&mut spec, host);
    add_limits(&mut spec, host);
    match host["NetworkMode"].as_str().unwrap_or("default") {
        "default" => {}
        mode @ ("host" | "none" | "bridge") => spec["netns"] = json!({ "nsmode": mode }),
        name => {
            spec["netns"] = json!({ "nsmode": "bridge" });
            spec["Networks"] = json!({ name: {} });
        }
    }
    spec
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// A container with a GPU has no label, and so no `Binds`.
fn add_mounts(spec: &mut Value, host: &Value) {
    let mut mounts = Vec::new();
    let mut volumes = Vec::new();
    for mount in list(&host["Mounts"]) {
        let source = &mount["Source"];
        let target = &mount["Target"];
        let access = if mount["ReadOnly"] == true { "ro" } else { "rw" };
        if mount["Type"] == "bind" {
            mounts.push(json!({ "type": "bind", "source": source, "destination": target, "options": ["rbind", access] }));
        } else {
            volumes.push(json!({ "Name": source, "Dest": target, "Options": [access] }));
        }
    }
    spec["mounts"] = mounts.into();
    spec["volumes"] = volumes.into();
}

fn add_limits(spec: &mut Value, host: &Value) {
    let period = host["CpuQuota"].as_u64().map(|_| 100_000);
    let limits = [
        ("Memory", "memory", json!({ "limit": host["Memory"], "swap": host["MemorySwap"] })),
        (
            "CpuShares",
            "cpu",
            json!({ "shares": host["CpuShares"], "quota": host["CpuQuota"], "period": period }),
        ),
        ("PidsLimit", "pids", json!({ "limit": host["PidsLimit"] })),
    ];
    for (_, name, limit) in limits.into_iter().filter(|(field, ..)| !host[field].is_null()) {
        spec["resource_limits"][name] = limit;
    }
    for (field, name) in IO_FIELDS.into_iter().zip(THROTTLES) {
        for limit in list(&host[field]) {
            spec[name][limit["Path"].as_str().unwrap_or_default()] =
                json!({ "rate": limit["Rate"] });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_gpu_on_an_older_podman_needs_this_form() {
        let with_gpu = json!({ "HostConfig": { "DeviceRequests": [{ "Driver": "cdi" }] } });
        let versions = ["4.9.3", "5.3.2", "5.4.0", "5.10.0-dev", "6.0.0"];
        let needs = versions.map(|version| is_needed(version, &with_gpu));
        assert_eq!(needs, [true, true, false, false, false]);
        assert!(!is_needed("4.9.3", &json!({ "HostConfig": {} })));
    }
}
