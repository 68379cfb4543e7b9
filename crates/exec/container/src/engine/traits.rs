//! Asks an engine what it cannot do, since it would drop a limit or a GPU without an error.

use model::Controllers;
use proto::job::EngineEnforcement;
use proto::supervisor::EngineTraits;
use serde_json::Value;

use super::client::{Engine, Error, shorten};

/// How Docker begins its warnings about a limit that it discards, after "Your kernel does not support".
const DISCARDED: [(Controllers, &str); 5] = [
    (Controllers::MEMORY, "support memory limit"),
    (Controllers::CPU, "support CPU CFS"),
    (Controllers::PIDS, "support PIDs limit"),
    (Controllers::IO, "support BPS Block"),
    (Controllers::IO, "support IOPS Block"),
];

impl Engine {
    /// How it differs from a Docker that runs as root; not at all if it refuses to say.
    pub fn traits(&self) -> Result<EngineTraits, Error> {
        let ask = |request| match self.call(request, &Value::Null) {
            Err(Error::Refused { status: ..500, .. }) => Ok(Value::Null),
            answer => answer,
        };
        let info = ask("GET /info")?;
        if !info["BuildahVersion"].is_string() {
            return Ok(of_docker(&info));
        }
        // In Docker's form, Podman claims limits that it drops, and denies others that it has.
        Ok(of_podman(&info, &ask("GET /v4.0.0/libpod/info")?["host"]))
    }
}

fn has(list: &Value, word: &str) -> bool {
    list.as_array().is_some_and(|list| list.iter().any(|one| one == word))
}

fn of_docker(info: &Value) -> EngineTraits {
    let warnings = info["Warnings"].to_string();
    let lacks = [
        (Controllers::MEMORY, info["MemoryLimit"] == false),
        (Controllers::CPU, info["CpuCfsQuota"] == false),
        (Controllers::PIDS, info["PidsLimit"] == false),
        (Controllers::IO, warnings.contains("No io.max") || warnings.contains("No blkio throttle")),
        (Controllers::ALL, info["CgroupDriver"] == "none"),
    ];
    let unenforced: Controllers = lacks.iter().filter(|one| one.1).map(|one| one.0).collect();
    EngineTraits {
        unenforced: unenforced.bits(),
        is_rootless: has(&info["SecurityOptions"], "name=rootless"),
        has_selinux: has(&info["SecurityOptions"], "name=selinux"),
        podman_version: String::new(),
        keeps_containers: info["LiveRestoreEnabled"] == true,
    }
}

fn of_podman(info: &Value, host: &Value) -> EngineTraits {
    let is_rootless = info["Rootless"] == true;
    let listed = &host["cgroupControllers"];
    let each = Controllers::EACH.into_iter();
    let lacks = |name| !(has(listed, name) || name == "io" && has(listed, "blkio"));
    // Without root, only systemd gives a container a cgroup, and only one of v2.
    let unenforced =
        if is_rootless && (info["CgroupDriver"] != "systemd" || info["CgroupVersion"] == "1") {
            Controllers::ALL
        } else {
            each.filter(|(_, name)| listed.is_array() && lacks(*name)).map(|(one, _)| one).collect()
        };
    EngineTraits {
        unenforced: unenforced.bits(),
        is_rootless,
        has_selinux: has(&info["SecurityOptions"], "name=selinux"),
        podman_version: shorten(info["ServerVersion"].as_str().unwrap_or("0")),
        keeps_containers: true,
    }
}

/// What a node reports about an engine with these traits.
pub fn enforcement(traits: &EngineTraits) -> EngineEnforcement {
    let unenforced = Controllers::from_bits(traits.unenforced).without(measured(traits));
    let reason = match (unenforced.is_empty(), traits.is_rootless) {
        (true, _) => "",
        (false, true) => {
            "its container engine is rootless, and systemd delegates no cgroup v2 for them"
        }
        (false, false) => "its container engine has no cgroup for them",
    };
    let controllers = Controllers::ALL.without(unenforced).bits();
    EngineEnforcement { controllers, reason: reason.to_owned() }
}

/// The limits that an engine drops, and that the supervisor enforces instead by measuring. For that it
/// must be able to read and kill the processes of containers.
pub fn measured(traits: &EngineTraits) -> Controllers {
    if !traits.is_rootless && !rustix::process::geteuid().is_root() {
        return Controllers::default();
    }
    Controllers::from_bits(traits.unenforced).among(Controllers::MEASURABLE)
}

/// The limits that an engine has dropped, by its traits and by its answer to the creation of a container.
pub(super) fn dropped(traits: &EngineTraits, created: &Value) -> Controllers {
    let warnings = created["Warnings"].to_string();
    let discarded = DISCARDED.iter().filter(|(_, words)| warnings.contains(words));
    discarded.map(|(one, _)| *one).chain([Controllers::from_bits(traits.unenforced)]).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn unenforced(traits: &EngineTraits) -> String {
        Controllers::from_bits(traits.unenforced).to_string()
    }

    #[test]
    fn docker_says_which_limits_it_drops() {
        let options = ["name=seccomp,profile=builtin", "name=rootless", "name=selinux"];
        let delegated = of_docker(&json!({
            "SecurityOptions": options, "CgroupDriver": "systemd", "MemoryLimit": true, "PidsLimit": true,
            "CpuCfsQuota": false, "Warnings": ["WARNING: No io.max (rbps) support"],
        }));
        assert!(delegated.is_rootless && delegated.has_selinux);
        assert_eq!(unenforced(&delegated), "cpu, io");
        assert_eq!(
            unenforced(&of_docker(&json!({ "CgroupDriver": "none" }))),
            "memory, cpu, pids, io"
        );
        assert_eq!(of_docker(&Value::Null), EngineTraits::default());
        let warnings = [
            "Your kernel does not support swap limit capabilities. Memory limited without swap.",
            "Your kernel does not support PIDs limit capabilities. PIDs limit discarded.",
        ];
        assert_eq!(
            dropped(&delegated, &json!({ "Warnings": warnings })).to_string(),
            "cpu, pids, io"
        );
    }

    #[test]
    fn podman_has_the_controllers_that_it_lists_if_its_containers_get_cgroups() {
        let of = |is_rootless: bool, driver: &str, version: &str, listed: &[&str]| {
            let info = json!({ "Rootless": is_rootless, "CgroupDriver": driver, "CgroupVersion": version, "MemoryLimit": false });
            unenforced(&of_podman(&info, &json!({ "cgroupControllers": listed })))
        };
        assert_eq!(of(false, "cgroupfs", "1", &["cpu", "memory", "blkio", "pids"]), "");
        assert_eq!(of(true, "systemd", "2", &["memory", "pids"]), "cpu, io");
        assert_eq!(of(true, "cgroupfs", "2", &["memory", "pids"]), "memory, cpu, pids, io");
        assert_eq!(of(true, "systemd", "1", &["memory"]), "memory, cpu, pids, io");
    }
}
