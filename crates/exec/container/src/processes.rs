//! Finds and kills the processes of a container without its engine.
//!
//! Docker and Podman name the cgroup of a container after its id, with every driver and both versions of cgroups.
//! A rootless engine may make no cgroup. Then process 1 of the container stands for all, since the others end with it.

use std::fs;

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use crate::state::{self, AttemptDir};

/// The processes of one container.
pub(crate) struct Processes {
    id: String,
    /// What [`identity`] has said of its process 1.
    init: Option<String>,
}

impl Processes {
    /// Those of the container with this id, which is that of the attempt.
    pub(crate) fn of(dir: &AttemptDir, id: &str) -> Processes {
        Processes { id: id.to_owned(), init: dir.read(state::INIT) }
    }

    /// Notes the process that an engine names, if that is process 1 of a namespace below this one.
    pub(crate) fn note_init(dir: &AttemptDir, pid: Pid) {
        let identity = identity(pid);
        let status = read(pid, "status").unwrap_or_default();
        let is_init = |line: &str| {
            line.starts_with(&format!("NSpid:\t{}\t", pid.as_raw_pid())) && line.ends_with("\t1")
        };
        if let Some(identity) = identity
            && status.lines().any(is_init)
        {
            // Without the note, only the engine can end it.
            let _ = dir.write(state::INIT, &identity);
        }
    }

    pub(crate) fn all(&self) -> Vec<Pid> {
        let names = fs::read_dir("/proc").into_iter().flatten().flatten();
        let pids =
            names.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?));
        pids.filter(|pid| self.has(*pid)).collect()
    }

    /// Whether all of them can be found, because the container has a cgroup.
    pub(crate) fn are_known(&self) -> bool {
        let mut cgroups = self.all().into_iter().filter_map(|pid| read(pid, "cgroup"));
        cgroups.any(|cgroups| names_container(&cgroups, &self.id))
    }

    /// Kills them as far as this user may; returns whether there were none.
    pub(crate) fn kill(&self) -> bool {
        let pids = self.all();
        for pid in pids.iter() {
            self.signal(*pid, Signal::KILL);
        }
        pids.is_empty()
    }

    /// Sends a signal to a process, unless its number has passed to one outside of the container.
    pub(crate) fn signal(&self, pid: Pid, signal: Signal) {
        if let Ok(process) = pidfd_open(pid, PidfdFlags::empty())
            && self.has(pid)
        {
            let _ = pidfd_send_signal(process, signal);
        }
    }

    /// Sends a signal to the topmost of them that handle it. `None` if none does; otherwise whether
    /// this user may do that.
    pub(crate) fn signal_handlers(&self, signal: u32) -> Option<bool> {
        let pids = crate::handlers::handlers(self.all().iter().map(|pid| pid.as_raw_pid()), signal);
        // SAFETY: a simple system call. Unlike rustix, it takes real-time signals.
        let send = |pid: &i32| unsafe { libc::kill(*pid, signal.cast_signed()) } == 0;
        (!pids.is_empty()).then(|| pids.iter().filter(|pid| send(pid)).count() > 0)
    }

    fn has(&self, pid: Pid) -> bool {
        // The first thread of a process may be a zombie while others run.
        let is_dead =
            |status: String| status.contains("\nState:\tZ") && status.contains("\nThreads:\t1\n");
        let is_init = || self.init.is_some() && identity(pid) == self.init;
        (read(pid, "cgroup").is_some_and(|cgroups| names_container(&cgroups, &self.id))
            || is_init())
            && !read(pid, "status").is_none_or(is_dead)
    }
}

fn read(pid: Pid, file: &str) -> Option<String> {
    let bytes = fs::read(format!("/proc/{}/{file}", pid.as_raw_pid())).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// The pid with the time of the start, which no later process has.
fn identity(pid: Pid) -> Option<String> {
    let stat = read(pid, "stat")?;
    let started = stat.rsplit_once(") ")?.1.split(' ').nth(19)?;
    Some(format!("{} {started}", pid.as_raw_pid()))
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
