//! Finds and kills the processes of a container without its engine.
//!
//! Docker and Podman name the cgroup of a container after its id, with every driver and both versions of cgroups.

use std::fs;

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

/// The processes of the container with this id.
pub(crate) fn of(id: &str) -> Vec<Pid> {
    let names = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = names.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?));
    pids.filter(|pid| belongs(*pid, id)).collect()
}

/// Kills them as far as this user may; returns whether there were none.
pub(crate) fn kill(id: &str) -> bool {
    let pids = of(id);
    pids.iter().for_each(|pid| signal(*pid, id, Signal::KILL));
    pids.is_empty()
}

/// Sends a signal to a process, unless its number has passed to one outside of the container.
pub(crate) fn signal(pid: Pid, id: &str, signal: Signal) {
    if let Ok(process) = pidfd_open(pid, PidfdFlags::empty())
        && belongs(pid, id)
    {
        let _ = pidfd_send_signal(process, signal);
    }
}

fn belongs(pid: Pid, id: &str) -> bool {
    let read = |file| fs::read_to_string(format!("/proc/{}/{file}", pid.as_raw_pid()));
    // The first thread of a process may be a zombie while others run.
    let is_dead =
        |status: String| status.contains("\nState:\tZ") && status.contains("\nThreads:\t1\n");
    read("cgroup").is_ok_and(|cgroups| names_container(&cgroups, id))
        && !read("status").map_or(true, is_dead)
}

fn names_container(cgroups: &str, id: &str) -> bool {
    // Podman's monitor of a container is not a part of it.
    id.len() >= 32 && cgroups.lines().any(|line| line.contains(id) && !line.contains("conmon"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_cgroup_of_the_container_counts() {
        let id = "3a".repeat(32);
        for path in [
            "/docker/ID",
            "/system.slice/docker-ID.scope",
            "/machine.slice/libpod-ID.scope/container",
        ] {
            assert!(names_container(&format!("1:cpu:/\n0::{}", path.replace("ID", &id)), &id));
        }
        assert!(!names_container(&format!("0::/machine.slice/libpod-conmon-{id}.scope"), &id));
        assert!(!names_container("0::/user.slice", "") && !names_container("0::/3a", "3a"));
    }
}
